"""Creates the storage and watch cache for each stored resource."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.resources import Resource
from kube.apiserver.storage.cache_metrics import add_cache_metrics
from kube.apiserver.storage.cacher import Cacher
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.lease_manager import MAX_OBJECTS_WITH_TTL, LeaseManager
from kube.apiserver.storage.measured_store import StoreMetrics
from kube.apiserver.storage.watch_cache import FieldGetter
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.metrics import Metrics
from kube.store.kv import Store
lazy from kube.apiserver.storage.encryption import EncryptionTransformer

BOOKMARK_SECONDS: Final = 60.0
"""The interval between watch bookmarks (upstream's defaultBookmarkFrequency)."""


class StorageFactory:
    """Creates the per-resource storage objects of an API server and owns their background tasks.

    - ``max_events``: the number of Events above which the oldest are deleted early.
    - ``encryption``: returns the transformer for an API group and resource.
    """

    def __init__(
        self,
        store: Store,
        clock: Clock,
        *,
        max_events: int = MAX_OBJECTS_WITH_TTL,
        encryption: Callable[[str, str], EncryptionTransformer] | None = None,
        metrics: Metrics | None = None,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        metrics = metrics or Metrics()
        self._store = store
        self._clock = clock
        self._features = features
        self._leases = LeaseManager(store, clock, max_expiring=max_events)
        self._encryption = encryption
        self._metrics = StoreMetrics(metrics, clock)
        self._forget_metrics = metrics.remove_series
        self.grown = self._metrics.grown
        self._tasks = TaskOwner("watch caches")
        self._cachers: dict[bytes, Cacher] = {}
        self._named: dict[tuple[str, str], Cacher] = {}
        add_cache_metrics(metrics, self._named)

    def storage(self, resource: Resource, fields: Mapping[str, FieldGetter]) -> Cacher:
        """Returns the storage for a resource's storage version. One instance is created per key prefix.

        ``fields`` are the fields that the cache indexes.
        """
        prefix = resource.prefix().encode()
        cacher = self._cachers.get(prefix)
        if cacher is None:
            transformer = None
            if self._encryption is not None:
                transformer = self._encryption(resource.storage_group, resource.plural)
            store = self._metrics.instrument_store(self._store, resource.storage_group, resource.plural)
            codec = Codec(resource.objects, LATEST if resource.is_custom else self._features)
            storage = partial(Etcd3Storage, store, prefix, codec, self._leases, transformer)
            cacher = Cacher(
                prefix,
                storage,
                resource.objects,
                fields,
                clock=self._clock,
                tasks=self._tasks,
                resource=resource.plural,
            )
            self._cachers[prefix] = cacher
            self._named[resource.storage_group, resource.plural] = cacher
        return cacher

    def list_caches(self) -> list[tuple[tuple[str, str], Cacher]]:
        """Returns the watch cache of each group and resource."""
        return list(self._named.items())

    def object_counts(self) -> Iterator[tuple[tuple[str, str], int]]:
        """Returns the object count for each group and resource whose watch cache is populated."""
        return ((name, len(cacher)) for name, cacher in self._named.items() if cacher.is_cache_populated)

    def remove(self, resource: Resource) -> None:
        """Closes the storage of a custom resource that is no longer served. The stored objects are not deleted."""
        cacher = self._cachers.pop(resource.prefix().encode(), None)
        if cacher is not None:
            del self._named[resource.storage_group, resource.plural]
            self._forget_metrics(group=resource.storage_group, resource=resource.plural)
            cacher.close()

    def start(self) -> None:
        self._tasks.start(self._run_bookmark_loop(), name="bookmarks")

    async def _run_bookmark_loop(self) -> None:
        while True:
            await self._clock.sleep(BOOKMARK_SECONDS)
            for cacher in tuple(self._cachers.values()):
                cacher.send_bookmarks()
                cacher.forget_old_events()

    async def aclose(self) -> None:
        """Closes all watches and stops the background tasks."""
        for cacher in self._cachers.values():
            cacher.close()
        await self._tasks.aclose()
