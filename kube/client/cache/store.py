"""An informer's cache, which stores objects by namespace and name and in any number of indexes.

Modelled on client-go's ``cache.Indexer``, except that a change is a pair of the old and the new object. An
object that was deleted and recreated under the same name is reported as a deletion and an addition, never as
an update.
"""

import heapq
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from kube.apimachinery.labels import EQUALS, IN, Selector
from kube.base.callbacks import call_host_function, is_host_code, require_plain_callback
from kube.base.logging import USER, get_logger
from kube.client.cache.lister import NO_ENTRIES, LabelMatcher, Lister
from kube.client.keys import HasMetadata, Key, meta_namespace_key, object_key

type IndexFunction[T: HasMetadata] = Callable[[T], Iterable[str]]
"""Returns the values under which an object is indexed. An object without values is left out of the index."""

type Change[T: HasMetadata] = tuple[T | None, T | None]
"""A pair of the old and the new object: ``(None, new)`` is an addition, ``(old, new)`` an update with the
same UID, and ``(old, None)`` a deletion.
"""


_LOG: Final = get_logger(USER)
_LARGE_NAMESPACE_SIZE: Final = 500
_MAX_INDEXES: Final = 12
"""Label indexes are created automatically only while a cache has fewer indexes than this, because every index
slows down each change.
"""


def _label_index_values(key: str, obj: HasMetadata) -> tuple[str, ...]:
    value = obj.metadata.labels.get(key)
    return () if value is None else (f"{obj.metadata.namespace}/{value}",)


class _HostIndexFunction:
    """Checks the results of a user's index function."""

    def __init__(self, function: IndexFunction[Any]) -> None:
        self.unguarded = function

    def __call__(self, obj: HasMetadata) -> Iterable[str]:
        return call_host_function(self._compute_values, obj)

    def _compute_values(self, obj: HasMetadata) -> Iterable[str]:
        values = self.unguarded(obj)
        # A string is one value, not one for each character. The dict rejects unhashable values.
        return dict.fromkeys([values] if values and isinstance(values, str) else values)


class Indexer[T: HasMetadata](Lister[T]):
    """The writable side of a cache, which has a single writer. Objects are not copied.

    If an index function raises for an object, the object is cached but left out of that index.
    """

    __slots__ = ("_failing", "_functions")

    def __init__(self, index_functions: Mapping[str, IndexFunction[T]] | None = None) -> None:
        super().__init__()
        self._functions: Mapping[str, IndexFunction[T]] = NO_ENTRIES
        self._failing: frozenset[str] = frozenset()
        """The indexes whose function has raised. Only the first exception per index is logged."""
        for name, function in (index_functions or {}).items():
            self.add_index(name, function)

    def add_index(self, name: str, function: IndexFunction[T]) -> None:
        """Adds an index over all current and future objects. Adding the same function again has no effect.

        Raises ValueError if the name is already used by a different function.
        """
        require_plain_callback("an index function", function)
        known = self._functions.get(name)
        if known is not None:
            if getattr(known, "unguarded", known) != function:
                raise ValueError(f"the index {name} already exists with another function")
            return
        if is_host_code(function):
            function = _HostIndexFunction(function)
        buckets: dict[str, dict[Key, T]] = {}
        for obj in self:
            key = meta_namespace_key(obj)
            for value in self._compute_index_values(name, function, obj, key):
                buckets.setdefault(value, {})[key] = obj
        self._functions = {**self._functions, name: function}
        self._indexes = {**self._indexes, name: buckets}

    def list(self, selector: LabelMatcher | None = None, *, namespace: str | None = None) -> tuple[T, ...]:
        """Lists the matching objects."""
        if (
            not isinstance(selector, Selector)
            or namespace is None
            or len(self.objects_in_namespace(namespace)) < _LARGE_NAMESPACE_SIZE
        ):
            return super().list(selector, namespace=namespace)
        # Search a large namespace through label indexes, built on first use. The disruption controller needs
        # the speed: it lists pods on every pod change.
        buckets = []
        for term in selector.requirements:
            name = f"label {term.key}"
            has_index = name in self._functions or len(self._functions) < _MAX_INDEXES
            if term.operator in (EQUALS, IN) and len(term.values) == 1 and has_index:
                if name not in self._functions:
                    self.add_index(name, partial(_label_index_values, term.key))
                buckets.append(self._indexes[name].get(f"{namespace}/{term.values[0]}", {}))
        if not buckets:
            return super().list(selector, namespace=namespace)
        return tuple(obj for obj in min(buckets, key=len).values() if selector.matches(obj.metadata.labels))

    def put(self, obj: T) -> Sequence[Change[T]]:
        """Adds or updates an object. Returns the resulting changes, which are empty if this version is
        already cached.
        """
        metadata = obj.metadata
        objects = self._namespaces.get(metadata.namespace)
        if objects is None:
            objects = self._namespaces[metadata.namespace] = {}
        old = objects.get(metadata.name)
        objects[metadata.name] = obj
        if self._functions:
            self._reindex(old, obj)
        if old is None:
            return ((None, obj),)
        known = old.metadata
        if known.uid != metadata.uid:
            return ((old, None), (None, obj))
        if known.resource_version == metadata.resource_version and (known.resource_version or old is obj):
            return ()
        return ((old, obj),)

    def remove(self, obj: T) -> Sequence[Change[T]]:
        """Removes an object, given its last state. Returns the resulting changes, which are empty if it was
        not cached.
        """
        metadata = obj.metadata
        known = self._remove_by_name(metadata.namespace, metadata.name)
        if known is None:
            return ()
        return ((obj if known.metadata.uid == metadata.uid else known, None),)

    def replace(self, objects: Iterable[T]) -> Iterator[Change[T]]:
        """Replaces the cache's whole content, applying deletions first.

        Each change is applied lazily, as the caller iterates. If the caller stops early, the next ``replace``
        yields the remaining changes.
        """
        incoming = {(obj.metadata.namespace, obj.metadata.name): obj for obj in objects}
        for obj in tuple(self):
            place = (obj.metadata.namespace, obj.metadata.name)
            if place not in incoming and self._remove_by_name(*place) is not None:
                yield obj, None
        for place, obj in incoming.items():
            known = self.get(*place)
            if known is not None and known.metadata.uid != obj.metadata.uid:
                self._remove_by_name(*place)
                yield known, None
            yield from self.put(obj)

    def advance_version(self, resource_version: str) -> None:
        """Records that the cache is current up to this resource version, and runs the callbacks that wait for it."""
        before, self.resource_version = self.resource_version, resource_version
        if self._version_waiters:
            began_anew = not self.reached(before or "0")
            limit = math.inf if began_anew else int(resource_version)
            due = []
            while self._version_waiters and self._version_waiters[0][0] <= limit:
                due.append(heapq.heappop(self._version_waiters)[2])
            for call in due:  # call them after the loop above, because a callback may add to the heap
                call()

    def _remove_by_name(self, namespace: str, name: str) -> T | None:
        objects = self._namespaces.get(namespace)
        if objects is None:
            return None
        old = objects.pop(name, None)
        if old is None:
            return None
        if not objects:
            del self._namespaces[namespace]
        if self._functions:
            key = object_key(namespace, name)
            for index, function in self._functions.items():
                try:
                    self._remove_from_buckets(self._indexes[index], function(old), key)
                except Exception:  # noqa: BLE001  # the index function failed, so search every bucket
                    self._remove_from_buckets(self._indexes[index], tuple(self._indexes[index]), key)
        return old

    def _reindex(self, old: T | None, new: T) -> None:
        key = meta_namespace_key(new)
        for index, function in self._functions.items():
            buckets = self._indexes[index]
            try:
                values = tuple(function(new))
                if old is not None and (before := tuple(function(old))) != values:
                    self._remove_from_buckets(
                        buckets, (value for value in before if value not in values), key
                    )
            except Exception:  # noqa: BLE001  # if the new object caused the error, it is logged below
                self._remove_from_buckets(buckets, tuple(buckets), key)
                values = self._compute_index_values(index, function, new, key)
            for value in values:
                bucket = buckets.get(value)
                if bucket is None:
                    buckets[value] = {key: new}
                else:
                    bucket[key] = new

    def _compute_index_values(
        self, index: str, function: IndexFunction[T], obj: T, key: Key
    ) -> tuple[str, ...]:
        try:
            return tuple(function(obj))
        except Exception:  # noqa: BLE001  # the object is still cached
            if index not in self._failing:
                self._failing |= {index}
                _LOG.exception("index function failed", index=index, key=key)
            return ()

    @staticmethod
    def _remove_from_buckets(buckets: dict[str, dict[Key, T]], values: Iterable[str], key: Key) -> None:
        for value in values:
            bucket = buckets.get(value)
            if bucket is not None and bucket.pop(key, None) is not None and not bucket:
                del buckets[value]
