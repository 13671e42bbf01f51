"""Runtime costs and static cost estimates for the library functions.

Each cost rule is a dict of keyword arguments for ``Overload``. A function without a rule costs 1.

The costs follow k8s.io/apiserver/pkg/cel/library/cost.go, and cel-go's `ext` package for its list and set
functions.
"""

import math
from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.cel.costs import CostEstimator
from kube.cel.patterns import regex_match_cost as matching_cost
from kube.cel.ranges import (
    COST_PER_CHARACTER,
    COST_PER_REGEX_CHARACTER,
    ONE,
    UNLIMITED,
    Estimate,
    EstimateRange,
    exact_range,
)
from kube.cel.standard import traversal_cost
from kube.cel.standard_costs import estimate_regex_match
from kube.cel.syntax.tree import Literal, Node
from kube.cel.types import Kind
from kube.cel.values import cel_size

Rule = Mapping[str, Any]
_LIST_CREATION_COST: Final = 10


def _build_cost_rule(cost: Callable[..., int] | int, estimate: Callable[..., Estimate]) -> Rule:
    return {"cost": cost, "estimate": estimate}


def _build_traversal_cost_rule(times: int, keeps_length: bool = False) -> Rule:
    """Returns the cost rule for a function that traverses its first argument ``times`` times."""

    def estimate(sizes: CostEstimator, text: Node, *_: Node) -> Estimate:
        length = sizes.estimate_size(text)
        return length.scaled(times * COST_PER_CHARACTER), length if keeps_length else None

    return _build_cost_rule(lambda text, *_: traversal_cost(times * cel_size(text)), estimate)


STRING_SCAN_COST: Final = _build_traversal_cost_rule(1)
DOUBLE_STRING_SCAN_COST: Final = _build_traversal_cost_rule(2)
SAME_LENGTH_TRANSFORM_COST: Final = _build_traversal_cost_rule(1, keeps_length=True)


def _estimate_quote(sizes: CostEstimator, text: Node) -> Estimate:
    length = sizes.estimate_size(text)
    return length.scaled(COST_PER_CHARACTER), EstimateRange(
        length.least + 2, (length.most * 2 + 2) & UNLIMITED
    )


QUOTE: Final = _build_cost_rule(lambda text, _: traversal_cost(len(text)), _estimate_quote)


def _estimate_replace(sizes: CostEstimator, text: Node, old: Node, new: Node, *_: Node) -> Estimate:
    length, found, put = sizes.estimate_size(text), sizes.estimate_size(old), sizes.estimate_size(new)
    fewest, kept_least = _count_replacements(length.least, found.most, found.most <= put.least)
    most, kept_most = _count_replacements(length.most, found.least, put.most <= found.least)
    return length.scaled(2 * COST_PER_CHARACTER), EstimateRange(fewest, most).times(put).plus(
        EstimateRange(kept_least, kept_most)
    )


def _count_replacements(length: int, found: int, keeps: bool) -> tuple[int, int]:
    """Estimates (replacements made, characters left unchanged) for CEL's `text.replace(old, new)`.

    ``length`` is the length of `text`, and ``found`` is the length of `old`.
    """
    if found == 0:
        return min(length + 1, UNLIMITED), length
    return (0, length) if keeps else (math.ceil(length / found), 0)


REPLACE: Final = _build_cost_rule(lambda text, *_: traversal_cost(2 * cel_size(text)), _estimate_replace)


def _estimate_split(sizes: CostEstimator, text: Node, _: Node, limit: Node | None = None) -> Estimate:
    length = sizes.estimate_size(text)
    most = length.most
    if isinstance(limit, Literal) and isinstance(limit.value, int):
        most = limit.value & UNLIMITED
    return length.scaled(2 * COST_PER_CHARACTER), EstimateRange(0, most)


SPLIT: Final = _build_cost_rule(lambda text, *_: traversal_cost(2 * cel_size(text)), _estimate_split)


def _estimate_join(sizes: CostEstimator, texts: Node, separator: Node | None = None) -> Estimate:
    count = sizes.estimate_size(texts)
    length = count.times(sizes.element_size(texts))
    if separator:
        gaps = EstimateRange(max(count.least - 1, 0), max(count.most - 1, 0))
        length = length.plus(sizes.estimate_size(separator).times(gaps))
    return length.scaled(COST_PER_CHARACTER), length


JOIN: Final = _build_cost_rule(lambda *values: traversal_cost(2 * cel_size(values[-1])), _estimate_join)


def _estimate_regex_search(sizes: CostEstimator, text: Node, pattern: Node, *_: Node) -> Estimate:
    return estimate_regex_match(sizes, text, pattern)[0], EstimateRange(0, sizes.estimate_size(text).most)


REGEX_SEARCH_COST: Final = _build_cost_rule(
    lambda text, pattern, *_: matching_cost(text, pattern), _estimate_regex_search
)


def _value_traversal_cost(value: Any, known: dict[int, tuple[int, object]]) -> int:
    """Returns the cost of traversing a whole value. Strings shorter than ten bytes cost nothing."""
    if isinstance(value, str):
        return len(value if value.isascii() else value.encode()) // 10
    if isinstance(value, bytes):
        return len(value) // 10
    if not isinstance(value, (Mapping, list)):
        return 1
    if (
        id(value) not in known
    ):  # a small expression can build a list that contains another one a billion times
        parts = [*value, *value.values()] if isinstance(value, Mapping) else value
        known[id(value)] = sum(_value_traversal_cost(each, known) for each in parts), value
    return known[id(value)][0]


def _estimate_value_traversal(sizes: CostEstimator, value: Node, *_: Node) -> Estimate:
    if not value.type.parameters:
        return sizes.estimate_size(value).scaled(COST_PER_CHARACTER), None
    each = ONE
    if value.type.parameters[0].kind in (Kind.STRING, Kind.BYTES):
        each = each.plus(sizes.element_size(value).scaled(COST_PER_CHARACTER))
    return sizes.estimate_size(value).times(each), None


VALUE_TRAVERSAL_COST: Final = _build_cost_rule(
    lambda value, *_: _value_traversal_cost(value, {}), _estimate_value_traversal
)


def build_set_operation_cost_rule(passes: int) -> Rule:
    """Returns the cost rule for a function that compares every element of one list with every element of another."""

    def estimate_cost(sizes: CostEstimator, left: Node, right: Node) -> Estimate:
        return sizes.estimate_size(left).times(sizes.estimate_size(right)).scaled(passes).plus(ONE), None

    return _build_cost_rule(lambda left, right, _: 1 + len(left) * len(right) * passes, estimate_cost)


def _estimate_list_creation(size: EstimateRange, factor: float = 1) -> Estimate:
    return size.scaled(factor).plus(ONE).plus(exact_range(_LIST_CREATION_COST)), size


def _int_literal_or_default(node: Node, default: int) -> int:
    if isinstance(node, Literal) and type(node.value) is int:
        return max(node.value, 0)
    return default


def _estimate_slice(sizes: CostEstimator, elements: Node, start: Node, end: Node) -> Estimate:
    length = _int_literal_or_default(end, sizes.estimate_size(elements).most) - _int_literal_or_default(
        start, 0
    )
    return _estimate_list_creation(exact_range(length & UNLIMITED))


def _build_list_creation_cost_rule(estimate: Callable[..., Estimate]) -> Rule:
    return _build_cost_rule(lambda *values: len(values[-1]) + 1 + _LIST_CREATION_COST, estimate)


SLICE: Final = _build_list_creation_cost_rule(_estimate_slice)
REVERSE: Final = _build_list_creation_cost_rule(
    lambda sizes, elements: _estimate_list_creation(sizes.estimate_size(elements))
)
LIST_RANGE_COST: Final = _build_list_creation_cost_rule(
    lambda _, count: _estimate_list_creation(exact_range(_int_literal_or_default(count, UNLIMITED)))
)


def _flatten_cost(elements: Any, *depth: Any) -> int:
    return len(elements) * (depth[0] if len(depth) == 2 else 1) + 1 + _LIST_CREATION_COST


def _estimate_flatten(sizes: CostEstimator, elements: Node, depth: Node | None = None) -> Estimate:
    return _estimate_list_creation(
        sizes.estimate_size(elements), _int_literal_or_default(depth, UNLIMITED) if depth else 1
    )


FLATTEN: Final = _build_cost_rule(_flatten_cost, _estimate_flatten)


def _build_quadratic_cost_rule(argument: int, texts: bool = False) -> Rule:
    """Returns the cost rule for a function that compares all pairs of elements in a list."""

    def compute_actual_cost(*values: Any) -> int:
        keys = values[argument]
        factor = 2 + COST_PER_CHARACTER if keys and isinstance(keys[0], (str, bytes)) else 2
        return int(len(keys) ** 2 * factor) + 1 + _LIST_CREATION_COST

    def estimate_comparison_cost(sizes: CostEstimator, *arguments: Node) -> Estimate:
        length = sizes.estimate_size(arguments[argument])
        return _estimate_list_creation(length.times(length), 2 + COST_PER_CHARACTER if texts else 2)

    return _build_cost_rule(compute_actual_cost, estimate_comparison_cost)


DISTINCT: Final = _build_quadratic_cost_rule(0)


def build_sort_cost_rule(kind: Kind, by_keys: bool = False) -> Rule:
    return _build_quadratic_cost_rule(1 if by_keys else 0, texts=kind in (Kind.STRING, Kind.BYTES))


def _build_ip_address_cost_rule(passes: int, base: int) -> Rule:
    """Returns the CEL cost rule for `containsIP` or `containsCIDR`. ``passes`` is the number of times that
    the CEL function scans an address. Parsing a string argument adds to the cost.
    """

    def compute_cost(cidr: Any, other: Any, _: Any) -> int:
        octets = -(-cidr.prefix.bits // 8)
        reads = traversal_cost(2 * octets) + (traversal_cost(octets) if passes == 3 else 0)
        return reads + base + (traversal_cost(len(other)) if type(other) is str else 0)

    def estimate(sizes: CostEstimator, _: Node, other: Node) -> Estimate:
        octets = EstimateRange(4, 16)
        total = octets.plus(octets).scaled(COST_PER_CHARACTER)
        if passes == 3:
            total = total.plus(octets.scaled(COST_PER_CHARACTER))
        if other.type.kind is Kind.STRING:
            total = total.plus(sizes.estimate_size(other).scaled(COST_PER_CHARACTER))
        return total.plus(exact_range(base)), None

    return _build_cost_rule(compute_cost, estimate)


CONTAINS_IP: Final = _build_ip_address_cost_rule(2, 0)
CONTAINS_CIDR: Final = _build_ip_address_cost_rule(3, 1)

_MAX_FORMAT_PATTERN_LENGTH: Final = 128


def _estimate_format_validation(sizes: CostEstimator, _: Node, text: Node) -> Estimate:
    return sizes.estimate_size(text).scaled(COST_PER_CHARACTER).scaled(
        _MAX_FORMAT_PATTERN_LENGTH * COST_PER_REGEX_CHARACTER
    ), None


FORMAT_VALIDATION_COST: Final = _build_cost_rule(
    lambda subject, text, _: traversal_cost(len(text) + 1) * -(-subject.pattern_length // 4),
    _estimate_format_validation,
)


def _estimate_selector_parse_cost(length: EstimateRange) -> EstimateRange:
    """Estimates the cost of parsing a selector. The worst case is one selector requirement for every two
    characters, each of which allocates a list and an object.
    """
    requirements = length.scaled(0.5).scaled(50)
    return exact_range(_LIST_CREATION_COST).plus(length.scaled(COST_PER_CHARACTER)).plus(requirements)


SELECTOR: Final = _build_cost_rule(
    lambda _, selector, __: _estimate_selector_parse_cost(exact_range(len(selector))).most,
    lambda sizes, _, selector: (_estimate_selector_parse_cost(sizes.estimate_size(selector)), None),
)
AUTHORIZATION: Final = _build_cost_rule(350_000, lambda *_: (exact_range(350_000), None))
"""The cost of an authorization check. It is so high that an expression can make at most two checks."""
