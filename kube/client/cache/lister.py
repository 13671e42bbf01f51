"""Read access to an informer's cache: objects by name, by namespace and by index.

Objects are immutable and shared by the whole process. Methods return tuples, which stay unchanged while the
caller awaits. Only iterating over the lister itself gives a live view.
"""

import heapq
from collections.abc import Callable, Iterator, Mapping
from itertools import chain
from typing import Any, Final, Protocol

from kube.client.keys import HasMetadata, Key

NO_ENTRIES: Final[Mapping[str, Any]] = frozendict()
"""A shared empty mapping, so that thousands of caches without an index don't each need their own."""


class LabelMatcher(Protocol):
    """A parsed label selector, or any other object with a ``matches`` method."""

    def matches(self, labels: Mapping[str, str], /) -> bool:
        """Returns whether an object with these labels is selected."""


class Lister[T: HasMetadata]:
    """A read-only view of an informer's cache.

    Cluster-scoped objects have the namespace ``""``. Objects are never copied. Lists are in insertion order.
    """

    __slots__ = ("_indexes", "_namespaces", "_version_waiters", "_waiter_sequence", "resource_version")

    def __init__(self) -> None:
        self._namespaces: dict[str, dict[str, T]] = {}
        self._indexes: Mapping[str, dict[str, dict[Key, T]]] = NO_ENTRIES
        self.resource_version = ""
        """The resource version up to which the cache is current. It is empty before the first list."""
        self._version_waiters: list[tuple[int, int, Callable[[], object]]] = []
        """A heap of (awaited resource version, sequence number, callback). The sequence number keeps
        callbacks in order.
        """
        self._waiter_sequence = 0

    def reached(self, resource_version: str | int) -> bool:
        """Returns whether the cache has caught up to a resource version, such as one returned by a write.

        The resource versions of a single resource are compared as integers.
        """
        return bool(self.resource_version) and int(self.resource_version) >= int(resource_version)

    def when_reached(self, resource_version: str | int, call: Callable[[], object]) -> None:
        """Calls ``call`` as soon as the cache has reached the resource version. ``call`` must not raise.

        It is also called if the server's resource versions start over, because the version might then never
        be reached.
        """
        if self.reached(resource_version):
            call()
            return
        self._waiter_sequence += 1
        heapq.heappush(self._version_waiters, (int(resource_version), self._waiter_sequence, call))

    def get(self, namespace: str, name: str) -> T | None:
        """Returns the object, or None if it is not in the cache. Cluster-scoped objects have the namespace ""."""
        objects = self._namespaces.get(namespace)
        return None if objects is None else objects.get(name)

    def objects_in_namespace(self, namespace: str) -> Mapping[str, T]:
        """Returns a live view of a namespace's objects by name. It is only valid until the caller awaits."""
        return self._namespaces.get(namespace, {})

    def get_by_key(self, key: Key) -> T | None:
        """Returns the object with the key ``NAMESPACE/NAME``, or ``NAME`` if it is cluster-scoped."""
        namespace, slash, name = key.partition("/")
        return self.get(namespace, name) if slash else self.get("", key)

    def list(self, selector: LabelMatcher | None = None, *, namespace: str | None = None) -> tuple[T, ...]:
        """Returns the objects that match the selector, optionally limited to one namespace."""
        if namespace is None:
            found = tuple(chain.from_iterable([objects.values() for objects in self._namespaces.values()]))
        else:
            found = tuple(self.objects_in_namespace(namespace).values())
        if selector is None:
            return found
        matches = selector.matches
        return tuple([obj for obj in found if matches(obj.metadata.labels)])

    def by_index(self, index: str, value: str) -> tuple[T, ...]:
        """Returns the objects that are indexed under ``value``. Raises KeyError for an unknown index."""
        bucket = self._indexes[index].get(value)
        return () if bucket is None else tuple(bucket.values())

    def count_by_index(self, index: str, value: str) -> int:
        bucket = self._indexes[index].get(value)
        return 0 if bucket is None else len(bucket)

    def index_values(self, index: str) -> tuple[str, ...]:
        return tuple(self._indexes[index])

    def __iter__(self) -> Iterator[T]:
        """Iterates over the live cache, so the caller must not await inside the loop."""
        for objects in self._namespaces.values():
            yield from objects.values()

    def __len__(self) -> int:
        return sum(map(len, self._namespaces.values()))
