"""Keeps a controller from acting on stale caches: a key is reconciled again only after the caches show the
controller's earlier writes for that key.

The behavior follows pkg/controller/util/consistency (KEP-5647). Upstream, each controller reports its own
writes. Here the transport records them, so no write is missed.
"""

from collections.abc import Callable, Coroutine, Mapping
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery import fields
from kube.apimachinery.errors import ApiError, is_forbidden, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.concurrency.backpressure import get_backpressure
from kube.base.unpatched import asyncio
from kube.client.cache.lister import Lister
from kube.client.errors import ConnectionFailedError
from kube.client.interface import ApiRequest, RequestOptions, Transport, WatchHandle, WatchSink
from kube.client.workqueue import Reconciler, Result

CONFLICT: Final = 409


class PendingDeletion(Struct, frozen=True):
    """A deletion that the informer cache does not show yet."""

    prefix: str
    """The resource's key prefix in the store."""
    cache: Lister[Any]
    held: ObjectMeta
    is_gone: bool = True
    """False if the object may still exist with a deletionTimestamp."""

    def is_reflected_in_cache(self) -> bool:
        now = self.cache.get(self.held.namespace, self.held.name)
        # Compare UIDs, because a delete request returns no resource version to wait for.
        if now is None or now.metadata.uid != self.held.uid:
            return True
        return not self.is_gone and now.metadata.deletion_timestamp is not None


class ReconcileWriteLog:
    """The writes of one reconciliation.

    - ``versions`` has the newest resource version written for each resource, keyed by its storage prefix.
    - ``ends`` lists the objects that were deleted or found missing.
    - ``doubtful`` lists the requests that failed with a conflict or with an unknown outcome.
    """

    __slots__ = ("_caches", "doubtful", "ends", "versions")

    def __init__(self, caches: Mapping[str, Lister[Any]]) -> None:
        self._caches = caches
        self.versions: dict[str, int] = {}
        self.ends: list[PendingDeletion] = []
        self.doubtful: list[ApiRequest] = []

    def find_cached_object_for_request(self, request: ApiRequest) -> PendingDeletion | None:
        """Looks up the cached object that this request is about to change.

        Call this before sending the request. A later lookup could find a new object with the same name.
        """
        prefix = request.resource.storage_prefix
        cache = self._caches.get(prefix) if request.name else None
        held = None if cache is None else cache.get(request.namespace, request.name)
        return None if cache is None or held is None else PendingDeletion(prefix, cache, held.metadata)

    def record_result(self, request: ApiRequest, result: Any, aim: PendingDeletion | None) -> None:
        metadata = getattr(result, "metadata", None)
        if isinstance(metadata, ObjectMeta):
            self.record_version(request, int(metadata.resource_version or 0))
            if aim is not None and aim.held.finalizers and _removed_last_finalizer(metadata):
                self.ends.append(aim)
        elif request.verb == "delete" and aim is not None:
            self.ends.append(replace(aim, is_gone=False))

    def record_version(self, request: ApiRequest, version: int) -> None:
        prefix = request.resource.storage_prefix
        self.versions[prefix] = max(version, self.versions.get(prefix, 0))

    def record_failed_write(
        self, request: ApiRequest, error: BaseException, aim: PendingDeletion | None
    ) -> None:
        if request.resource.storage_prefix not in self._caches:
            return  # this resource has no cache to wait for (access reviews, for example)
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


def _removed_last_finalizer(metadata: ObjectMeta) -> bool:
    """Returns whether an update removed the last finalizer and thereby deleted the object. The response to
    such an update still has the resource version from before the deletion.
    """
    return bool(metadata.deletion_timestamp) and not (
        metadata.finalizers or metadata.deletion_grace_period_seconds
    )


_CURRENT: Final[ContextVar[ReconcileWriteLog | None]] = ContextVar("writes", default=None)
"""The log of the current reconciliation's writes. Tasks that the reconciliation starts share this log."""


class WriteRecordingTransport:
    """A transport that records the writes of each reconciliation, and applies backpressure to new pods.

    Once ``is_stopped`` returns True, writes block until their task is cancelled, so that a stopped controller
    writes nothing.
    """

    def __init__(self, inner: Transport, is_stopped: Callable[[], bool]) -> None:
        self._inner = inner
        self._is_stopped = is_stopped

    def call(self, request: ApiRequest) -> Coroutine[Any, Any, Any]:
        return (
            self._inner.call(request)
            if request.verb in ("get", "list")
            else self._send_and_record_write(request)
        )

    async def _send_and_record_write(self, request: ApiRequest) -> Any:
        writes = _CURRENT.get()
        if request.verb == "create" and request.resource.plural == "pods" and not request.subresource:
            await get_backpressure().admit_pod_creation(writes)
        if self._is_stopped():
            await asyncio.get_running_loop().create_future()
        if writes is None:
            return await self._inner.call(request)
        aim = writes.find_cached_object_for_request(request)
        try:
            result = await self._inner.call(request)
        except BaseException as error:
            writes.record_failed_write(request, error, aim)
            raise
        writes.record_result(request, result, aim)
        return result

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        return await self._inner.watch(request, sink)

    async def aclose(self) -> None:
        await self._inner.aclose()


class ConsistencyStore:
    """Tracks, for each work queue key, the writes that the informer caches do not reflect yet."""

    def __init__(
        self,
        transport: Transport,
        caches: Mapping[str, Lister[Any]],
        wake: Callable[[str], object],
        skipped: Callable[[str], object] = lambda _: None,
    ) -> None:
        self.caches = caches
        """The informer caches, by storage key prefix."""
        self._transport = transport
        self._wake = wake
        """Called with a work queue key once the caches show its writes."""
        self._skipped = skipped
        """Called with a stale cache's prefix when a reconcile is postponed."""
        self._behind: dict[str, list[str]] = {}
        """Maps each work queue key to the informer caches that don't reflect its writes yet. A cache is
        identified by its resource's storage key prefix.
        """
        self._deferred_keys: dict[str, None] = {}
        """The work queue keys whose reconcile was postponed because an informer cache was stale."""
        self._doubtful: dict[str, list[ApiRequest]] = {}

    async def caches_reflect_writes(self, key: str) -> bool:
        """Returns whether the caches reflect all writes for the key. If not, ``wake`` is called when they do.

        Raises ApiError if the outcome of a failed write cannot be determined.
        """
        if key in self._doubtful:
            writes = ReconcileWriteLog(self.caches)
            for request in self._doubtful[key]:
                await self._check_if_failed_write_applied(request, writes)
            del self._doubtful[key]
            self._track_pending_writes(key, writes)
        if key not in self._behind:
            return True
        self._deferred_keys[key] = None
        self._skipped(self._behind[key][0])
        return False

    def keys_awaiting_cache_sync(self) -> list[str]:
        """Returns the work queue keys whose last writes may not be in the informer caches yet."""
        return [*self._behind, *self._doubtful]

    def record_writes(self, key: str, writes: ReconcileWriteLog, *, failed: bool) -> None:
        """Records the writes of a finished reconciliation. Requests that may or may not have taken effect are
        recorded only if ``failed`` is true.
        """
        if failed and writes.doubtful:
            self._doubtful[key] = writes.doubtful
        if writes.versions or writes.ends:
            self._track_pending_writes(key, writes)

    def _track_pending_writes(self, key: str, writes: ReconcileWriteLog) -> None:
        for prefix, version in writes.versions.items():
            cache = self.caches.get(prefix)
            if cache is not None and not cache.reached(version):
                self._behind.setdefault(key, []).append(prefix)
                cache.when_reached(version, partial(self._on_cache_caught_up, key, prefix))
        for end in writes.ends:
            self._behind.setdefault(key, []).append(end.prefix)
            self._track_pending_deletion(key, end)

    def _track_pending_deletion(self, key: str, end: PendingDeletion) -> None:
        """Checks whether the cache reflects the deletion. If not, schedules another check for the next cache change."""
        if end.is_reflected_in_cache():
            self._on_cache_caught_up(key, end.prefix)
        else:
            end.cache.when_reached(
                int(end.cache.resource_version) + 1, partial(self._track_pending_deletion, key, end)
            )

    def _on_cache_caught_up(self, key: str, prefix: str) -> None:
        left = self._behind[key]
        left.remove(prefix)
        if left:
            return
        del self._behind[key]
        if key in self._deferred_keys:
            del self._deferred_keys[key]
            self._wake(key)

    async def _check_if_failed_write_applied(self, request: ApiRequest, writes: ReconcileWriteLog) -> None:
        """Determines whether a failed request took effect, and records the versions that the cache must reach."""
        name = request.name or request.body.metadata.name
        aim = writes.find_cached_object_for_request(replace(request, name=name))
        # Read the object with a list request, because the controller may have permission to list but not to
        # get.
        selector = fields.equality_selector("metadata.name", name) if name else ""
        query = ApiRequest(
            verb="list",
            resource=request.resource,
            namespace=request.namespace,
            options=RequestOptions(field_selector=selector),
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
            writes.record_version(request, int(each.metadata.resource_version))


class CacheConsistentReconciler:
    """Delays reconciling a key until the informer caches show the writes of that key's earlier reconciles."""

    def __init__(self, store: ConsistencyStore, reconciler: Reconciler) -> None:
        self._store = store
        self._reconciler = reconciler

    async def reconcile(self, key: str) -> Result:
        if not await self._store.caches_reflect_writes(key):
            return Result(deferred=True)
        writes = ReconcileWriteLog(self._store.caches)
        _CURRENT.set(writes)
        failed = True
        try:
            result = await self._reconciler.reconcile(key)
            failed = False
        finally:
            self._store.record_writes(key, writes, failed=failed)
        return result
