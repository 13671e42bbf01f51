"""Copies all objects between a program and the cluster in its process, as a connection would.

The cluster's components share objects by reference. An embedding program could change their maps, or pass
objects that no decoder would accept. Its client therefore uses this transport.
"""

import asyncio
from collections.abc import Sequence
from operator import is_not
from typing import Any, Final, TypeVar

from msgspec.structs import force_setattr

from kube.api.patch_schema import type_key
from kube.api.schema import GoType, fields_of
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError
from kube.apimachinery.version import GroupVersion
from kube.apimachinery.watch import AnyWatchEvent, WatchEvent
from kube.base.cache import memoize
from kube.client.errors import ClientClosedError
from kube.client.interface import ObjectList, Patch, Request, Transport, WatchHandle, WatchSink

T = TypeVar("T")

_CALLS_PER_YIELD: Final = 32


def copy_of(obj: T) -> T:
    """The object after encoding and decoding: canonical, and not shared. Raises DecodeError."""
    return serializer.decode(type(obj), serializer.encode(obj))


def _checked_copy(obj: T, field_validation: str) -> T:
    """``copy_of`` for what a program writes. An unknown key in one of its dicts gives a warning, or with the validation
    Strict a DecodeError.
    """
    try:
        decoded = serializer.decode_strict(type(obj), serializer.encode(obj), encoded=True)
    except serializer.DecodeError:
        return copy_of(obj)  # which takes larger numbers
    if decoded.problems and field_validation == serializer.STRICT:
        raise serializer.DecodeError(serializer.strict_failure(decoded.problems))
    if decoded.problems and field_validation != serializer.IGNORE:
        from kube.client.mistakes import warn_of_unknown_keys  # noqa: PLC0415  # only mistakes need it

        warn_of_unknown_keys(obj)
    return decoded.object


@memoize(1024)
def _map_fields(cls: Any) -> tuple[str, ...]:
    """The fields in which there can be maps, at any depth. None are known for custom resources."""
    if not cls.__module__.startswith(("kube.api.types.", "kube.apimachinery.meta.v1")):
        return ()
    own = type_key(cls)
    wanted = {field.json for field in fields_of(*own) if _has_maps(field.type, (own,))}
    names = zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True)
    return tuple(name for name, in_json in names if in_json in wanted)


def _has_maps(kind: GoType, outer: tuple[tuple[str, str], ...]) -> bool:
    if "map" in kind.wrappers or kind.name.startswith("JSONSchemaProps"):  # the table lacks its unions
        return True
    key = kind.package, kind.name
    if not kind.is_struct or key in outer:
        return False
    return any(_has_maps(field.type, (*outer, key)) for field in fields_of(*key))


class Copier:
    """Copies what the cluster gives to the program. Those objects are canonical, and only their maps are mutable.

    So the rest is shared, which takes a third of the time of a deep copy.
    """

    def __init__(self) -> None:
        self._plain: dict[str, tuple[Any, ...]] = {}
        """By field: the last list without maps. The pods of one template share theirs."""

    def copy(self, obj: Any) -> Any:
        return self.with_own_maps(obj) if _map_fields(obj.__class__) else copy_of(obj)

    def with_own_maps(self, struct: Any) -> Any:
        """The copy of a struct, or ``struct`` itself if no maps are in it."""
        copy = struct
        for name in _map_fields(struct.__class__):
            field = getattr(struct, name)
            if not field:
                continue
            kind = type(field)
            if kind is dict:
                own = field.copy() if type(next(iter(field.values()))) is str else self._deep_map(field)
            elif kind is not tuple:
                own = self.with_own_maps(field)
            elif self._plain.get(name) is field:
                continue
            else:
                own = self._own_items(name, field)
            if own is not field:
                if copy is struct:
                    copy = struct.__copy__()
                force_setattr(copy, name, own)
        return copy

    def _own_items(self, name: str, items: tuple[Any, ...]) -> tuple[Any, ...]:
        own = tuple(map(self.with_own_maps, items))
        if any(map(is_not, own, items)):
            return own
        self._plain[name] = items
        return items

    def _deep_map(self, value: dict[str, Any]) -> dict[str, Any]:
        return {key: self.with_own_maps(item) for key, item in value.items()}


class IsolatedTransport:
    """A transport that copies requests, responses and events, and yields to the event loop as a connection would.

    Without that, a program that polls or reopens a watch in a loop would keep the cluster from running.
    """

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self._is_closed = False
        self._copier = Copier()
        self._calls = 0

    async def call(self, request: Request) -> Any:
        """See ``Transport.call``. Raises ApiError (400) for a body whose fields do not have their declared types."""
        self._calls += 1
        must_yield = not self._calls % _CALLS_PER_YIELD  # after the call, so that requests keep their order
        try:
            answer = await self._inner.call(_isolated(request))
        except ApiError as error:
            if must_yield:
                await asyncio.sleep(0)
            if self._is_closed and error.code == 503:
                raise ClientClosedError from error
            raise
        if must_yield:
            await asyncio.sleep(0)
        if isinstance(answer, ObjectList):
            return ObjectList(
                tuple(map(self._copier.copy, answer.items)),
                answer.resource_version,
                answer.continue_,
                answer.remaining_item_count,
            )
        return self._copier.copy(answer)

    async def watch(self, request: Request, sink: WatchSink) -> WatchHandle:
        await asyncio.sleep(0)
        if self._is_closed:
            raise ClientClosedError
        return await self._inner.watch(request, _IsolatedSink(sink, self._copier))

    async def aclose(self) -> None:
        self._is_closed = True
        await self._inner.aclose()


class _IsolatedSink:
    __slots__ = ("_copy", "_inner")

    def __init__(self, inner: WatchSink, copier: Copier) -> None:
        self._inner = inner
        self._copy = copier.copy

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        return self._inner.deliver([WatchEvent(event.type, self._copy(event.object)) for event in events])

    def closed(self, error: ApiError | None) -> None:
        self._inner.closed(error)


def _isolated(request: Request) -> Request:
    body = request.body
    if body is None or isinstance(body, Patch):
        return request
    try:
        body = _checked_copy(body, request.options.field_validation)
    except serializer.DecodeError as error:
        kind = request.body.kind
        version = GroupVersion.parse(request.body.api_version).version
        raise serializer.cannot_be_handled(kind, version, kind, error) from None
    return Request(
        verb=request.verb,
        resource=request.resource,
        namespace=request.namespace,
        name=request.name,
        subresource=request.subresource,
        body=body,
        options=request.options,
        warnings=request.warnings,
    )
