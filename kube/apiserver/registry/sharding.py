"""Shard selectors, which restrict a list or watch to the objects whose hash is in the given ranges.

Source of the semantics: the packages ``sharding`` of k8s.io/apiserver and k8s.io/apimachinery. A syntax error
has this server's wording.
"""

import re
from collections.abc import Iterator
from operator import attrgetter
from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote
from kube.apiserver.storage.interface import Selection
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.cel.errors import CompileError
from kube.cel.syntax import tree
from kube.cel.syntax.parser import parse

_FIELDS: Final = ("object.metadata.uid", "object.metadata.namespace")
_BOUND: Final = re.compile(r"0x([0-9a-f]{16}|10{16})")
_COST_PER_CHAR: Final = 7


def restrict_to_shard(selection: Selection, text: str) -> Selection:
    """Adds a shard selector to a selection. Parsing can be slow, so call this through ``offload``. As in
    upstream, an invalid selector raises ApiError 500.
    """
    charge_loop_work_budget(_COST_PER_CHAR * len(text))
    try:
        ranges = list(_iter_shard_ranges(parse(text)))
    except (CompileError, ValueError) as error:
        raise ApiError(500, "", f"invalid shard selector: {error}") from None
    path = ranges[0][0]
    if other := next((each for each, _, _ in ranges if each != path), ""):
        why = f"all shard ranges must use the same field, got {quote(path)} and {quote(other)}"
        raise ApiError(500, "", f"invalid shard selector: {why}")
    get_value = attrgetter(path.removeprefix("object."))
    bounds = [range(int(start, 16), int(end, 16)) for _, start, end in ranges]

    def is_in_shard(obj: Any) -> bool:
        hashed = _fnv1a_64(get_value(obj))
        return any(hashed in each for each in bounds)

    matches, residual = selection.matches, selection.residual
    return replace(
        selection,
        matches=lambda obj: (matches is None or matches(obj)) and is_in_shard(obj),
        residual=lambda obj: (residual is None or residual(obj)) and is_in_shard(obj),
        work=selection.work + len(bounds),
        shard=" || ".join(f"shardRange({path}, '{start}', '{end}')" for _, start, end in ranges),
    )


def _iter_shard_ranges(node: tree.Node) -> Iterator[tuple[str, str, str]]:
    """Yields the field, start and end of each ``shardRange`` call. Raises ValueError."""
    match node:
        case tree.FunctionCall(function="_||_"):
            for each in node.arguments:
                yield from _iter_shard_ranges(each)
        case tree.FunctionCall(function="shardRange", arguments=[field, first, last]):
            if (path := _format_path(field)) not in _FIELDS:
                raise ValueError(f"unsupported field path {quote(path)}; supported: {', '.join(_FIELDS)}")
            start, end = _parse_shard_range_bound(first, "hexStart"), _parse_shard_range_bound(last, "hexEnd")
            if int(start, 16) >= int(end, 16):
                raise ValueError(f"shard range start {start} must be less than end {end}")
            yield path, start, end
        case tree.FunctionCall(function="shardRange"):
            raise ValueError(f"shardRange() requires exactly 3 arguments, got {len(node.arguments)}")
        case _:
            raise ValueError("only shardRange() and || are allowed")


def _format_path(node: tree.Node) -> str:
    if isinstance(node, tree.Select):
        return f"{_format_path(node.operand)}.{node.field}"
    return node.name if isinstance(node, tree.Identifier) else ""


def _parse_shard_range_bound(node: tree.Node, name: str) -> str:
    if isinstance(node, tree.Literal) and isinstance(node.value, str) and _BOUND.fullmatch(node.value):
        return node.value
    raise ValueError(f"{name} must be a 0x-prefixed 16-digit hex value, or '0x10000000000000000'")


def _fnv1a_64(text: str) -> int:
    hashed = 0xCBF29CE484222325
    for byte in text.encode():
        hashed = (hashed ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return hashed
