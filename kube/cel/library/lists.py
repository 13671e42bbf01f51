"""List functions, such as `[1, 2].sum()`, `[3, 1].sort()` and `sets.contains(a, b)`.

The behavior follows k8s.io/apiserver/pkg/cel/library/lists.go, and cel-go's `ext/lists.go` (version 3) and
`ext/sets.go`.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise
from typing import Any, Final

from kube.cel import arithmetic, times
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.growth import count_nested_elements, enforce_work_limit
from kube.cel.library import costs
from kube.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    UINT,
    list_of,
    type_parameter,
)
from kube.cel.values import DurationValue, Uint, equal, is_less_than, type_of

_COMPARABLE: Final = frozendict(
    {
        "int": INT,
        "uint": UINT,
        "double": DOUBLE,
        "bool": BOOL,
        "duration": DURATION,
        "timestamp": TIMESTAMP,
        "string": STRING,
        "bytes": BYTES,
    }
)
_ZERO_AND_ADD_BY_TYPE: Final[dict[str, tuple[Any, Callable[[Any, Any], Any]]]] = {
    "int": (0, arithmetic.add),
    "uint": (Uint(0), lambda left, right: arithmetic.check_uint64(int(left) + int(right))),
    "double": (0.0, lambda left, right: left + right),
    "duration": (DurationValue(0), lambda left, right: times.checked_duration(left + right)),
}
"""Maps each summable type to its zero value and its addition function."""


def _is_sorted(elements: Sequence[Any]) -> bool:
    return not any(is_less_than(after, before) for before, after in pairwise(elements))


def _build_sum_function(kind: str) -> Callable[[Iterable[Any]], Any]:
    zero, add = _ZERO_AND_ADD_BY_TYPE[kind]

    def sum_elements(elements: Iterable[Any]) -> Any:
        result = zero
        for element in elements:
            result = add(result, element)
        return result

    return sum_elements


def _build_min_max_function(name: str, better: Callable[[Any, Any], bool]) -> Callable[[Sequence[Any]], Any]:
    def find_extreme(elements: Sequence[Any]) -> Any:
        if not elements:
            raise EvaluationError(f"{name} called on empty list")
        best = elements[0]
        for element in elements[1:]:
            if better(element, best):
                best = element
        return best

    return find_extreme


_MIN: Final = _build_min_max_function("min", is_less_than)
_MAX: Final = _build_min_max_function("max", lambda element, best: is_less_than(best, element))


def _all_strings_or_all_ints(*lists: Sequence[Any]) -> bool:
    """Returns whether the elements are all strings or all ints, in which case Python's fast comparison
    matches CEL's.
    """
    return {type(element) for elements in lists for element in elements} in ({str}, {int})


def _index_of(elements: Sequence[Any], wanted: Any) -> int:
    if _all_strings_or_all_ints(elements, (wanted,)):
        return elements.index(wanted) if wanted in elements else -1
    return next((index for index, element in enumerate(elements) if equal(element, wanted)), -1)


def _last_index_of(elements: Sequence[Any], wanted: Any) -> int:
    found = _index_of([*reversed(elements)], wanted)
    return len(elements) - 1 - found if found >= 0 else -1


def _slice(elements: Sequence[Any], start: int, end: int) -> list[Any]:
    wrong = ""
    if start < 0 or end < 0:
        wrong = "negative indexes not supported"
    elif start > end:
        wrong = "start index must be less than or equal to end index"
    elif end > len(elements):
        wrong = f"list is length {len(elements)}"
    if wrong:
        raise EvaluationError(f"cannot slice({start}, {end}), {wrong}")
    return [*elements[start:end]]


def _flatten(elements: Sequence[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise EvaluationError("level must be non-negative")
    enforce_work_limit(10 * count_nested_elements(elements))
    return _flatten_recursively(elements, depth)


def _flatten_recursively(elements: Iterable[Any], depth: int) -> list[Any]:
    flat = []
    for element in elements:
        if depth and isinstance(element, Sequence) and not isinstance(element, (str, bytes)):
            flat += _flatten_recursively(element, depth - 1)
        else:
            flat.append(element)
    return flat


def _sort(elements: Sequence[Any]) -> list[Any]:
    return _sort_by(elements, elements)


def _sort_by(elements: Sequence[Any], keys: Sequence[Any]) -> list[Any]:
    if len({type_of(key) for key in keys}) > 1:
        raise EvaluationError("list elements must have the same type")
    try:
        order = sorted(range(len(elements)), key=lambda index: keys[index])
    except TypeError:
        raise EvaluationError("list elements must be comparable") from None
    return [elements[index] for index in order]


def _distinct(elements: Sequence[Any]) -> list[Any]:
    if _all_strings_or_all_ints(elements):
        return list(dict.fromkeys(elements))
    enforce_work_limit(10 * len(elements) ** 2)
    found: list[Any] = []
    for element in elements:
        if _index_of(found, element) < 0:
            found.append(element)
    return found


def _contains_all(elements: Sequence[Any], wanted: Sequence[Any]) -> bool:
    if _all_strings_or_all_ints(elements, wanted):
        return set(wanted) <= set(elements)
    enforce_work_limit(10 * len(elements) * len(wanted))
    return all(_index_of(elements, element) >= 0 for element in wanted)


def _equivalent(left: Sequence[Any], right: Sequence[Any]) -> bool:
    return _contains_all(left, right) and _contains_all(right, left)


def _intersects(left: Sequence[Any], right: Sequence[Any]) -> bool:
    if _all_strings_or_all_ints(left, right):
        return not set(left).isdisjoint(right)
    enforce_work_limit(10 * len(left) * len(right))
    return any(_index_of(right, element) >= 0 for element in left)


def _build_range(count: int) -> list[int]:
    enforce_work_limit(10 * count)
    return [*range(count)]


_A: Final = type_parameter("A")
_T: Final = type_parameter("T")
_LIST: Final = list_of(_T)
_TWO_LISTS: Final = (_LIST, _LIST)


def _build_per_element_type_overloads() -> list[Overload]:
    """Returns the overloads of the functions that are declared once per element type."""
    overloads = []
    for name, kind in _COMPARABLE.items():
        elements = list_of(kind)
        overloads += [
            Overload(
                "isSorted",
                f"list_{name}_is_sorted_bool",
                (elements,),
                BOOL,
                _is_sorted,
                member=True,
                **costs.VALUE_TRAVERSAL_COST,
            ),
            Overload(
                "min",
                f"list_{name}_min_{name}",
                (elements,),
                kind,
                _MIN,
                member=True,
                **costs.VALUE_TRAVERSAL_COST,
            ),
            Overload(
                "max",
                f"list_{name}_max_{name}",
                (elements,),
                kind,
                _MAX,
                member=True,
                **costs.VALUE_TRAVERSAL_COST,
            ),
            Overload(
                "sort",
                f"list_{kind.name}_sort",
                (elements,),
                elements,
                _sort,
                member=True,
                **costs.build_sort_cost_rule(kind.kind),
            ),
            Overload(
                "@sortByAssociatedKeys",
                f"list_{kind.name}_sortByAssociatedKeys",
                (_LIST, elements),
                _LIST,
                _sort_by,
                member=True,
                **costs.build_sort_cost_rule(kind.kind, by_keys=True),
            ),
        ]
        if name in _ZERO_AND_ADD_BY_TYPE:
            overloads.append(
                Overload(
                    "sum",
                    f"list_{name}_sum_{name}",
                    (elements,),
                    kind,
                    _build_sum_function(name),
                    member=True,
                    **costs.VALUE_TRAVERSAL_COST,
                )
            )
    return overloads


FUNCTIONS: Final = (
    *_build_per_element_type_overloads(),
    Overload(
        "indexOf",
        "list_a_index_of_int",
        (list_of(_A), _A),
        INT,
        _index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload(
        "lastIndexOf",
        "list_a_last_index_of_int",
        (list_of(_A), _A),
        INT,
        _last_index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload("slice", "list_slice", (_LIST, INT, INT), _LIST, _slice, member=True, **costs.SLICE),
    Overload("flatten", "list_flatten", (list_of(_LIST),), _LIST, _flatten, member=True, **costs.FLATTEN),
    Overload(
        "flatten",
        "list_flatten_int",
        (list_of(DYN), INT),
        list_of(DYN),
        _flatten,
        member=True,
        **costs.FLATTEN,
    ),
    Overload(
        "reverse",
        "list_reverse",
        (_LIST,),
        _LIST,
        lambda elements: [*reversed(elements)],
        member=True,
        **costs.REVERSE,
    ),
    Overload("distinct", "list_distinct", (_LIST,), _LIST, _distinct, member=True, **costs.DISTINCT),
    Overload("lists.range", "lists_range", (INT,), list_of(INT), _build_range, **costs.LIST_RANGE_COST),
    Overload(
        "sets.contains",
        "list_sets_contains_list",
        _TWO_LISTS,
        BOOL,
        _contains_all,
        **costs.build_set_operation_cost_rule(1),
    ),
    Overload(
        "sets.equivalent",
        "list_sets_equivalent_list",
        _TWO_LISTS,
        BOOL,
        _equivalent,
        **costs.build_set_operation_cost_rule(2),
    ),
    Overload(
        "sets.intersects",
        "list_sets_intersects_list",
        _TWO_LISTS,
        BOOL,
        _intersects,
        **costs.build_set_operation_cost_rule(1),
    ),
)
