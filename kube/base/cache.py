"""The project's cache: an LRU dictionary that is limited in entries and in bytes, and decorators that memoize.

Use it instead of ``functools.lru_cache``, which counts only entries and keeps them until the process ends.
``functools.cache`` is for arguments that the program chooses, such as its own types.
"""

from collections import OrderedDict
from collections.abc import Callable
from threading import Lock
from typing import Any, Final, TypeVar, TypeVarTuple, cast
from weakref import WeakValueDictionary

import msgspec

K = TypeVar("K")
V = TypeVar("V")
F = TypeVar("F", bound=Callable[..., Any])
Values = TypeVarTuple("Values")

MAX_BYTES: Final = 1 << 20
_LARGEST_SHARE: Final = 64
"""A memoized result is not kept if it weighs more than the limit divided by this number."""
_TEMPLATES: Final = 4

_MEMOIZED: Final[WeakValueDictionary[int, "_Results | _Last"]] = WeakValueDictionary()


def _plain(part: object) -> object:
    """Users choose the field names of the classes of custom resources."""
    return getattr(part, "__struct_encode_fields__", None)


_ENCODE: Final = msgspec.msgpack.Encoder(enc_hook=_plain).encode


def size_of(value: object) -> int:
    """About the bytes of the texts and numbers in a value. Parts that are not plain data count as one byte."""
    if value.__class__ is str:
        return len(value)
    try:
        return len(_ENCODE(value))
    except (ValueError, OverflowError, TypeError):  # such as half a surrogate pair, or a very large number
        return len(repr(value))


def _size_of_key(key: object, _: object) -> int:
    return len(key) if type(key) is str else size_of(key)


class LruCache(OrderedDict[K, V]):
    """Reading is a plain lookup. Setting an entry marks it as used, and so does ``move_to_end``.

    It keeps up to ``size`` entries that weigh up to ``max_bytes`` together, and always the one that was set last. By
    default only the key is weighed, since a cached value is mostly as large as what it was computed from. ``weigh`` must
    return the same number for all values of one key. Remove entries only with ``del`` or ``clear``.
    """

    __slots__ = ("_bytes", "_max_bytes", "_size", "_weigh")

    def __init__(
        self, size: int, max_bytes: int = MAX_BYTES, weigh: Callable[[Any, Any], int] = _size_of_key
    ) -> None:
        super().__init__()
        self._size = size
        self._max_bytes = max_bytes
        self._weigh = weigh
        self._bytes = 0

    def __setitem__(self, key: K, value: V) -> None:
        if key in self:
            OrderedDict.__setitem__(self, key, value)
            self.move_to_end(key)
        else:
            self._add(key, value, self._weigh(key, value))

    def __delitem__(self, key: K) -> None:
        self._bytes -= self._weigh(key, self[key])
        super().__delitem__(key)

    def clear(self) -> None:
        super().clear()
        self._bytes = 0

    def _add(self, key: K, value: V, weight: int) -> None:
        OrderedDict.__setitem__(self, key, value)
        self._bytes += weight
        while (count := len(self)) > self._size or (self._bytes > self._max_bytes and count > 1):
            key, value = self.popitem(False)
            self._bytes -= self._weigh(key, value)


class _Results(LruCache[Any, Any]):
    """Computes what is missing. A hit runs no Python code and changes nothing, so threads need the lock only for misses."""

    __slots__ = ("_compute", "_lock")

    def __init__(
        self, compute: Callable[[Any], Any], size: int, max_bytes: int, weigh: Callable[[Any, Any], int]
    ) -> None:
        super().__init__(size, max_bytes, weigh)
        self._compute = compute
        self._lock = Lock()
        _MEMOIZED[id(self)] = self

    def __missing__(self, key: Any) -> Any:
        result = self._compute(key)
        weight = self._weigh(key, result)
        if weight * _LARGEST_SHARE <= self._max_bytes:
            with self._lock:
                if key not in self:
                    self._add(key, result, weight)
        return result

    def clear(self) -> None:
        with self._lock:
            super().clear()


def memoize(
    size: int, max_bytes: int = MAX_BYTES, weigh: Callable[[Any], int] | None = None
) -> Callable[[F], F]:
    """Keeps up to ``size`` results, whose arguments take up to ``max_bytes`` together. Arguments are passed by position.

    ``weigh`` returns the bytes of a result. It is for results that can be far larger than their arguments.
    """
    weight = _size_of_key if weigh is None else lambda key, result: size_of(key) + weigh(result)

    def decorate(function: F) -> F:
        code = getattr(function, "__code__", None)
        if code is not None and code.co_argcount - hasattr(function, "__self__") == 1:
            return cast("F", _Results(function, size, max_bytes, weight).__getitem__)
        results = _Results(lambda arguments: function(*arguments), size, max_bytes, weight)
        return cast("F", lambda *arguments: results[arguments])

    return decorate


class OneAtATime(dict[K, V]):
    """Computes missing values in one thread at a time, and keeps them all. It is for keys that the program chooses."""

    def __init__(self, compute: Callable[[K], V]) -> None:
        super().__init__()
        self._compute = compute
        self._lock = Lock()

    def __missing__(self, key: K) -> V:
        with self._lock:
            if key not in self:
                self[key] = self._compute(key)
        return self[key]


class _Last(list[tuple[Any, Any]]):
    """Arguments with their results, the newest first. A plain list can't be referenced weakly."""


def once_for_equals(function: Callable[[*Values], V]) -> Callable[[*Values], V]:
    """Memoizes the results for the last few arguments, for a function that depends on nothing else.

    Many objects are made from one template, and comparing their specs takes less time than most work on them.
    """
    known = _Last()
    _MEMOIZED[id(known)] = known

    def find(*values: *Values) -> V:
        result: V
        for held, result in known:
            if held == values:
                return result
        result = function(*values)
        known[:] = ((values, result), *known[: _TEMPLATES - 1])
        return result

    return find


def forget_all() -> None:
    """Empty the caches of all memoized functions. A cluster does this when it ends, so that its data ends with it."""
    for reference in _MEMOIZED.valuerefs():
        if (cache := reference()) is not None:
            cache.clear()
