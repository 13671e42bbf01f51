"""Encodes requests as HTTP, and decodes responses and watch streams, without any I/O.

Based on the Kubernetes API concepts page and the query parameters of the ``meta/v1`` option types.
"""

from collections.abc import Iterator
from typing import Any, Final, cast

import msgspec
from msgspec.structs import asdict

from kube.api.resources import ObjectHandler
from kube.apimachinery import errors, serializer
from kube.apimachinery.errors import INTERNAL_ERROR, ApiError
from kube.apimachinery.meta.v1 import ListMeta, Status
from kube.apimachinery.names import check_path_segment_name
from kube.apimachinery.watch import ERROR, AnyWatchEvent, EventType, WatchEvent
from kube.base.cause import Tracer
from kube.client.errors import UnreadableWatchError
from kube.client.interface import NO_OPTIONS, ApiRequest, ObjectList, Patch

JSON: Final = "application/json"

METHODS: Final = {
    "get": "GET",
    "list": "GET",
    "watch": "GET",
    "create": "POST",
    "update": "PUT",
    "patch": "PATCH",
    "delete": "DELETE",
    "deletecollection": "DELETE",
}

TRACED_EVENTS_HEADER: Final = "Kube-Actors-Traced-Events"
"""A request header that asks for trace context on watch events. It is an extension to Kubernetes."""
MAX_EVENT_BYTES: Final = 64 * 1024 * 1024
"""The maximum size of a watch event. A longer line means that the stream is not a valid watch."""

_COLLECTION_VERBS: Final = ("list", "watch", "deletecollection")
_WRITE_VERBS: Final = ("create", "update", "patch")
_PARAMETERS: Final = frozendict(
    {
        "resourceVersion": ("resource_version", ("get", "delete", *_COLLECTION_VERBS)),
        "labelSelector": ("label_selector", _COLLECTION_VERBS),
        "fieldSelector": ("field_selector", _COLLECTION_VERBS),
        "metricLabelSelector": ("metric_label_selector", ("list",)),
        "resourceVersionMatch": ("resource_version_match", _COLLECTION_VERBS),
        "continue": ("continue_", _COLLECTION_VERBS),
        "limit": ("limit", _COLLECTION_VERBS),
        "timeoutSeconds": ("timeout_seconds", _COLLECTION_VERBS),
        "allowWatchBookmarks": ("allow_watch_bookmarks", _COLLECTION_VERBS),
        "sendInitialEvents": ("send_initial_events", _COLLECTION_VERBS),
        "fieldManager": ("field_manager", _WRITE_VERBS),
        "fieldValidation": ("field_validation", _WRITE_VERBS),
        "force": ("force", _WRITE_VERBS),
    }
)
"""Maps each query parameter to its ``RequestOptions`` field and the verbs that accept it."""


class _ListBody(msgspec.Struct, frozen=True):
    metadata: msgspec.Raw = msgspec.Raw(b"{}")
    items: tuple[msgspec.Raw, ...] | None = ()


class _EventBody(msgspec.Struct, frozen=True):
    type: str
    object: msgspec.Raw
    traceparent: str = ""
    tracestate: str = ""


_LIST_DECODER: Final = msgspec.json.Decoder(_ListBody)
_WATCH_EVENT_DECODER: Final = msgspec.json.Decoder(_EventBody)


class HTTPRequest(msgspec.Struct, frozen=True):
    method: str
    path: str
    query: tuple[tuple[str, str], ...]
    body: bytes
    content_type: str
    accept: str = JSON


def encode_request(request: ApiRequest) -> HTTPRequest:
    """Raises ValueError for a name or namespace that cannot be part of a path."""
    for what, segment in (("resource name", request.name), ("namespace", request.namespace)):
        complaints = check_path_segment_name(segment)
        if complaints:
            raise ValueError(f'invalid {what} "{segment}": {list(complaints)}')
    # A create request has the object's name in the body, not in the path, unless it targets a subresource.
    name = "" if request.verb == "create" and not request.subresource else request.name
    body, content_type = _encode_body(request)
    return HTTPRequest(
        method=METHODS[request.verb],
        path=request.resource.path(request.namespace, name, request.subresource),
        query=tuple(encode_query(request)),
        body=body,
        content_type=content_type,
    )


def _encode_body(request: ApiRequest) -> tuple[bytes, str]:
    body = request.body
    if isinstance(body, Patch):
        return body.data, body.type
    if body is None and request.verb in ("delete", "deletecollection"):
        body = request.options.delete
        if body is not None:
            # Copy dryRun into the body, because the server ignores the query of a DELETE that has a body.
            dry_run = ("All",) if request.options.dry_run else body.dry_run
            body = msgspec.structs.replace(body, kind="DeleteOptions", api_version="v1", dry_run=dry_run)
    return (b"", "") if body is None else (serializer.encode(body), JSON)


def encode_query(request: ApiRequest) -> Iterator[tuple[str, str]]:
    if request.verb == "watch":
        yield "watch", "true"
    if request.options.dry_run:
        yield "dryRun", "All"
    for name, (attribute, verbs) in _PARAMETERS.items():
        value = getattr(request.options, attribute)
        if request.verb in verbs and value != getattr(NO_OPTIONS, attribute):
            yield name, str(value).lower() if isinstance(value, bool) else str(value)


def decode_response(request: ApiRequest, data: bytes) -> Any:
    """Decodes a successful response to an object, list or Status. Raises ApiError if it cannot be decoded."""
    resource = request.resource
    try:
        # A gateway's {} must not count as an empty list, or as a finished write.
        if b'"kind"' not in data and b'"items"' not in data and b'"metadata"' not in data:
            raise msgspec.DecodeError(f"{data[:100]!r} is not a Kubernetes object")
        if request.verb == "list":
            return _decode_list(resource.objects, data)
        if request.verb in ("get", "update", "patch") and not request.subresource:
            return resource.objects.decode(data)
        kind = serializer.peek_type_meta(data).kind
        if request.verb == "deletecollection":
            return ObjectList((), "") if kind == "Status" else _decode_list(resource.objects, data)
        if kind == "Status" and resource.kind != "Status":
            return serializer.decode(Status, data)
        subresource = resource.subresource(request.subresource) if request.subresource else None
        return (resource if subresource is None else subresource).objects.decode(data)
    except (serializer.DecodeError, msgspec.MsgspecError) as error:
        message = f"the server's response for {resource.group_resource} cannot be read: {error}"
        raise ApiError(500, INTERNAL_ERROR, message) from None


def _decode_list(objects: ObjectHandler, data: bytes) -> ObjectList[Any]:
    body = _LIST_DECODER.decode(data)
    metadata = serializer.decode(ListMeta, bytes(body.metadata))
    items = tuple(objects.decode(bytes(item)) for item in body.items or ())
    return ObjectList(items, metadata.resource_version, metadata.continue_, metadata.remaining_item_count)


def decode_error(request: ApiRequest, code: int, data: bytes, *, is_json: bool, retry_after: int) -> ApiError:
    """Returns the error for a failed response, built from its Status body or else from its HTTP status code."""
    if is_json:
        try:
            if serializer.peek_type_meta(data).kind == "Status":
                return errors.from_status(serializer.decode(Status, data))
        except serializer.DecodeError:
            pass  # an invalid JSON body is reported verbatim below
    text = data[:2048].decode("utf-8", "replace").strip()
    return errors.generic_server_response(
        code,
        METHODS[request.verb],
        request.resource.group_resource,
        request.name,
        server_message=text or "unknown",
        retry_after_seconds=retry_after,
        unexpected=bool(text),
    )


class WatchEventStreamParser:
    """Splits a watch stream into events: ``feed`` takes the received bytes and returns the complete events."""

    __slots__ = ("_buffer", "_objects", "_scanned", "_tracer", "error")

    def __init__(self, objects: ObjectHandler, tracer: Tracer | None = None) -> None:
        self._objects = objects
        self._tracer = tracer
        self._buffer = bytearray()
        self._scanned = 0
        self.error: ApiError | None = None
        """The server's ERROR event, or the reason why the stream is unreadable. No event follows."""

    def feed(self, chunk: bytes) -> list[AnyWatchEvent]:
        """Returns the events that this chunk completes, in order, up to the first error."""
        buffer = self._buffer
        buffer += chunk
        end = buffer.rfind(b"\n", self._scanned)
        if end < 0:
            self._scanned = len(buffer)
            if self._scanned > MAX_EVENT_BYTES:
                self.error = UnreadableWatchError("the watch sent an event that is too large")
            return []
        lines = bytes(buffer[:end]).split(b"\n")
        del buffer[: end + 1]
        self._scanned = 0
        return list(self._decode_event_lines(lines))

    def _decode_event_lines(self, lines: list[bytes]) -> Iterator[AnyWatchEvent]:
        try:
            for line in lines:
                if not line:
                    continue
                event = _WATCH_EVENT_DECODER.decode(line)
                if event.type == ERROR:
                    self.error = errors.from_status(serializer.decode(Status, bytes(event.object)))
                    return
                cause = None
                if event.traceparent and self._tracer is not None:
                    cause = self._tracer.cause_from_headers(asdict(event))
                yield WatchEvent(
                    cast("EventType", event.type), self._objects.decode(bytes(event.object)), cause
                )
        except (serializer.DecodeError, msgspec.MsgspecError) as error:
            self.error = UnreadableWatchError(f"a watch event cannot be decoded: {error}")
