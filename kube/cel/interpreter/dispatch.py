"""Selects the overload of a call at run time if the argument types are not known statically."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from kube.cel.errors import NoSuchOverloadError
from kube.cel.functions import Overload
from kube.cel.types import Kind, Type
from kube.cel.values import type_of

_WILDCARD_KINDS: Final = (Kind.DYN, Kind.PARAMETER)
_FUNCTIONS_UNNAMED_IN_ERRORS: Final = frozenset(("contains", "endsWith", "matches", "startsWith"))
"""The functions whose "no such overload" error omits the function name."""
_NUMBERS: Final = (Kind.INT, Kind.UINT, Kind.DOUBLE)
_STRING_AND_TIME_KINDS: Final = (Kind.STRING, Kind.TIMESTAMP, Kind.DURATION)
_FIRST_OPERAND_KINDS: Final[dict[str, tuple[Kind, ...]]] = {
    "size": (Kind.BYTES, Kind.LIST, Kind.MAP),
    "-_": (*_NUMBERS, Kind.BOOL),
    "!_": tuple(Kind),
    "_+_": (*_NUMBERS, Kind.BYTES, Kind.LIST),
    **dict.fromkeys(("_-_", "_*_", "_/_", "_%_"), _NUMBERS),
    **dict.fromkeys(("_<_", "_<=_", "_>_", "_>=_"), (*_NUMBERS, Kind.BOOL, Kind.BYTES)),
    "@in": tuple(Kind),
}
"""The kinds that each operator accepts as its first operand. Used only to word "no such overload" errors."""


def build_dispatcher(
    name: str, overloads: Sequence[Overload], given: Sequence[Type]
) -> tuple[Callable[..., Any], Callable[..., int] | int]:
    """Returns the function that implements a CEL call, and the call's CEL cost. The cost is 1 if the
    candidate overloads differ in cost.
    """
    only = overloads[0]
    costs = {overload.cost for overload in overloads}
    cost = only.cost if len(costs) == 1 else 1
    if len(overloads) == 1 and all(map(_is_static_type_match, given, only.arguments)):
        return only.implementation, cost
    chosen: dict[tuple[type, ...], Callable[..., Any]] = {}

    def call_matching_overload(*values: Any) -> Any:
        key = tuple(map(type, values))
        implementation = chosen.get(key)
        if implementation is None:
            implementation = chosen[key] = _choose_overload(name, overloads, values)
        return implementation(*values)

    return call_matching_overload, cost


def _is_static_type_match(given: Type, wanted: Type) -> bool:
    return wanted.kind in _WILDCARD_KINDS or given.kind is wanted.kind


def _choose_overload(name: str, overloads: Sequence[Overload], values: Sequence[Any]) -> Callable[..., Any]:
    types = [type_of(value) for value in values]
    for overload in overloads:
        if all(map(_accepts_type, overload.arguments, types)):
            return overload.implementation
    if name in _FUNCTIONS_UNNAMED_IN_ERRORS or (
        name in _FIRST_OPERAND_KINDS
        and types[0].kind in (*_FIRST_OPERAND_KINDS[name], *_STRING_AND_TIME_KINDS)
    ):
        raise NoSuchOverloadError
    signature = "" if name in _FIRST_OPERAND_KINDS else f"({', '.join(found.name for found in types)})"
    raise NoSuchOverloadError(f"{name}{signature}")


def _accepts_type(wanted: Type, found: Type) -> bool:
    return wanted.kind in _WILDCARD_KINDS or (
        wanted.kind is found.kind and (wanted.kind is not Kind.OPAQUE or wanted.name == found.name)
    )
