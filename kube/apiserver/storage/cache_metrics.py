"""Upstream's watch cache and list metrics (k8s.io/apiserver/pkg/storage, cacher/metrics and etcd3/metrics)."""

from collections.abc import Callable, Mapping
from typing import Final, Protocol

from msgspec import Struct

from kube.apiserver.storage.watch_cache import MAX_HISTORY
from kube.base.metrics import Metrics, Reading


class WatchCacheStats(Struct, frozen=True, kw_only=True):
    """A snapshot of the counters of a watch cache and its storage, taken when metrics are scraped."""

    revision: int
    starts: int
    """The number of times that the cache was initialized from a list."""
    loaded: int
    """The total number of objects that were loaded to initialize the cache."""
    changes: int
    lists: Mapping[str, tuple[int, int]]
    """Maps each index name to (lists served from the cache, objects examined)."""
    returned: int
    """The number of objects returned by lists that were served from the cache."""
    stored_lists: int
    """The number of lists that were read from the store instead of the cache."""
    stored_fetched: int
    stored_returned: int


class WatchCacheStatsProvider(Protocol):
    @property
    def counts(self) -> WatchCacheStats: ...


_LABELS: Final = ("group", "resource")
_PER_RESOURCE_METRICS: Final[Mapping[str, tuple[str, str, Callable[[WatchCacheStats], float]]]] = frozendict({
    "apiserver_cache_list_returned_objects_total": (
        "counter", "Objects in lists from the cache.", lambda counts: counts.returned
    ),
    "apiserver_init_events_total": (
        "counter", "Objects in the first lists of watch caches.", lambda counts: counts.loaded
    ),
    "apiserver_storage_list_total": (
        "counter", "Lists that were read from the store.", lambda counts: counts.stored_lists
    ),
    "apiserver_storage_list_fetched_objects_total": (
        "counter", "Objects that the store sent for lists.", lambda counts: counts.stored_fetched
    ),
    "apiserver_storage_list_evaluated_objects_total": (
        "counter", "Objects that lists from the store compared with selectors.", lambda counts: counts.stored_fetched
    ),
    "apiserver_storage_list_returned_objects_total": (
        "counter", "Objects in lists from the store.", lambda counts: counts.stored_returned
    ),
    "apiserver_storage_events_received_total": (
        "counter", "Changes that the store sent to this server.", lambda counts: counts.changes
    ),
    "apiserver_watch_cache_initializations_total": (
        "counter", "Initializations of watch caches.", lambda counts: counts.starts
    ),
    "apiserver_watch_cache_events_received_total": (
        "counter", "Changes that watch caches got from the store.", lambda counts: counts.changes
    ),
    "apiserver_watch_cache_events_dispatched_total": (
        "counter", "Changes that were offered to watches.", lambda counts: counts.changes
    ),
    "apiserver_watch_cache_resource_version": (
        "gauge", "The version that a watch cache has reached.", lambda counts: counts.revision
    ),
    "watch_cache_capacity": ("gauge", "Maximum number of events in a watch cache's history.", lambda _: MAX_HISTORY),
})  # fmt: skip
_PER_INDEX_METRICS: Final = frozendict(
    {
        "apiserver_cache_list_total": ("Lists from the cache.", 0),
        "apiserver_cache_list_fetched_objects_total": ("Objects that the cache examined for lists.", 1),
    }
)


def add_cache_metrics(metrics: Metrics, caches: Mapping[tuple[str, str], WatchCacheStatsProvider]) -> None:
    """Registers metrics for ``caches``, a live mapping keyed by group and resource. Caches that never started
    are skipped.
    """

    def collect_counts() -> list[tuple[tuple[str, str], WatchCacheStats]]:
        return [(name, counts) for name, cache in caches.items() if (counts := cache.counts).starts]

    def build_cache_metric_reader(value: Callable[[WatchCacheStats], float]) -> Callable[[], Reading]:
        return lambda: [(name, value(counts)) for name, counts in collect_counts()]

    def build_per_index_metric_reader(part: int) -> Callable[[], Reading]:
        return lambda: [
            ((group, index, resource), numbers[part])
            for (group, resource), counts in collect_counts()
            for index, numbers in counts.lists.items()
        ]

    for name, (kind, help_, value) in _PER_RESOURCE_METRICS.items():
        metrics.register_callback(name, help_, build_cache_metric_reader(value), labels=_LABELS, kind=kind)
    for name, (help_, part) in _PER_INDEX_METRICS.items():
        labels = ("group", "index", "resource")
        metrics.register_callback(
            name, help_, build_per_index_metric_reader(part), labels=labels, kind="counter"
        )
