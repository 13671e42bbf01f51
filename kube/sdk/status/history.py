"""Remembers what one call of a controller's function has read and written, to tell its own changes from those
of other writers.
"""

from collections import deque
from copy import copy
from typing import Any, Final, NamedTuple

from kube.apimachinery import serializer
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.interface import ApiRequest, ObjectList, Transport, WatchHandle, WatchSink
from kube.sdk.status.changes import Part, Tree, find_changed_parts, split_into_parts

_MAX_ENTRIES: Final = 1024
"""A call that has forgotten a version gets a ConflictError, and is retried."""


class Write(NamedTuple):
    request: ApiRequest
    result: Any


class CallHistory:
    """A transport for one call."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self._versions: dict[tuple[str, str, str], bytes] = {}
        """The status, labels and annotations of each version. They are encoded, because the function may modify
        the objects that it gets.
        """
        self.writes: deque[Write] = deque(maxlen=_MAX_ENTRIES)
        self.creations: deque[Write] = deque(maxlen=_MAX_ENTRIES)

    def wrap(self, transport: Transport) -> CallHistory:
        """Returns a transport that records the requests to another one in this history."""
        other = copy(self)
        other._inner = transport  # noqa: SLF001  # another instance of this class
        return other

    async def call(self, request: ApiRequest) -> Any:
        result = await self._inner.call(request)
        if request.options.dry_run:
            return result
        objects = result.items[:_MAX_ENTRIES] if isinstance(result, ObjectList) else (result,)
        for obj in objects:
            if isinstance(meta := getattr(obj, "metadata", None), ObjectMeta):
                state = (getattr(obj, "status", None) or {}, meta.labels, meta.annotations)
                self._versions[obj.api_version, meta.uid, meta.resource_version] = serializer.encode(state)
                if len(self._versions) > 2 * _MAX_ENTRIES:
                    del self._versions[next(iter(self._versions))]
                if request.verb in ("update", "patch") and meta.resource_version.isdecimal():
                    self.writes.append(Write(request, obj))
                elif request.verb == "create":
                    self.creations.append(Write(request, obj))
        return result

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        return await self._inner.watch(request, sink)

    async def aclose(self) -> None:
        await self._inner.aclose()

    def get_status(self, obj: Any, version: str = "") -> Tree | None:
        """Returns the whole status of a version, by default that of ``obj``. Returns None if it is unknown."""
        return self._get_state(obj, version)[0]

    def has_original_metadata(self, obj: Any) -> bool:
        """Returns whether the labels and annotations are as they were read."""
        return self._get_state(obj, "")[1:] == [obj.metadata.labels, obj.metadata.annotations]

    def _get_state(self, obj: Any, version: str) -> list[Tree | None]:
        key = (obj.api_version, obj.metadata.uid, version or obj.metadata.resource_version)
        state: list[Tree | None] = parse_json(self._versions.get(key, b"[null]"))
        return state

    def list_writes_after(self, obj: Any) -> list[Write]:
        """Returns the writes to the object that are newer than this version of it."""
        meta = obj.metadata
        return [
            each
            for each in self.writes
            if each.result.metadata.uid == meta.uid
            and meta.resource_version.isdecimal()
            and int(each.result.metadata.resource_version) > int(meta.resource_version)
        ]

    def find_written_parts(self, write: Write) -> dict[Part, Any]:
        """Returns the parts of the status that a write has set, with None for those that it has removed."""
        request, result = write
        if request.subresource != "status":
            return {}
        after = split_into_parts(self.get_status(result) or {})
        version, keys = _describe_status_request(request)
        if version and (before := self.get_status(result, version)) is not None:
            return {part: after.get(part) for part in find_changed_parts(split_into_parts(before), after)}
        removed: dict[Part, Any] = {(key,): None for key in keys}
        return removed | {part: value for part, value in after.items() if part[0] in keys}


def _describe_status_request(request: ApiRequest) -> tuple[str, list[str]]:
    """Returns the resourceVersion that a request requires, if any, and the status fields that it names."""
    try:
        body = parse_json(request.body.data if request.verb == "patch" else serializer.encode(request.body))
    except ValueError:  # an apply may be in YAML
        return "", []
    if isinstance(body, dict):
        return (body.get("metadata") or {}).get("resourceVersion", ""), list(body.get("status") or ())
    values = {each["path"]: each.get("value") for each in body}
    keys = [path.split("/")[2] for path in values if path.startswith("/status/")]
    return values.get("/metadata/resourceVersion", ""), [*keys, *(values.get("/status") or ())]
