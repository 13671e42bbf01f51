"""Estimated costs of the standard library's functions.

The estimates follow cel-go's checker/cost.go.
"""

from collections.abc import Callable
from typing import Final, Protocol

from kube.cel.ranges import ONE, PATTERN, TRAVERSAL, UNLIMITED, Estimate, Range
from kube.cel.syntax.tree import Node
from kube.cel.types import Kind


class Sizes(Protocol):
    def size(self, node: Node) -> Range:
        """Returns the size range of a string, list or map."""


def _to_bytes(sizes: Sizes, text: Node) -> Estimate:
    size = sizes.size(text)
    return size.scaled(TRAVERSAL), Range(size.least, (size.most * 4) & UNLIMITED)


def _to_text(sizes: Sizes, octets: Node) -> Estimate:
    size = sizes.size(octets)
    return size.scaled(TRAVERSAL), Range(size.least // 4, size.most)


def _affix(sizes: Sizes, _: Node, affix: Node) -> Estimate:
    return sizes.size(affix).scaled(TRAVERSAL), None


def _in_list(sizes: Sizes, _: Node, elements: Node) -> Estimate:
    return sizes.size(elements), None


def matching(sizes: Sizes, text: Node, pattern: Node) -> Estimate:
    cost = sizes.size(text).plus(ONE).scaled(TRAVERSAL)
    return cost.times(sizes.size(pattern).scaled(PATTERN)), None


def _contains(sizes: Sizes, text: Node, wanted: Node) -> Estimate:
    return sizes.size(text).scaled(TRAVERSAL).times(sizes.size(wanted).scaled(TRAVERSAL)), None


def _join(sizes: Sizes, left: Node, right: Node) -> Estimate:
    size = sizes.size(left).plus(sizes.size(right))
    return size.scaled(TRAVERSAL), size


def _join_lists(sizes: Sizes, left: Node, right: Node) -> Estimate:
    return ONE, sizes.size(left).plus(sizes.size(right))


def _compare(sizes: Sizes, left: Node, right: Node) -> Estimate:
    most = min(sizes.size(left).most, sizes.size(right).most)
    return Range(min(most, 1), most).scaled(TRAVERSAL), None


def _equal(sizes: Sizes, left: Node, right: Node) -> Estimate:
    """Estimates the cost of `==`. Comparing values of opaque types has a constant cost."""
    name = left.type.name
    if left.type == right.type and left.type.kind is Kind.OPAQUE and name not in _MEASURED:
        return Range(1, _LONGEST_FORMAT if name == "kubernetes.NamedFormat" else 1).scaled(TRAVERSAL), None
    return _compare(sizes, left, right)


_MEASURED: Final = ("kubernetes.URL", "optional_type")
_LONGEST_FORMAT: Final = 64

STANDARD: Final[dict[str, "Callable[..., Estimate]"]] = {
    "add_bytes": _join,
    "add_list": _join_lists,
    "add_string": _join,
    "bytes_to_string": _to_text,
    "contains_string": _contains,
    "ends_with_string": _affix,
    "equals": _equal,
    "in_list": _in_list,
    "matches_string": matching,
    "not_equals": _compare,
    "starts_with_string": _affix,
    "string_to_bytes": _to_bytes,
    **{
        f"{operator}_{kind}": _compare
        for operator in ("less", "less_equals", "greater", "greater_equals")
        for kind in ("string", "bytes")
    },
}
"""The cost estimators, by overload ID, for the standard functions that cost more than 1."""
