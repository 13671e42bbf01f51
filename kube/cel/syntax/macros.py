"""Macros: calls that the parser expands into comprehensions and conditionals.

The expansions match cel-go exactly, because types and costs depend on them.
"""

import copy
from collections.abc import Callable
from typing import Final, NamedTuple

from kube.cel.errors import Issue
from kube.cel.syntax import tree as syntax

ACCUMULATOR: Final = "@result"


class MacroError(Exception):
    """A macro was called with invalid arguments."""

    def __init__(self, position: int, message: str) -> None:
        super().__init__(message)
        self.issue = Issue(position, message)


def expand(
    position: int, function: str, target: syntax.Node | None, arguments: list[syntax.Node]
) -> syntax.Node | None:
    """Returns the expansion of a macro call, or None if the call is not a macro."""
    key = function, len(arguments)
    if target is None:
        return _has(position, arguments[0]) if key == ("has", 1) else None
    if key in _OPTIONALS:
        return _optional(position, function, target, arguments)
    if key == ("sortBy", 2):
        return _sort(position, target, arguments)
    loop = _LOOPS.get(key)
    return _comprehension(position, loop, target, arguments) if loop else None


def expand_binding(
    position: int, function: str, target: syntax.Node | None, arguments: list[syntax.Node]
) -> syntax.Node | None:
    """Returns the expansion of `cel.bind(name, value, body)`, or None for any other call."""
    if (
        (function, len(arguments)) != ("bind", 3)
        or not isinstance(target, syntax.Identifier)
        or target.name != "cel"
    ):
        return None
    variable, value, body = arguments
    if not isinstance(variable, syntax.Identifier):
        raise MacroError(variable.position, "cel.bind() variable names must be simple identifiers")
    return _bind(_Maker(position), variable.name, value, body)


def _comprehension(
    position: int, loop: "_Loop", target: syntax.Node, arguments: list[syntax.Node]
) -> syntax.Node:
    variables = _variables(arguments[: loop.variables], loop.complaint)
    *tests, body = arguments[loop.variables :]
    if loop.filters:
        tests, body = [body], arguments[0]
    make = _Maker(position)
    parts = _FOLDS[loop.macro](make, tests, body, arguments[0])
    node = syntax.Comprehension(position, loop.macro, target, variables, syntax.Fold(ACCUMULATOR, *parts))
    if loop.macro == "exists_one":
        tests, body = [body], make.literal(True)
    node.test = tests[0] if tests else None
    node.body = body
    return node


def _has(position: int, argument: syntax.Node) -> syntax.Node:
    if not isinstance(argument, syntax.Select):
        raise MacroError(argument.position, "invalid argument to has() macro")
    return syntax.Select(position, argument.operand, argument.field, test=True)


def _variables(arguments: list[syntax.Node], complaint: str) -> tuple[str, str]:
    names = []
    for argument in arguments:
        if not isinstance(argument, syntax.Identifier):
            raise MacroError(argument.position, complaint)
        names.append(argument.name)
    if len(names) == 2 and names[0] == names[1]:
        raise MacroError(arguments[1].position, f"duplicate variable name: {names[0]}")
    for name, argument in zip(names, arguments, strict=True):
        if name in (ACCUMULATOR, "__result__"):
            raise MacroError(argument.position, "iteration variable overwrites accumulator variable")
    return names[0], names[1] if len(names) == 2 else ""


class _Maker:
    """Builds the nodes of a macro expansion. All of them get the macro's source position."""

    def __init__(self, position: int) -> None:
        self.position = position

    def result(self) -> syntax.Node:
        return syntax.Identifier(self.position, ACCUMULATOR)

    def literal(self, value: object) -> syntax.Node:
        return syntax.Literal(self.position, value)

    def call(self, function: str, *arguments: syntax.Node) -> syntax.Node:
        return syntax.Call(self.position, function, list(arguments))

    def only_if(self, tests: list[syntax.Node], step: syntax.Node) -> syntax.Node:
        return self.call("_?_:_", tests[0], step, self.result()) if tests else step


_Parts = tuple[syntax.Node, syntax.Node, syntax.Node, syntax.Node]
"""Initial value, condition, step and result of a loop."""


def _all(make: _Maker, _: list[syntax.Node], body: syntax.Node, __: syntax.Node) -> _Parts:
    condition = make.call("@not_strictly_false", make.result())
    return make.literal(True), condition, make.call("_&&_", make.result(), body), make.result()


def _exists(make: _Maker, _: list[syntax.Node], body: syntax.Node, __: syntax.Node) -> _Parts:
    condition = make.call("@not_strictly_false", make.call("!_", make.result()))
    return make.literal(False), condition, make.call("_||_", make.result(), body), make.result()


def _exists_one(make: _Maker, _: list[syntax.Node], body: syntax.Node, __: syntax.Node) -> _Parts:
    step = make.only_if([body], make.call("_+_", make.result(), make.literal(1)))
    return make.literal(0), make.literal(True), step, make.call("_==_", make.result(), make.literal(1))


def _to_list(make: _Maker, tests: list[syntax.Node], body: syntax.Node, _: syntax.Node) -> _Parts:
    step = make.call("_+_", make.result(), syntax.ListLiteral(make.position, [body]))
    return syntax.ListLiteral(make.position, []), make.literal(True), make.only_if(tests, step), make.result()


def _to_map(make: _Maker, tests: list[syntax.Node], body: syntax.Node, key: syntax.Node) -> _Parts:
    step = make.call("cel.@mapInsert", make.result(), copy.copy(key), body)
    return syntax.MapLiteral(make.position, []), make.literal(True), make.only_if(tests, step), make.result()


def _to_entries(make: _Maker, tests: list[syntax.Node], body: syntax.Node, _: syntax.Node) -> _Parts:
    step = make.call("cel.@mapInsert", make.result(), body)
    return syntax.MapLiteral(make.position, []), make.literal(True), make.only_if(tests, step), make.result()


_FOLDS: Final[dict[str, Callable[[_Maker, list[syntax.Node], syntax.Node, syntax.Node], _Parts]]] = {
    "all": _all,
    "exists": _exists,
    "exists_one": _exists_one,
    "list": _to_list,
    "map": _to_map,
    "entries": _to_entries,
}


class _Loop(NamedTuple):
    variables: int
    macro: str
    complaint: str = "argument must be a simple name"
    filters: bool = False


_NO_NAME: Final = "argument is not an identifier"
_LOOPS: Final = {
    ("all", 2): _Loop(1, "all"),
    ("all", 3): _Loop(2, "all"),
    ("exists", 2): _Loop(1, "exists"),
    ("exists", 3): _Loop(2, "exists"),
    ("exists_one", 2): _Loop(1, "exists_one"),
    ("exists_one", 3): _Loop(2, "exists_one"),
    ("existsOne", 2): _Loop(1, "exists_one"),
    ("existsOne", 3): _Loop(2, "exists_one"),
    ("filter", 2): _Loop(1, "list", _NO_NAME, filters=True),
    ("map", 2): _Loop(1, "list", _NO_NAME),
    ("map", 3): _Loop(1, "list", _NO_NAME),
    ("transformList", 3): _Loop(2, "list"),
    ("transformList", 4): _Loop(2, "list"),
    ("transformMap", 3): _Loop(2, "map"),
    ("transformMap", 4): _Loop(2, "map"),
    ("transformMapEntry", 3): _Loop(2, "entries"),
    ("transformMapEntry", 4): _Loop(2, "entries"),
}
_OPTIONALS: Final = {("optMap", 2), ("optFlatMap", 2)}


def _optional(position: int, function: str, target: syntax.Node, arguments: list[syntax.Node]) -> syntax.Node:
    """Expands `optMap` or `optFlatMap` to a `hasValue()` conditional around a binding of the value."""
    variable, body = arguments
    if not isinstance(variable, syntax.Identifier):
        message = f"{function}() variable name must be a simple identifier"
        raise MacroError(variable.position, message)
    make = _Maker(position)
    value = syntax.Call(position, "value", [], copy.deepcopy(target))
    bound = _bind(make, variable.name, value, body)
    if function == "optMap":
        bound = make.call("optional.of", bound)
    return make.call(
        "_?_:_", syntax.Call(position, "hasValue", [], target), bound, make.call("optional.none")
    )


def _sort(position: int, target: syntax.Node, arguments: list[syntax.Node]) -> syntax.Node:
    """Expands `sortBy`: binds the list to a name, computes the keys with `map`, and sorts by them."""
    if isinstance(target, (syntax.Literal, syntax.MapLiteral, syntax.ObjectLiteral)):
        only = "a list, identifier, comprehension, call or select expression"
        raise MacroError(target.position, f"sortBy can only be applied to {only}")
    name = "@__sortBy_input__"
    keys = _comprehension(position, _LOOPS["map", 2], syntax.Identifier(position, name), arguments)
    body = syntax.Call(position, "@sortByAssociatedKeys", [keys], syntax.Identifier(position, name))
    return _bind(_Maker(position), name, target, body)


def _bind(make: _Maker, name: str, value: syntax.Node, body: syntax.Node) -> syntax.Node:
    """Builds a comprehension with no iterations, which only binds a value to a name."""
    nothing = syntax.ListLiteral(make.position, [])
    fold = syntax.Fold(name, value, make.literal(False), syntax.Identifier(make.position, name), body)
    return syntax.Comprehension(make.position, "bind", nothing, ("#unused", ""), fold)
