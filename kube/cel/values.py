"""CEL values and their comparison.

Most CEL values are plain JSON values, and this module defines classes for the rest. A list or map can also be
a `Sequence` or `Mapping` that converts its elements on access, according to a schema.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.cel import types
from kube.cel.errors import NoSuchOverloadError
from kube.cel.types import Kind, Type


class Uint(int):
    """An unsigned 64-bit integer."""

    __slots__ = ()


class DurationValue(int):
    """A duration in nanoseconds."""

    __slots__ = ()


class Timestamp:
    """Nanoseconds since 1970, and the offset from UTC in seconds with which the time was written."""

    __slots__ = ("nanoseconds", "offset")
    cel_type: Final = types.TIMESTAMP

    def __init__(self, nanoseconds: int, offset: int = 0) -> None:
        self.nanoseconds = nanoseconds
        self.offset = offset

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Timestamp) and self.nanoseconds == other.nanoseconds

    def __lt__(self, other: Timestamp) -> bool:
        return self.nanoseconds < other.nanoseconds

    def __hash__(self) -> int:
        return hash(self.nanoseconds)


class MapWithDefaultValue(dict[str, Any]):
    """A map that returns ``default`` for missing keys, although ``in`` still reports them as absent."""

    __slots__ = ("default",)

    def __init__(self, entries: Mapping[str, Any], default: Any) -> None:
        super().__init__(entries)
        self.default = default


class Optional:
    """A CEL optional value. `NONE` is the empty optional."""

    __slots__ = ("value",)
    cel_type: Final = Type(Kind.OPAQUE, "optional_type")

    def __init__(self, value: Any) -> None:
        self.value = value

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Optional) or self is NONE or other is NONE:
            return self is other
        return equal(self.value, other.value)

    __hash__ = None  # type: ignore[assignment]


NONE: Final = Optional(None)

_TYPES: Final[dict[type, Type]] = {
    bool: types.BOOL,
    bytes: types.BYTES,
    dict: Type(Kind.MAP, "map"),
    DurationValue: types.DURATION,
    float: types.DOUBLE,
    int: types.INT,
    list: Type(Kind.LIST, "list"),
    type(None): types.NULL,
    str: types.STRING,
    Type: types.TYPE,
    Uint: types.UINT,
}
_NUMBERS: Final = frozenset((int, float, Uint))
_MAP: Final = _TYPES[dict]
_LIST: Final = _TYPES[list]


def type_of(value: Any) -> Type:
    """Returns the runtime type of a value, without element, key or value types."""
    found = _TYPES.get(type(value))
    if found is not None:
        return found
    declared: Type | None = getattr(value, "cel_type", None)
    if declared is not None:
        return declared
    return _MAP if isinstance(value, Mapping) else _LIST


class ComparedPairsTracker:
    """Tracks the pairs of lists and maps that an equality check has visited, and counts their elements.

    Each pair is compared only once. Otherwise, a nested list that contains the same sublist many times could
    take exponential time.
    """

    __slots__ = ("elements", "pairs")

    def __init__(self) -> None:
        self.elements = 0
        self.pairs: dict[tuple[int, int], tuple[Any, Any]] = {}

    def check_and_mark_pair_visited(self, left: Any, right: Any) -> bool:
        """Records the pair and returns whether it was already visited. Both values are kept alive so that
        their ids are not reused.
        """
        key = id(left), id(right)
        if key in self.pairs:
            return True
        self.pairs[key] = left, right
        self.elements += len(left)
        return False


def equal(left: Any, right: Any, seen: ComparedPairsTracker | None = None) -> bool:
    """Implements CEL's `==`. Numbers of different types compare by value, and any other type mismatch is false."""
    kind = type(left)
    if left is right:
        return kind is not float or left == left  # noqa: PLR0124 - NaN differs from itself
    if kind is type(right):
        if kind is not dict and kind is not list:
            return bool(left == right)
        if len(left) != len(right):
            return False
        seen = seen or ComparedPairsTracker()
        if seen.check_and_mark_pair_visited(left, right):
            return True
        if kind is list:
            return all(equal(one, other, seen) for one, other in zip(left, right, strict=True))
        return all(key in right and equal(value, right[key], seen) for key, value in left.items())
    if kind in _NUMBERS and type(right) in _NUMBERS:
        return bool(left == right)
    if isinstance(left, Mapping) and isinstance(right, Mapping):
        return equal(dict(left), dict(right), seen)
    if _is_list_like(left) and _is_list_like(right):
        # Lists with x-kubernetes-list-type `set` or `map` have their own `==`, which ignores order.
        return equal(left, list(right), seen) if kind is list else bool(left == right)
    return False


def _is_list_like(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, (str, bytes))


def is_less_than(left: Any, right: Any) -> bool:
    """Implements CEL's `<` for numbers, strings, bytes, booleans, timestamps and durations."""
    kind = type(left)
    if (kind is type(right) and kind in _ORDERED_TYPES) or (kind in _NUMBERS and type(right) in _NUMBERS):
        return bool(left < right)
    raise NoSuchOverloadError


_ORDERED_TYPES: Final = frozenset((bool, bytes, DurationValue, float, int, str, Timestamp, Uint))


def cel_size(value: Any) -> int:
    """Returns a value's size for cost calculation: the length of a string, bytes, list or map, and otherwise 1."""
    kind = type(value)
    if kind in _TYPES_WITH_LENGTH:
        return len(value)
    if kind in _TYPES:
        return 1
    if kind is Optional:
        return 1 if value is NONE else cel_size(value.value)
    return len(value) if isinstance(value, (Mapping, Sequence)) else 1


_TYPES_WITH_LENGTH: Final = frozenset((str, list, dict, bytes))
