"""Estimated costs of the standard library's functions.

The estimates follow cel-go's checker/cost.go.
"""

from collections.abc import Callable
from typing import Final, Protocol

from kube.cel.ranges import (
    COST_PER_CHARACTER,
    COST_PER_REGEX_CHARACTER,
    ONE,
    UNLIMITED,
    Estimate,
    EstimateRange,
)
from kube.cel.syntax.tree import Node
from kube.cel.types import Kind


class SizeEstimator(Protocol):
    def estimate_size(self, node: Node) -> EstimateRange:
        """Returns the minimum and maximum size of the string, list or map that the expression evaluates to."""


def _estimate_string_to_bytes_cost(sizes: SizeEstimator, text: Node) -> Estimate:
    size = sizes.estimate_size(text)
    return size.scaled(COST_PER_CHARACTER), EstimateRange(size.least, (size.most * 4) & UNLIMITED)


def _estimate_bytes_to_string_cost(sizes: SizeEstimator, octets: Node) -> Estimate:
    size = sizes.estimate_size(octets)
    return size.scaled(COST_PER_CHARACTER), EstimateRange(size.least // 4, size.most)


def _estimate_starts_or_ends_with_cost(sizes: SizeEstimator, _: Node, affix: Node) -> Estimate:
    return sizes.estimate_size(affix).scaled(COST_PER_CHARACTER), None


def _estimate_in_list(sizes: SizeEstimator, _: Node, elements: Node) -> Estimate:
    return sizes.estimate_size(elements), None


def estimate_regex_match(sizes: SizeEstimator, text: Node, pattern: Node) -> Estimate:
    cost = sizes.estimate_size(text).plus(ONE).scaled(COST_PER_CHARACTER)
    return cost.times(sizes.estimate_size(pattern).scaled(COST_PER_REGEX_CHARACTER)), None


def _estimate_contains(sizes: SizeEstimator, text: Node, wanted: Node) -> Estimate:
    return sizes.estimate_size(text).scaled(COST_PER_CHARACTER).times(
        sizes.estimate_size(wanted).scaled(COST_PER_CHARACTER)
    ), None


def _estimate_concatenation(sizes: SizeEstimator, left: Node, right: Node) -> Estimate:
    size = sizes.estimate_size(left).plus(sizes.estimate_size(right))
    return size.scaled(COST_PER_CHARACTER), size


def _estimate_list_concatenation(sizes: SizeEstimator, left: Node, right: Node) -> Estimate:
    return ONE, sizes.estimate_size(left).plus(sizes.estimate_size(right))


def _estimate_comparison(sizes: SizeEstimator, left: Node, right: Node) -> Estimate:
    most = min(sizes.estimate_size(left).most, sizes.estimate_size(right).most)
    return EstimateRange(min(most, 1), most).scaled(COST_PER_CHARACTER), None


def _estimate_equality(sizes: SizeEstimator, left: Node, right: Node) -> Estimate:
    """Estimates the cost of `==`. The cost is constant for most library types, such as quantities."""
    name = left.type.name
    if left.type == right.type and left.type.kind is Kind.OPAQUE and name not in _VARIABLE_SIZE_OPAQUE_TYPES:
        return EstimateRange(1, _MAX_NAMED_FORMAT_SIZE if name == "kubernetes.NamedFormat" else 1).scaled(
            COST_PER_CHARACTER
        ), None
    return _estimate_comparison(sizes, left, right)


_VARIABLE_SIZE_OPAQUE_TYPES: Final = ("kubernetes.URL", "optional_type")
_MAX_NAMED_FORMAT_SIZE: Final = 64

STANDARD_COST_ESTIMATORS: Final[dict[str, Callable[..., Estimate]]] = {
    "add_bytes": _estimate_concatenation,
    "add_list": _estimate_list_concatenation,
    "add_string": _estimate_concatenation,
    "bytes_to_string": _estimate_bytes_to_string_cost,
    "contains_string": _estimate_contains,
    "ends_with_string": _estimate_starts_or_ends_with_cost,
    "equals": _estimate_equality,
    "in_list": _estimate_in_list,
    "matches_string": estimate_regex_match,
    "not_equals": _estimate_comparison,
    "starts_with_string": _estimate_starts_or_ends_with_cost,
    "string_to_bytes": _estimate_string_to_bytes_cost,
    **{
        f"{operator}_{kind}": _estimate_comparison
        for operator in ("less", "less_equals", "greater", "greater_equals")
        for kind in ("string", "bytes")
    },
}
"""The cost estimators, by overload ID, for the standard functions that cost more than 1."""
