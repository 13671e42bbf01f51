"""Runtime costs and static cost estimates for the library functions.

A rule is passed to an ``Overload`` as `**RULE`. A function without a rule costs 1.

The costs follow k8s.io/apiserver/pkg/cel/library/cost.go, and cel-go's `ext` package for its list and set
functions.
"""

import math
from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.cel.costs import Sizes
from kube.cel.patterns import matching as matching_cost
from kube.cel.ranges import ONE, PATTERN, TRAVERSAL, UNLIMITED, Estimate, Range, exactly
from kube.cel.standard import traversal
from kube.cel.standard_costs import matching
from kube.cel.syntax.tree import Literal, Node
from kube.cel.types import Kind
from kube.cel.values import size

Rule = Mapping[str, Any]
_NEW_LIST: Final = 10


def _rule(cost: Callable[..., int] | int, estimate: Callable[..., Estimate]) -> Rule:
    return {"cost": cost, "estimate": estimate}


def _reading(times: int, keeps_length: bool = False) -> Rule:
    """Returns the cost rule for a function that traverses its first argument ``times`` times."""

    def estimate(sizes: Sizes, text: Node, *_: Node) -> Estimate:
        length = sizes.size(text)
        return length.scaled(times * TRAVERSAL), length if keeps_length else None

    return _rule(lambda text, *_: traversal(times * size(text)), estimate)


READS_TEXT: Final = _reading(1)
READS_TEXT_TWICE: Final = _reading(2)
KEEPS_LENGTH: Final = _reading(1, keeps_length=True)


def _quote_estimate(sizes: Sizes, text: Node) -> Estimate:
    length = sizes.size(text)
    return length.scaled(TRAVERSAL), Range(length.least + 2, (length.most * 2 + 2) & UNLIMITED)


QUOTE: Final = _rule(lambda text, _: traversal(len(text)), _quote_estimate)


def _replace_estimate(sizes: Sizes, text: Node, old: Node, new: Node, *_: Node) -> Estimate:
    length, found, put = sizes.size(text), sizes.size(old), sizes.size(new)
    fewest, kept_least = _replacements(length.least, found.most, found.most <= put.least)
    most, kept_most = _replacements(length.most, found.least, put.most <= found.least)
    return length.scaled(2 * TRAVERSAL), Range(fewest, most).times(put).plus(Range(kept_least, kept_most))


def _replacements(length: int, found: int, keeps: bool) -> tuple[int, int]:
    """Returns the number of replacements of a ``found``-character substring in ``length`` characters, and the
    length left unreplaced.
    """
    if found == 0:
        return min(length + 1, UNLIMITED), length
    return (0, length) if keeps else (math.ceil(length / found), 0)


REPLACE: Final = _rule(lambda text, *_: traversal(2 * size(text)), _replace_estimate)


def _split_estimate(sizes: Sizes, text: Node, _: Node, limit: Node | None = None) -> Estimate:
    length = sizes.size(text)
    most = length.most
    if isinstance(limit, Literal) and isinstance(limit.value, int):
        most = limit.value & UNLIMITED
    return length.scaled(2 * TRAVERSAL), Range(0, most)


SPLIT: Final = _rule(lambda text, *_: traversal(2 * size(text)), _split_estimate)


def _join_estimate(sizes: Sizes, texts: Node, separator: Node | None = None) -> Estimate:
    count = sizes.size(texts)
    length = count.times(sizes.element_size(texts))
    if separator:
        gaps = Range(max(count.least - 1, 0), max(count.most - 1, 0))
        length = length.plus(sizes.size(separator).times(gaps))
    return length.scaled(TRAVERSAL), length


JOIN: Final = _rule(lambda *values: traversal(2 * size(values[-1])), _join_estimate)


def _search_estimate(sizes: Sizes, text: Node, pattern: Node, *_: Node) -> Estimate:
    return matching(sizes, text, pattern)[0], Range(0, sizes.size(text).most)


SEARCH: Final = _rule(lambda text, pattern, *_: matching_cost(text, pattern), _search_estimate)


def _content_cost(value: Any) -> int:
    """Returns the cost of traversing a whole value. Strings shorter than ten bytes cost nothing."""
    if isinstance(value, str):
        return len(value if value.isascii() else value.encode()) // 10
    if isinstance(value, bytes):
        return len(value) // 10
    if isinstance(value, Mapping):
        return sum(_content_cost(key) + _content_cost(found) for key, found in value.items())
    return sum(map(_content_cost, value)) if isinstance(value, list) else 1


def _content_estimate(sizes: Sizes, value: Node, *_: Node) -> Estimate:
    if not value.type.parameters:
        return sizes.size(value).scaled(TRAVERSAL), None
    each = ONE
    if value.type.parameters[0].kind in (Kind.STRING, Kind.BYTES):
        each = each.plus(sizes.element_size(value).scaled(TRAVERSAL))
    return sizes.size(value).times(each), None


READS_CONTENT: Final = _rule(lambda value, *_: _content_cost(value), _content_estimate)


def set_operation(passes: int) -> Rule:
    """Returns the cost rule for a function that compares every element of one list with every element of another."""

    def estimate(sizes: Sizes, left: Node, right: Node) -> Estimate:
        return sizes.size(left).times(sizes.size(right)).scaled(passes).plus(ONE), None

    return _rule(lambda left, right, _: 1 + len(left) * len(right) * passes, estimate)


def _list_estimate(size: Range, factor: float = 1) -> Estimate:
    return size.scaled(factor).plus(ONE).plus(exactly(_NEW_LIST)), size


def _integer(node: Node, default: int) -> int:
    if isinstance(node, Literal) and type(node.value) is int:
        return max(node.value, 0)
    return default


def _slice_estimate(sizes: Sizes, elements: Node, start: Node, end: Node) -> Estimate:
    length = _integer(end, sizes.size(elements).most) - _integer(start, 0)
    return _list_estimate(exactly(length & UNLIMITED))


def _made_list(estimate: Callable[..., Estimate]) -> Rule:
    return _rule(lambda *values: len(values[-1]) + 1 + _NEW_LIST, estimate)


SLICE: Final = _made_list(_slice_estimate)
REVERSE: Final = _made_list(lambda sizes, elements: _list_estimate(sizes.size(elements)))
COUNT_UP: Final = _made_list(lambda _, count: _list_estimate(exactly(_integer(count, UNLIMITED))))


def _flatten_cost(elements: Any, *depth: Any) -> int:
    return len(elements) * (depth[0] if len(depth) == 2 else 1) + 1 + _NEW_LIST


def _flatten_estimate(sizes: Sizes, elements: Node, depth: Node | None = None) -> Estimate:
    return _list_estimate(sizes.size(elements), _integer(depth, UNLIMITED) if depth else 1)


FLATTEN: Final = _rule(_flatten_cost, _flatten_estimate)


def _comparing(argument: int, texts: bool = False) -> Rule:
    """Returns the cost rule for a function that compares all pairs of elements in a list."""

    def cost(*values: Any) -> int:
        keys = values[argument]
        factor = 2 + TRAVERSAL if keys and isinstance(keys[0], (str, bytes)) else 2
        return int(len(keys) ** 2 * factor) + 1 + _NEW_LIST

    def estimate(sizes: Sizes, *arguments: Node) -> Estimate:
        length = sizes.size(arguments[argument])
        return _list_estimate(length.times(length), 2 + TRAVERSAL if texts else 2)

    return _rule(cost, estimate)


DISTINCT: Final = _comparing(0)


def sorting(kind: Kind, by_keys: bool = False) -> Rule:
    return _comparing(1 if by_keys else 0, texts=kind in (Kind.STRING, Kind.BYTES))


def _address_rule(passes: int, base: int) -> Rule:
    """Returns the cost rule for a function that reads an address ``passes`` times, and parses its second
    argument if that is a string.
    """

    def cost(cidr: Any, other: Any, _: Any) -> int:
        octets = -(-cidr.prefix.bits // 8)
        reads = traversal(2 * octets) + (traversal(octets) if passes == 3 else 0)
        return reads + base + (traversal(len(other)) if type(other) is str else 0)

    def estimate(sizes: Sizes, _: Node, other: Node) -> Estimate:
        octets = Range(4, 16)
        total = octets.plus(octets).scaled(TRAVERSAL)
        if passes == 3:
            total = total.plus(octets.scaled(TRAVERSAL))
        if other.type.kind is Kind.STRING:
            total = total.plus(sizes.size(other).scaled(TRAVERSAL))
        return total.plus(exactly(base)), None

    return _rule(cost, estimate)


CONTAINS_IP: Final = _address_rule(2, 0)
CONTAINS_CIDR: Final = _address_rule(3, 1)

_LONGEST_PATTERN: Final = 128


def _validate_estimate(sizes: Sizes, _: Node, text: Node) -> Estimate:
    return sizes.size(text).scaled(TRAVERSAL).scaled(_LONGEST_PATTERN * PATTERN), None


VALIDATE: Final = _rule(
    lambda subject, text, _: traversal(len(text) + 1) * -(-subject.pattern_length // 4), _validate_estimate
)


def _selector_cost(length: Range) -> Range:
    """Estimates the cost of parsing a selector, assuming up to one requirement (a list and an object) per two
    characters.
    """
    requirements = length.scaled(0.5).scaled(50)
    return exactly(_NEW_LIST).plus(length.scaled(TRAVERSAL)).plus(requirements)


SELECTOR: Final = _rule(
    lambda _, selector, __: _selector_cost(exactly(len(selector))).most,
    lambda sizes, _, selector: (_selector_cost(sizes.size(selector)), None),
)
AUTHORIZATION: Final = _rule(350_000, lambda *_: (exactly(350_000), None))
"""This cost limits an expression to two authorization checks."""
