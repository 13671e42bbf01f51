"""An LRU cache that is bounded by both entry count and size, and memoization decorators built on it.

Use these instead of ``functools.lru_cache``, which limits only the entry count and keeps entries until the
process exits. Use ``functools.cache`` only for arguments that users don't control, such as the program's own
types.
"""

from collections import OrderedDict, defaultdict
from collections.abc import Callable
from os import getpid
from threading import Lock
from typing import Any, Final, cast
from weakref import WeakValueDictionary

import msgspec

MAX_BYTES: Final = 1 << 20
_MAX_ENTRY_SIZE_DIVISOR: Final = 64
"""A result is not cached if it is larger than the cache's byte limit divided by this number."""
_MAX_RECENT_CALLS: Final = 4

_ALL_MEMO_CACHES: Final[WeakValueDictionary[int, _MemoCache | _RecentCallResults]] = WeakValueDictionary()


def _get_serialized_field_names(part: object) -> object:
    """Returns a Struct class's field names, or None for any other value."""
    return getattr(part, "__struct_encode_fields__", None)


# Field names count toward a cache entry's size, because a CRD can make them arbitrarily long.
_encode_for_sizing: Final = msgspec.msgpack.Encoder(enc_hook=_get_serialized_field_names).encode


def estimate_size_bytes(value: object) -> int:
    """Estimates the size in bytes of the strings and numbers in a value. Other objects count as one byte."""
    if value.__class__ is str:
        return len(value)
    try:
        return len(_encode_for_sizing(value))
    except ValueError, OverflowError, TypeError:  # for example, a lone surrogate or a huge integer
        return len(repr(value))


def _estimate_key_bytes(key: object, _: object) -> int:
    return len(key) if type(key) is str else estimate_size_bytes(key)


class LruCache[K, V](OrderedDict[K, V]):
    """An LRU cache of at most ``size`` entries and ``max_bytes`` bytes. The newest entry is always kept.

    - Reading does not refresh an entry. Set it again or call ``move_to_end``.
    - Remove entries only with ``del`` or ``clear``.
    - ``weigh(key, value)`` estimates an entry's bytes, by default from the key. It must return the same size
      for every value of a key.
    """

    __slots__ = ("_bytes", "_max_bytes", "_size", "_weigh")

    def __init__(
        self, size: int, max_bytes: int = MAX_BYTES, weigh: Callable[[Any, Any], int] = _estimate_key_bytes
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


def _create_lock_per_process() -> defaultdict[int, Lock]:
    """Returns locks by process ID. A forked child would wait forever for a lock that another thread held at the fork."""
    return defaultdict(Lock)


class _MemoCache(LruCache[Any, Any]):
    """An LRU cache that computes missing values. Only misses take the lock, because a hit is a plain dict
    lookup.
    """

    __slots__ = ("_compute", "_locks")

    def __init__(
        self, compute: Callable[[Any], Any], size: int, max_bytes: int, weigh: Callable[[Any, Any], int]
    ) -> None:
        super().__init__(size, max_bytes, weigh)
        self._compute = compute
        self._locks = _create_lock_per_process()

    def __missing__(self, key: Any) -> Any:
        result = self._compute(key)
        weight = self._weigh(key, result)
        if weight * _MAX_ENTRY_SIZE_DIVISOR <= self._max_bytes:
            with self._locks[getpid()]:
                if key not in self:
                    self._add(key, result, weight)
        return result

    def clear(self) -> None:
        with self._locks[getpid()]:
            super().clear()


def memoize[F: Callable[..., Any]](
    size: int, max_bytes: int = MAX_BYTES, weigh: Callable[[Any], int] | None = None, *, keep: bool = False
) -> Callable[[F], F]:
    """A decorator that caches up to ``size`` results and ``max_bytes`` bytes. Only positional arguments are
    supported.

    By default, only the arguments count towards ``max_bytes``. If results can be large, pass ``weigh``, which
    returns a result's size. With ``keep``, the results outlive a cluster, so they must hold none of its data.
    """
    weight = (
        _estimate_key_bytes if weigh is None else lambda key, result: estimate_size_bytes(key) + weigh(result)
    )

    def decorate(function: F) -> F:
        code = getattr(function, "__code__", None)
        is_unary = code is not None and code.co_argcount - hasattr(function, "__self__") == 1
        results = _MemoCache(function if is_unary else lambda each: function(*each), size, max_bytes, weight)
        if not keep:
            _ALL_MEMO_CACHES[id(results)] = results
        return cast("F", results.__getitem__ if is_unary else lambda *arguments: results[arguments])

    return decorate


class LockedLazyDict[K, V](dict[K, V]):
    """An unbounded dict that computes missing values under a lock. Use it only for keys that users don't control."""

    def __init__(self, compute: Callable[[K], V]) -> None:
        super().__init__()
        self._compute = compute
        self._locks = _create_lock_per_process()

    def __missing__(self, key: K) -> V:
        with self._locks[getpid()]:
            if key not in self:
                self[key] = self._compute(key)
        return self[key]


class _RecentCallResults(list[tuple[Any, Any]]):
    """A list of (arguments, result) pairs, newest first. It is a subclass because a plain list can't be
    weakly referenced.
    """


def create_recent_results() -> list[tuple[Any, Any]]:
    """Returns an empty list for (arguments, result) pairs, which ``clear_memoized_caches`` clears."""
    known = _RecentCallResults()
    _ALL_MEMO_CACHES[id(known)] = known
    return known


def memoize_recent_calls[*Values, V](function: Callable[[*Values], V]) -> Callable[[*Values], V]:
    """Memoizes the last few calls of a pure function, comparing the arguments by equality.

    This suits functions of pod specs: many pods have equal specs, and comparing them is cheaper than
    recomputing the result.
    """
    known = create_recent_results()

    def wrapper(*values: *Values) -> V:
        result: V
        for held, result in known:
            if held == values:
                return result
        result = function(*values)
        known[:] = ((values, result), *known[: _MAX_RECENT_CALLS - 1])
        return result

    return wrapper


def clear_memoized_caches() -> None:
    """Clears the memoization caches without ``keep``. A cluster calls this on shutdown so that its data is freed."""
    for reference in _ALL_MEMO_CACHES.valuerefs():
        if (cache := reference()) is not None:
            cache.clear()
