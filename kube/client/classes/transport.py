"""A transport that takes and returns the instances of a user's class, in front of any other transport."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, cast

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, NotFoundError, bad_request
from kube.apimachinery.meta.v1 import Status
from kube.apimachinery.watch import ADDED, BOOKMARK, DELETED, AnyWatchEvent
from kube.base.logging import USER, get_logger
from kube.client.classes import codec
from kube.client.classes.merge import merge_changes
from kube.client.errors import ClassMismatchError
from kube.client.interface import ApiRequest, ObjectList, Transport, WatchHandle, WatchSink
from kube.client.keys import Key, meta_namespace_key
from kube.client.kinds import get_api_version_and_kind

RecentObjects = dict[tuple[str, str, str], Any]
"""The last objects that a client has converted, as the server sent them, by apiVersion, uid and
resourceVersion. They save an update the request for the stored object.
"""
Checkpoint = Callable[[], Awaitable[None]]
"""Lets other tasks run during the conversion of a long list."""
_MAX_RECENT_OBJECTS: Final = 16
_ITEMS_PER_CHECKPOINT: Final = 64
_ABSENT: Final = sentinel("_ABSENT")


def report_mismatch(error: ClassMismatchError) -> None:
    get_logger(USER).warning("skipping an object that does not fit its class", error=str(error))


class ClassTransport:
    """Converts the bodies and responses of requests for the kind that ``cls`` describes.

    A request raises ClassMismatchError if the response does not fit the class. Watches log such an object
    and go on. So do lists without ``needs_whole_lists``, because one object must not stop an informer.
    """

    def __init__(
        self,
        inner: Transport,
        cls: type,
        recent: RecentObjects,
        checkpoint: Checkpoint | None = None,
        *,
        needs_whole_lists: bool = False,
    ) -> None:
        codec.inspect_class(cls)
        self._inner = inner
        self._cls = cls
        self._kind = get_api_version_and_kind(cls)[1]
        self._recent = recent
        self._checkpoint = checkpoint
        self._needs_whole_lists = needs_whole_lists
        self._last: dict[Key, Any] = {}
        """The last instance of each listed or watched object, or None if it has never fitted. When an informer
        lists again, it stands in for a version that does not fit, which would otherwise look like a deletion.
        """

    async def call(self, request: ApiRequest) -> Any:
        if isinstance(request.body, self._cls):
            request = await self._convert_body(request)
        response = await self._inner.call(request)
        if isinstance(response, ObjectList):
            return await self._convert_list(response)
        if getattr(response, "kind", "") != self._kind:
            return response
        if request.verb == "delete":
            try:
                return codec.decode(self._cls, response)
            except ClassMismatchError:
                return Status(status="Success")
        if not request.options.dry_run:
            self._recent[_identify_version(response)] = response
            if len(self._recent) > _MAX_RECENT_OBJECTS:
                del self._recent[next(iter(self._recent))]
        return codec.decode(self._cls, response)

    async def read_stored(self, obj: Any, resource: Resource, namespace: str, account: str = "") -> Any:
        """Returns the object that an instance was converted from, with all its fields. Returns None if the
        object has changed since, or does not exist.
        """
        if (known := self._recent.get(_identify_version(obj))) is not None:
            return known
        name, version = obj.metadata.name, obj.metadata.resource_version
        request = ApiRequest(
            verb="get", resource=resource, namespace=namespace, name=name, service_account=account
        )
        try:
            stored = await self._inner.call(request)
        except NotFoundError:
            return None
        return stored if version in ("", stored.metadata.resource_version) else None

    async def _convert_body(self, request: ApiRequest) -> ApiRequest:
        tree = codec.to_checked_tree(request.body)
        if request.verb == "update" and request.name:
            where = (request.resource, request.namespace, request.service_account)
            # If there is no such version, the server rejects the update.
            if (stored := await self.read_stored(request.body, *where)) is not None:
                tree = self._merge_into_stored(stored, tree, request.subresource)
        # A field that the class has and the CRD lacks is an error by default, as it is in a dict.
        mode = request.options.field_validation or serializer.STRICT
        try:
            decoded = request.resource.objects.decode_strict(
                serializer.encode_input(tree), mode, encoded=True
            )
        except serializer.DecodeError as error:
            raise bad_request(str(error)) from None
        if decoded.problems and mode == serializer.STRICT:
            raise bad_request(serializer.strict_decoding_message(decoded.problems))
        if request.warnings is not None:
            request.warnings.extend(decoded.problems)
        return replace(request, body=decoded.object, options=replace(request.options, field_validation=mode))

    def _merge_into_stored(self, obj: Any, new: dict[str, Any], subresource: str) -> dict[str, Any]:
        stored, seen = codec.to_tree(obj), codec.to_tree(codec.decode(self._cls, obj))
        if (
            subresource == "status" and "status" not in stored
        ):  # write the first status even if it is the default
            seen.pop("status", None)
        merged = merge_changes(stored, seen, new, codec.inspect_class(self._cls))
        return {**merged, "metadata": new["metadata"]}

    async def _convert_list(self, listed: ObjectList[Any]) -> ObjectList[Any]:
        items: list[Any] = []
        skipped = []
        for number, each in enumerate(listed, 1):
            if self._checkpoint is not None and number % _ITEMS_PER_CHECKPOINT == 0:
                await self._checkpoint()
            try:
                items.append(codec.decode(self._cls, each))
            except ClassMismatchError as error:
                if self._needs_whole_lists:
                    error.add_note(
                        "To list all objects, pass the plural of their kind in place of the class."
                    )
                    raise
                report_mismatch(error)
                skipped.append(error.key)
                earlier = self._last.get(error.key)
                if earlier is not None and earlier.metadata.uid == each.metadata.uid:
                    items.append(earlier)
        self._last.clear()
        self._last |= dict.fromkeys(skipped) | {meta_namespace_key(each): each for each in items}
        return replace(listed, items=tuple(items))

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        converter = _ConvertingSink(sink, self._cls, self._last, request.options.allow_watch_bookmarks)
        return await self._inner.watch(request, converter)

    async def aclose(self) -> None:
        await self._inner.aclose()


def _identify_version(obj: Any) -> tuple[str, str, str]:
    return obj.api_version, obj.metadata.uid, obj.metadata.resource_version


class _ConvertingSink:
    """Converts the events of a watch. If an object no longer fits the class when it is deleted, the event has
    the last state that did fit.
    """

    def __init__(self, inner: WatchSink, cls: type, last: dict[Key, Any], has_bookmarks: bool) -> None:
        self._inner = inner
        self._cls = cls
        self._last = last
        self._has_bookmarks = has_bookmarks

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        # A batch that the receiver refuses comes again, so it must leave no trace.
        changes: dict[Key, Any] = {}
        converted = [found for each in events if (found := self._convert(each, changes)) is not None]
        if converted and not self._inner.deliver(converted):
            return False
        self._last |= changes
        for key in [key for key, obj in changes.items() if obj is _ABSENT]:
            del self._last[key]
        return True

    def _convert(self, event: AnyWatchEvent, changes: dict[Key, Any]) -> AnyWatchEvent | None:
        if event.type == BOOKMARK:
            return event
        key = meta_namespace_key(event.object)
        earlier = changes.get(key, self._last.get(key, _ABSENT))
        if event.type == DELETED:
            changes[key] = _ABSENT
        try:
            obj: Any = codec.decode(self._cls, event.object)
        except ClassMismatchError as error:
            if event.type == DELETED and isinstance(earlier, self._cls):
                return replace(event, object=replace(cast("Any", earlier), metadata=event.object.metadata))
            report_mismatch(error)
            if event.type == ADDED:
                changes[key] = None
            return replace(event, type=BOOKMARK) if self._has_bookmarks else None
        if event.type == DELETED:
            return replace(event, object=obj)
        changes[key] = obj
        return replace(event, type=ADDED if earlier is None else event.type, object=obj)

    def closed(self, error: ApiError | None) -> None:
        self._inner.closed(error)
