"""A view of a cache that gives no answer which an object that was left out could make wrong."""

from collections.abc import Iterator, Mapping
from typing import Any

from kube.client.cache.lister import LabelMatcher, Lister
from kube.client.errors import ClassMismatchError
from kube.client.keys import HasMetadata, Key


def require_complete(left_out: Mapping[Key, ClassMismatchError], namespace: str | None = None) -> None:
    """Raises the error of the first object that was left out of a cache, or out of one namespace of it."""
    for key, error in left_out.items():
        if namespace in (None, key.rpartition("/")[0]):
            raise error.with_traceback(None)


class CompleteLister[T: HasMetadata]:
    """A ``Lister`` for a user's class. It raises ClassMismatchError where the client's ``get`` or ``list`` would."""

    def __init__(self, inner: Lister[T], left_out: Mapping[Key, ClassMismatchError]) -> None:
        self._inner = inner
        self._left_out = left_out

    def get(self, namespace: str, name: str) -> T | None:
        return self.get_by_key(f"{namespace}/{name}" if namespace else name)

    def get_by_key(self, key: Key) -> T | None:
        if key in self._left_out:
            raise self._left_out[key].with_traceback(None)
        return self._inner.get_by_key(key)

    def list(self, selector: LabelMatcher | None = None, *, namespace: str | None = None) -> tuple[T, ...]:
        require_complete(self._left_out, namespace)
        return self._inner.list(selector, namespace=namespace)

    def by_index(self, index: str, value: str) -> tuple[T, ...]:
        require_complete(self._left_out)
        return self._inner.by_index(index, value)

    def __iter__(self) -> Iterator[T]:
        require_complete(self._left_out)
        return iter(self._inner)

    def __len__(self) -> int:
        require_complete(self._left_out)
        return len(self._inner)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)
