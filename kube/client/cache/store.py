"""The cache of an informer: objects by namespace and name, and by any number of indexes.

Semantics: client-go's ``cache.Indexer``, with one difference: a change is a pair of the old and the new
object, and an object that was deleted and created again under the same name is a deletion and an addition,
never an update.
"""

import heapq
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, TypeVar

from kube.apimachinery.labels import EQUALS, IN, Selector
from kube.base.callbacks import require_sync
from kube.base.logging import get_logger
from kube.client.cache.lister import NO_ENTRIES, LabelMatcher, Lister
from kube.client.keys import HasMetadata, Key, key_of, meta_namespace_key

T = TypeVar("T", bound=HasMetadata)

IndexFunction = Callable[[T], Iterable[str]]
"""The values under which the index has an object; without a value, the object is not in the index."""

Change = tuple[T | None, T | None]
"""Old and new: ``(None, new)`` is an addition, ``(old, new)`` an update of the same uid, ``(old, None)`` a deletion."""


_LOG: Final = get_logger(__name__)
_LARGE: Final = 500
_MOST_INDEXES: Final = 12
"""With so many, no further label gets one, because each slows down every change."""


def _label_of(key: str, obj: HasMetadata) -> tuple[str, ...]:
    value = obj.metadata.labels.get(key)
    return () if value is None else (f"{obj.metadata.namespace}/{value}",)


class Indexer(Lister[T]):
    """The cache's interface for its only writer. Objects are not copied.

    If an index function raises for an object, the cache has the object but that index does not.
    """

    __slots__ = ("_failing", "_functions")

    def __init__(self, index_functions: Mapping[str, IndexFunction[T]] | None = None) -> None:
        super().__init__()
        self._functions: Mapping[str, IndexFunction[T]] = NO_ENTRIES
        self._failing: frozenset[str] = frozenset()
        """The indexes whose function has raised. Only the first exception of each is logged."""
        for name, function in (index_functions or {}).items():
            self.add_index(name, function)

    def add_index(self, name: str, function: IndexFunction[T]) -> None:
        """Add an index of all present and future objects. Adding the same function again changes nothing.

        Raises ValueError if another function has this name.
        """
        require_sync("an index function", function)
        known = self._functions.get(name)
        if known is not None:
            if known != function:
                raise ValueError(f"the index {name} already exists with another function")
            return
        buckets: dict[str, dict[Key, T]] = {}
        for obj in self:
            key = meta_namespace_key(obj)
            for value in self._values(name, function, obj, key):
                buckets.setdefault(value, {})[key] = obj
        self._functions = {**self._functions, name: function}
        self._indexes = {**self._indexes, name: buckets}

    def list(self, selector: LabelMatcher | None = None, *, namespace: str | None = None) -> tuple[T, ...]:
        """A large namespace is searched by an index of a label, which is added when a selector first needs it.

        A PodDisruptionBudget lists its pods whenever one of them changes, and must not pay for its neighbours.
        """
        if (
            not isinstance(selector, Selector)
            or namespace is None
            or len(self.of_namespace(namespace)) < _LARGE
        ):
            return super().list(selector, namespace=namespace)
        buckets = []
        for term in selector.requirements:
            name = f"label {term.key}"
            has_index = name in self._functions or len(self._functions) < _MOST_INDEXES
            if term.operator in (EQUALS, IN) and len(term.values) == 1 and has_index:
                if name not in self._functions:
                    self.add_index(name, partial(_label_of, term.key))
                buckets.append(self._indexes[name].get(f"{namespace}/{term.values[0]}", {}))
        if not buckets:
            return super().list(selector, namespace=namespace)
        return tuple(obj for obj in min(buckets, key=len).values() if selector.matches(obj.metadata.labels))

    def put(self, obj: T) -> Sequence[Change[T]]:
        """Add or update an object. Returns the changes: none if the cache already has this version."""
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
        """Delete the object with this namespace and name; ``obj`` is its last state. Returns no change if it
        is unknown.
        """
        metadata = obj.metadata
        known = self._drop(metadata.namespace, metadata.name)
        if known is None:
            return ()
        return ((obj if known.metadata.uid == metadata.uid else known, None),)

    def replace(self, objects: Iterable[T]) -> Iterator[Change[T]]:
        """Replace the whole content, deletions first.

        Lazy: each change is made when the caller asks for it. If the caller stops early, the next ``replace``
        yields the rest.
        """
        incoming = {(obj.metadata.namespace, obj.metadata.name): obj for obj in objects}
        for obj in tuple(self):
            place = (obj.metadata.namespace, obj.metadata.name)
            if place not in incoming and self._drop(*place) is not None:
                yield obj, None
        for place, obj in incoming.items():
            known = self.get(*place)
            if known is not None and known.metadata.uid != obj.metadata.uid:
                self._drop(*place)
                yield known, None
            yield from self.put(obj)

    def advance(self, resource_version: str) -> None:
        """The cache now has all changes up to this version."""
        before, self.resource_version = self.resource_version, resource_version
        if self._waiting:
            began_anew = not self.reached(before or "0")
            limit = math.inf if began_anew else int(resource_version)
            due = []
            while self._waiting and self._waiting[0][0] <= limit:
                due.append(heapq.heappop(self._waiting)[2])
            for call in due:  # these can add others
                call()

    def _drop(self, namespace: str, name: str) -> T | None:
        objects = self._namespaces.get(namespace)
        if objects is None:
            return None
        old = objects.pop(name, None)
        if old is None:
            return None
        if not objects:
            del self._namespaces[namespace]
        if self._functions:
            key = key_of(namespace, name)
            for index, function in self._functions.items():
                try:
                    self._leave(self._indexes[index], function(old), key)
                except Exception:  # noqa: BLE001  # its old values are unknown
                    self._leave(self._indexes[index], tuple(self._indexes[index]), key)
        return old

    def _reindex(self, old: T | None, new: T) -> None:
        key = meta_namespace_key(new)
        for index, function in self._functions.items():
            buckets = self._indexes[index]
            try:
                values = tuple(function(new))
                if old is not None and (before := tuple(function(old))) != values:
                    self._leave(buckets, (value for value in before if value not in values), key)
            except Exception:  # noqa: BLE001  # the exception is logged if the new object causes it
                self._leave(buckets, tuple(buckets), key)
                values = self._values(index, function, new, key)
            for value in values:
                bucket = buckets.get(value)
                if bucket is None:
                    buckets[value] = {key: new}
                else:
                    bucket[key] = new

    def _values(self, index: str, function: IndexFunction[T], obj: T, key: Key) -> tuple[str, ...]:
        try:
            return tuple(function(obj))
        except Exception:  # noqa: BLE001  # the cache serves the object anyway
            if index not in self._failing:
                self._failing |= {index}
                _LOG.exception("index function failed", index=index, key=key)
            return ()

    @staticmethod
    def _leave(buckets: dict[str, dict[Key, T]], values: Iterable[str], key: Key) -> None:
        for value in values:
            bucket = buckets.get(value)
            if bucket is not None and bucket.pop(key, None) is not None and not bucket:
                del buckets[value]
