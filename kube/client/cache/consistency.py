"""Delays the reconciliation of a key until the caches show what was written for it.

Semantics: pkg/controller/util/consistency (KEP-5647). There each controller reports its writes. Here the
transport records them, so that none is missed.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery import fields
from kube.apimachinery.errors import ApiError, is_forbidden, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.lister import Lister
from kube.client.errors import ConnectionFailedError
from kube.client.interface import Options, Request, Transport, WatchHandle, WatchSink
from kube.client.workqueue import Reconciler, Result

CONFLICT: Final = 409


class End(Struct, frozen=True):
    """An object that was deleted. No resource version says when the cache will show that. ``prefix`` is the resource's
    storage prefix.

    ``is_gone`` is False while the object is only marked for deletion.
    """

    prefix: str
    cache: Lister[Any]
    held: ObjectMeta
    is_gone: bool = True

    def is_shown(self) -> bool:
        now = self.cache.get(self.held.namespace, self.held.name)
        if now is None or now.metadata.uid != self.held.uid:
            return True
        return not self.is_gone and now.metadata.deletion_timestamp is not None


class Writes:
    """The writes of one reconciliation.

    ``versions``: the newest version of each resource, by the resource's storage prefix. ``ends``: objects
    that a write has deleted or did not find. ``doubtful``: requests that failed but may have taken effect,
    and conflicts, which show that the cache is behind.
    """

    __slots__ = ("_caches", "doubtful", "ends", "versions")

    def __init__(self, caches: Mapping[str, Lister[Any]]) -> None:
        self._caches = caches
        self.versions: dict[str, int] = {}
        self.ends: list[End] = []
        self.doubtful: list[Request] = []

    def aim(self, request: Request) -> End | None:
        """The object that this request is about to change, as the cache has it now.

        It is looked up before the request is sent, because later the cache may hold another object of the
        same name.
        """
        prefix = request.resource.storage_prefix
        cache = self._caches.get(prefix) if request.name else None
        held = None if cache is None else cache.get(request.namespace, request.name)
        return None if cache is None or held is None else End(prefix, cache, held.metadata)

    def note(self, request: Request, result: Any, aim: End | None) -> None:
        metadata = getattr(result, "metadata", None)
        if isinstance(metadata, ObjectMeta):
            self.see(request, int(metadata.resource_version or 0))
            if aim is not None and aim.held.finalizers and _was_last_finalizer(metadata):
                self.ends.append(aim)
        elif request.verb == "delete" and aim is not None:
            self.ends.append(replace(aim, is_gone=False))

    def see(self, request: Request, version: int) -> None:
        prefix = request.resource.storage_prefix
        self.versions[prefix] = max(version, self.versions.get(prefix, 0))

    def doubt(self, request: Request, error: BaseException, aim: End | None) -> None:
        if request.resource.storage_prefix not in self._caches:
            return  # some resources, such as reviews of rights, can't even be read
        if request.verb == "deletecollection" or (isinstance(error, ConnectionFailedError) and error.refused):
            return
        if not isinstance(error, ApiError) or error.code == CONFLICT or error.code >= 500:
            self.doubtful.append(request)
        elif (
            aim is not None
            and is_not_found(error)
            and error.details is not None
            and error.details.name == aim.held.name
        ):
            self.ends.append(aim)


def _was_last_finalizer(metadata: ObjectMeta) -> bool:
    """Whether an update removed the last finalizer and so completed a deletion. Its answer has the version
    from before.
    """
    return bool(metadata.deletion_timestamp) and not (
        metadata.finalizers or metadata.deletion_grace_period_seconds
    )


_CURRENT: Final[ContextVar[Writes | None]] = ContextVar("writes", default=None)
"""The writes of the current reconciliation; tasks that it starts inherit them."""


class NotingTransport:
    """Records the writes of each reconciliation.

    Once ``is_stopped`` returns True, writes wait until their task is cancelled: a stopped controller writes
    nothing.
    """

    def __init__(self, inner: Transport, is_stopped: Callable[[], bool]) -> None:
        self._inner = inner
        self._is_stopped = is_stopped

    def call(self, request: Request) -> Coroutine[Any, Any, Any]:
        return self._inner.call(request) if request.verb in ("get", "list") else self._write(request)

    async def _write(self, request: Request) -> Any:
        if self._is_stopped():
            await asyncio.get_running_loop().create_future()
        writes = _CURRENT.get()
        if writes is None:
            return await self._inner.call(request)
        aim = writes.aim(request)
        try:
            result = await self._inner.call(request)
        except BaseException as error:
            writes.doubt(request, error, aim)
            raise
        writes.note(request, result, aim)
        return result

    async def watch(self, request: Request, sink: WatchSink) -> WatchHandle:
        return await self._inner.watch(request, sink)

    async def aclose(self) -> None:
        await self._inner.aclose()


class ConsistencyStore:
    """Records for each key which writes the caches do not show yet.

    ``caches`` are listers of whole resources, by storage prefix; writes to other resources are ignored.
    ``wake`` is called with a key that had to wait when its caches have caught up. ``skipped`` is called when a key has to
    wait, with the storage prefix of one of these caches.
    """

    def __init__(
        self,
        transport: Transport,
        caches: Mapping[str, Lister[Any]],
        wake: Callable[[str], object],
        skipped: Callable[[str], object] = lambda _: None,
    ) -> None:
        self.caches = caches
        self._transport = transport
        self._wake = wake
        self._skipped = skipped
        self._behind: dict[str, list[str]] = {}
        """The storage prefixes of what each key waits for."""
        self._asked: dict[str, None] = {}
        """Keys that should have been reconciled while they waited."""
        self._doubtful: dict[str, list[Request]] = {}

    async def is_ready(self, key: str) -> bool:
        """Whether the caches show all writes for the key. If not, ``wake`` is called when they do.

        Raises ApiError if the outcome of a failed write cannot be determined.
        """
        if key in self._doubtful:
            writes = Writes(self.caches)
            for request in self._doubtful[key]:
                await self._find_out(request, writes)
            del self._doubtful[key]
            self._await(key, writes)
        if key not in self._behind:
            return True
        self._asked[key] = None
        self._skipped(self._behind[key][0])
        return False

    def waiting(self) -> list[str]:
        """The keys that still have to wait."""
        return [*self._behind, *self._doubtful]

    def wrote(self, key: str, writes: Writes, *, failed: bool) -> None:
        """A reconciliation of the key has ended. If it succeeded, it has handled the failed requests itself."""
        if failed and writes.doubtful:
            self._doubtful[key] = writes.doubtful
        if writes.versions or writes.ends:
            self._await(key, writes)

    def _await(self, key: str, writes: Writes) -> None:
        for prefix, version in writes.versions.items():
            cache = self.caches.get(prefix)
            if cache is not None and not cache.reached(version):
                self._behind.setdefault(key, []).append(prefix)
                cache.when_reached(version, partial(self._caught_up, key, prefix))
        for end in writes.ends:
            self._behind.setdefault(key, []).append(end.prefix)
            self._await_end(key, end)

    def _await_end(self, key: str, end: End) -> None:
        """Check after each change of the cache."""
        if end.is_shown():
            self._caught_up(key, end.prefix)
        else:
            end.cache.when_reached(int(end.cache.resource_version) + 1, partial(self._await_end, key, end))

    def _caught_up(self, key: str, prefix: str) -> None:
        left = self._behind[key]
        left.remove(prefix)
        if left:
            return
        del self._behind[key]
        if key in self._asked:
            del self._asked[key]
            self._wake(key)

    async def _find_out(self, request: Request, writes: Writes) -> None:
        """Find out whether a request took effect, and note the versions that the cache has to reach."""
        name = request.name or request.body.metadata.name
        aim = writes.aim(replace(request, name=name))
        # Controllers may list all objects, but not read each of them.
        selector = fields.equals("metadata.name", name) if name else ""
        query = Request(
            verb="list",
            resource=request.resource,
            namespace=request.namespace,
            options=Options(field_selector=selector),
        )
        try:
            found = await self._transport.call(query)
        except ApiError as error:
            if not (is_not_found(error) or is_forbidden(error)):
                raise
            return
        if aim is not None and not found.items:
            writes.ends.append(aim)
        for each in found.items:
            writes.see(request, int(each.metadata.resource_version))


class ConsistentReconciler:
    """Reconciles a key only when the caches show all earlier writes for it."""

    def __init__(self, store: ConsistencyStore, reconciler: Reconciler) -> None:
        self._store = store
        self._reconciler = reconciler

    async def reconcile(self, key: str) -> Result:
        if not await self._store.is_ready(key):
            return Result(deferred=True)
        writes = Writes(self._store.caches)
        _CURRENT.set(writes)
        failed = True
        try:
            result = await self._reconciler.reconcile(key)
            failed = False
        finally:
            self._store.wrote(key, writes, failed=failed)
        return result
