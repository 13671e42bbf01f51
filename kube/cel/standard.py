"""The functions and operators of CEL's standard library.

Some operators are implemented directly in `planner`, `calls` and `access`, either to short-circuit or for
speed. Their overloads here only declare the types.
"""

import operator
from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.cel import arithmetic, conversions, times
from kube.cel.errors import NoSuchOverloadError
from kube.cel.functions import Overload
from kube.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    INT,
    NULL,
    STRING,
    TIMESTAMP,
    TYPE,
    UINT,
    Type,
    list_of,
    map_of,
    type_parameter,
)
from kube.cel.values import Timestamp, cel_size, equal

_A: Final = type_parameter("A")
_B: Final = type_parameter("B")
_LIST: Final = list_of(_A)
_MAP: Final = map_of(_A, _B)


def traversal_cost(length: int) -> int:
    """Returns the cost of traversing a string of this length: 0.1 per character, rounded up."""
    return -(-length // 10)


def _first_argument_traversal_cost(subject: Any, *_: Any) -> int:
    return traversal_cost(cel_size(subject))


def _comparison_cost(left: Any, right: Any, _: Any) -> int:
    return traversal_cost(min(cel_size(left), cel_size(right)))


def _concatenation_cost(left: Any, right: Any, _: Any) -> int:
    return traversal_cost(cel_size(left) + cel_size(right))


def _substring_search_cost(subject: str, wanted: str, _: Any) -> int:
    return traversal_cost(len(subject)) * traversal_cost(len(wanted))


def placeholder_implementation(*_: Any) -> Any:
    """A placeholder for functions and operators that the CEL interpreter implements directly, such as `&&`."""
    raise NoSuchOverloadError


def _build_comparison_overloads() -> list[Overload]:
    """Returns the overloads of the four ordering operators for all comparable pairs of types."""
    names = {BOOL: "bool", INT: "int64", UINT: "uint64", DOUBLE: "double"}
    others = {STRING: "string", BYTES: "bytes", TIMESTAMP: "timestamp", DURATION: "duration"}
    numbers = (INT, UINT, DOUBLE)
    pairs = [(kind, kind, name) for kind, name in (names | others).items()]
    pairs += [
        (left, right, f"{names[left]}_{names[right]}")
        for left in numbers
        for right in numbers
        if left != right
    ]
    operators = (
        ("_<_", "less", operator.lt),
        ("_<=_", "less_equals", operator.le),
        ("_>_", "greater", operator.gt),
        ("_>=_", "greater_equals", operator.ge),
    )
    return [
        Overload(
            sign,
            f"{verb}_{name}",
            (left, right),
            BOOL,
            compare,
            cost=_comparison_cost if left in (STRING, BYTES) else 1,
        )
        for sign, verb, compare in operators
        for left, right, name in pairs
    ]


def _add_timestamp_and_duration(left: Any, right: Any) -> Timestamp:
    moment, span = (left, right) if isinstance(left, Timestamp) else (right, left)
    return times.make_range_checked_timestamp(moment.nanoseconds + span, moment.offset)


def _build_arithmetic_overloads() -> list[Overload]:
    double = (
        ("_+_", "add", operator.add),
        ("_-_", "subtract", operator.sub),
        ("_*_", "multiply", operator.mul),
        ("_/_", "divide", arithmetic.divide_double),
    )
    signed = (
        ("_+_", "add", arithmetic.add, operator.add),
        ("_-_", "subtract", arithmetic.subtract_int, operator.sub),
        ("_*_", "multiply", arithmetic.multiply, operator.mul),
        ("_/_", "divide", arithmetic.divide, arithmetic.divide_unsigned),
        ("_%_", "modulo", arithmetic.modulo, arithmetic.modulo_unsigned),
    )
    overloads = [
        Overload(sign, f"{verb}_double", (DOUBLE, DOUBLE), DOUBLE, call) for sign, verb, call in double
    ]
    for sign, verb, call, unsigned in signed:
        overloads.append(Overload(sign, f"{verb}_int64", (INT, INT), INT, call))
        overloads.append(
            Overload(sign, f"{verb}_uint64", (UINT, UINT), UINT, arithmetic.wrap_unsigned_operation(unsigned))
        )
    return overloads


def _time_getter_overloads() -> list[Overload]:
    """Returns the overloads of the timestamp getters (with and without a time zone) and the duration getters."""
    parts: list[tuple[str, str, Callable[..., int]]] = [
        ("getFullYear", "year", times.build_timestamp_getter(lambda day: day.year)),
        ("getMonth", "month", times.build_timestamp_getter(lambda day: day.month - 1)),
        (
            "getDayOfYear",
            "day_of_year",
            times.build_timestamp_getter(lambda day: day.timetuple().tm_yday - 1),
        ),
        ("getDayOfMonth", "day_of_month", times.build_timestamp_getter(lambda day: day.day - 1)),
        ("getDate", "day_of_month_1_based", times.build_timestamp_getter(lambda day: day.day)),
        ("getDayOfWeek", "day_of_week", times.build_timestamp_getter(lambda day: day.isoweekday() % 7)),
        ("getHours", "hours", times.build_timestamp_getter(lambda day: day.hour)),
        ("getMinutes", "minutes", times.build_timestamp_getter(lambda day: day.minute)),
        ("getSeconds", "seconds", times.build_timestamp_getter(lambda day: day.second)),
        ("getMilliseconds", "milliseconds", times.get_milliseconds),
    ]
    units = {"hours": 3600 * 10**9, "minutes": 60 * 10**9, "seconds": 10**9, "milliseconds": 10**6}
    overloads = []
    for name, part, get in parts:
        zoned = "timestamp_to_seconds_tz" if part == "seconds" else f"timestamp_to_{part}_with_tz"
        overloads.append(Overload(name, f"timestamp_to_{part}", (TIMESTAMP,), INT, get, member=True))
        overloads.append(Overload(name, zoned, (TIMESTAMP, STRING), INT, get, member=True))
        if part in units:
            count = times.build_duration_getter(units[part])
            overloads.append(Overload(name, f"duration_to_{part}", (DURATION,), INT, count, member=True))
    return overloads


def _size_overloads() -> list[Overload]:
    overloads = []
    for kind, name in ((BYTES, "bytes"), (_LIST, "list"), (_MAP, "map"), (STRING, "string")):
        overloads.append(Overload("size", f"size_{name}", (kind,), INT, len))
        overloads.append(Overload("size", f"{name}_size", (kind,), INT, len, member=True))
    return overloads


def _in_list(value: Any, elements: list[Any]) -> bool:
    return any(equal(value, element) for element in elements)


def _in_map(key: Any, entries: Mapping[Any, Any]) -> bool:
    return map_contains_key(entries, key)


def map_contains_key(entries: Mapping[Any, Any], key: Any) -> bool:
    """Returns whether the map has the key. Unlike Python, CEL does not treat `True` and 1 as the same key."""
    try:
        return key in entries and (key not in (0, 1) or any(equal(key, found) for found in entries))
    except TypeError:  # Lists and maps cannot be keys.
        return False


_ARITHMETIC: Final = sorted(
    (
        *_build_arithmetic_overloads(),
        Overload("_+_", "add_bytes", (BYTES, BYTES), BYTES, operator.add, cost=_concatenation_cost),
        Overload("_+_", "add_string", (STRING, STRING), STRING, operator.add, cost=_concatenation_cost),
        Overload("_+_", "add_list", (_LIST, _LIST), _LIST, operator.add),
        Overload(
            "_+_",
            "add_duration_duration",
            (DURATION, DURATION),
            DURATION,
            lambda a, b: times.checked_duration(a + b),
        ),
        Overload(
            "_+_", "add_duration_timestamp", (DURATION, TIMESTAMP), TIMESTAMP, _add_timestamp_and_duration
        ),
        Overload(
            "_+_", "add_timestamp_duration", (TIMESTAMP, DURATION), TIMESTAMP, _add_timestamp_and_duration
        ),
        Overload(
            "_-_",
            "subtract_duration_duration",
            (DURATION, DURATION),
            DURATION,
            lambda a, b: times.checked_duration(a - b),
        ),
        Overload(
            "_-_",
            "subtract_timestamp_duration",
            (TIMESTAMP, DURATION),
            TIMESTAMP,
            lambda moment, span: times.make_range_checked_timestamp(moment.nanoseconds - span, moment.offset),
        ),
        Overload(
            "_-_",
            "subtract_timestamp_timestamp",
            (TIMESTAMP, TIMESTAMP),
            DURATION,
            lambda left, right: times.checked_duration(left.nanoseconds - right.nanoseconds),
        ),
        Overload("-_", "negate_double", (DOUBLE,), DOUBLE, operator.neg),
        Overload("-_", "negate_int64", (INT,), INT, lambda value: arithmetic.check_int64(-value)),
    ),
    key=lambda row: row.id,
)
"""The overloads of the arithmetic operators, in cel-go's order. The order matters, because an operand of
unknown type gets its type from the first overload that matches.
"""

FUNCTIONS: Final = (
    Overload("_?_:_", "conditional", (BOOL, _A, _A), _A, placeholder_implementation),
    Overload("_&&_", "logical_and", (BOOL, BOOL), BOOL, placeholder_implementation),
    Overload("_||_", "logical_or", (BOOL, BOOL), BOOL, placeholder_implementation),
    Overload("!_", "logical_not", (BOOL,), BOOL, operator.not_),
    Overload("@not_strictly_false", "not_strictly_false", (BOOL,), BOOL, placeholder_implementation),
    Overload("_==_", "equals", (_A, _A), BOOL, placeholder_implementation),
    Overload("_!=_", "not_equals", (_A, _A), BOOL, placeholder_implementation),
    *_build_comparison_overloads(),
    *_ARITHMETIC,
    Overload("_[_]", "index_list", (_LIST, INT), _A, placeholder_implementation),
    Overload("_[_]", "index_map", (_MAP, _A), _B, placeholder_implementation),
    Overload("@in", "in_list", (_A, _LIST), BOOL, _in_list, cost=lambda _, elements, __: len(elements)),
    Overload("@in", "in_map", (_A, _MAP), BOOL, _in_map),
    *_size_overloads(),
    Overload(
        "contains",
        "contains_string",
        (STRING, STRING),
        BOOL,
        operator.contains,
        member=True,
        cost=_substring_search_cost,
    ),
    Overload(
        "endsWith",
        "ends_with_string",
        (STRING, STRING),
        BOOL,
        str.endswith,
        member=True,
        cost=_first_argument_traversal_cost,
    ),
    Overload(
        "startsWith",
        "starts_with_string",
        (STRING, STRING),
        BOOL,
        str.startswith,
        member=True,
        cost=_first_argument_traversal_cost,
    ),
    Overload("matches", "matches", (STRING, STRING), BOOL, placeholder_implementation),
    Overload("matches", "matches_string", (STRING, STRING), BOOL, placeholder_implementation, member=True),
    *_time_getter_overloads(),
    *conversions.FUNCTIONS,
)

TYPES: Final[dict[str, Type]] = {
    kind.name: kind
    for kind in (BOOL, BYTES, DOUBLE, DURATION, INT, NULL, STRING, TIMESTAMP, TYPE, UINT, _LIST, _MAP)
}
