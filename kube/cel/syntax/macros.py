"""Macros: calls that the parser expands into comprehensions and conditionals.

The expansions match cel-go exactly, because types and costs depend on them.
"""

import copy
from collections.abc import Callable
from typing import Final, NamedTuple

from kube.cel.errors import CompileIssue
from kube.cel.syntax import tree as syntax

ACCUMULATOR: Final = "@result"


class MacroError(Exception):
    """A macro was called with invalid arguments."""

    def __init__(self, position: int, message: str) -> None:
        super().__init__(message)
        self.issue = CompileIssue(position, message)


def expand_macro(
    position: int, function: str, target: syntax.Node | None, arguments: list[syntax.Node]
) -> syntax.Node | None:
    """Returns the expansion of a macro call, or None if the call is not a macro."""
    key = function, len(arguments)
    if target is None:
        return _expand_has(position, arguments[0]) if key == ("has", 1) else None
    if key in _OPTIONAL_MACROS:
        return _expand_optional_map(position, function, target, arguments)
    if key == ("sortBy", 2):
        return _expand_sort_by(position, target, arguments)
    loop = _COMPREHENSION_MACROS.get(key)
    return _expand_comprehension(position, loop, target, arguments) if loop else None


def expand_cel_bind_macro(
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
    return _build_variable_binding_node(_AstNodeFactory(position), variable.name, value, body)


def _expand_comprehension(
    position: int, loop: _ComprehensionMacro, target: syntax.Node, arguments: list[syntax.Node]
) -> syntax.Node:
    variables = _iteration_variable_names(arguments[: loop.variables], loop.complaint)
    *tests, body = arguments[loop.variables :]
    if loop.filters:
        tests, body = [body], arguments[0]
    make = _AstNodeFactory(position)
    parts = _FOLDS[loop.macro](make, tests, body, arguments[0])
    node = syntax.Comprehension(
        position, loop.macro, target, variables, syntax.ComprehensionFold(ACCUMULATOR, *parts)
    )
    if loop.macro == "exists_one":
        tests, body = [body], make.build_literal(True)
    node.test = tests[0] if tests else None
    node.body = body
    return node


def _expand_has(position: int, argument: syntax.Node) -> syntax.Node:
    if not isinstance(argument, syntax.Select):
        raise MacroError(argument.position, "invalid argument to has() macro")
    return syntax.Select(position, argument.operand, argument.field, test=True)


def _iteration_variable_names(arguments: list[syntax.Node], complaint: str) -> tuple[str, str]:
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


class _AstNodeFactory:
    """Builds the nodes of a macro expansion. All of them get the macro's source position."""

    def __init__(self, position: int) -> None:
        self.position = position

    def build_accumulator(self) -> syntax.Node:
        return syntax.Identifier(self.position, ACCUMULATOR)

    def build_literal(self, value: object) -> syntax.Node:
        return syntax.Literal(self.position, value)

    def build_call(self, function: str, *arguments: syntax.Node) -> syntax.Node:
        return syntax.FunctionCall(self.position, function, list(arguments))

    def build_conditional_loop_step(self, tests: list[syntax.Node], step: syntax.Node) -> syntax.Node:
        return self.build_call("_?_:_", tests[0], step, self.build_accumulator()) if tests else step


_Parts = tuple[syntax.Node, syntax.Node, syntax.Node, syntax.Node]
"""Initial value, condition, step and result of a loop."""


def _build_all_macro_comprehension(
    make: _AstNodeFactory, _: list[syntax.Node], body: syntax.Node, __: syntax.Node
) -> _Parts:
    condition = make.build_call("@not_strictly_false", make.build_accumulator())
    return (
        make.build_literal(True),
        condition,
        make.build_call("_&&_", make.build_accumulator(), body),
        make.build_accumulator(),
    )


def _expand_exists_macro(
    make: _AstNodeFactory, _: list[syntax.Node], body: syntax.Node, __: syntax.Node
) -> _Parts:
    condition = make.build_call("@not_strictly_false", make.build_call("!_", make.build_accumulator()))
    return (
        make.build_literal(False),
        condition,
        make.build_call("_||_", make.build_accumulator(), body),
        make.build_accumulator(),
    )


def _expand_exists_one_macro(
    make: _AstNodeFactory, _: list[syntax.Node], body: syntax.Node, __: syntax.Node
) -> _Parts:
    step = make.build_conditional_loop_step(
        [body], make.build_call("_+_", make.build_accumulator(), make.build_literal(1))
    )
    return (
        make.build_literal(0),
        make.build_literal(True),
        step,
        make.build_call("_==_", make.build_accumulator(), make.build_literal(1)),
    )


def _expand_list_building_macro(
    make: _AstNodeFactory, tests: list[syntax.Node], body: syntax.Node, _: syntax.Node
) -> _Parts:
    step = make.build_call("_+_", make.build_accumulator(), syntax.ListLiteral(make.position, [body]))
    return (
        syntax.ListLiteral(make.position, []),
        make.build_literal(True),
        make.build_conditional_loop_step(tests, step),
        make.build_accumulator(),
    )


def _build_transform_map_comprehension(
    make: _AstNodeFactory, tests: list[syntax.Node], body: syntax.Node, key: syntax.Node
) -> _Parts:
    step = make.build_call("cel.@mapInsert", make.build_accumulator(), copy.copy(key), body)
    return (
        syntax.MapLiteral(make.position, []),
        make.build_literal(True),
        make.build_conditional_loop_step(tests, step),
        make.build_accumulator(),
    )


def _expand_transform_map_entry_macro(
    make: _AstNodeFactory, tests: list[syntax.Node], body: syntax.Node, _: syntax.Node
) -> _Parts:
    step = make.build_call("cel.@mapInsert", make.build_accumulator(), body)
    return (
        syntax.MapLiteral(make.position, []),
        make.build_literal(True),
        make.build_conditional_loop_step(tests, step),
        make.build_accumulator(),
    )


_FOLDS: Final[dict[str, Callable[[_AstNodeFactory, list[syntax.Node], syntax.Node, syntax.Node], _Parts]]] = {
    "all": _build_all_macro_comprehension,
    "exists": _expand_exists_macro,
    "exists_one": _expand_exists_one_macro,
    "list": _expand_list_building_macro,
    "map": _build_transform_map_comprehension,
    "entries": _expand_transform_map_entry_macro,
}


class _ComprehensionMacro(NamedTuple):
    variables: int
    macro: str
    complaint: str = "argument must be a simple name"
    filters: bool = False


_NOT_AN_IDENTIFIER_MESSAGE: Final = "argument is not an identifier"
_COMPREHENSION_MACROS: Final = frozendict(
    {
        ("all", 2): _ComprehensionMacro(1, "all"),
        ("all", 3): _ComprehensionMacro(2, "all"),
        ("exists", 2): _ComprehensionMacro(1, "exists"),
        ("exists", 3): _ComprehensionMacro(2, "exists"),
        ("exists_one", 2): _ComprehensionMacro(1, "exists_one"),
        ("exists_one", 3): _ComprehensionMacro(2, "exists_one"),
        ("existsOne", 2): _ComprehensionMacro(1, "exists_one"),
        ("existsOne", 3): _ComprehensionMacro(2, "exists_one"),
        ("filter", 2): _ComprehensionMacro(1, "list", _NOT_AN_IDENTIFIER_MESSAGE, filters=True),
        ("map", 2): _ComprehensionMacro(1, "list", _NOT_AN_IDENTIFIER_MESSAGE),
        ("map", 3): _ComprehensionMacro(1, "list", _NOT_AN_IDENTIFIER_MESSAGE),
        ("transformList", 3): _ComprehensionMacro(2, "list"),
        ("transformList", 4): _ComprehensionMacro(2, "list"),
        ("transformMap", 3): _ComprehensionMacro(2, "map"),
        ("transformMap", 4): _ComprehensionMacro(2, "map"),
        ("transformMapEntry", 3): _ComprehensionMacro(2, "entries"),
        ("transformMapEntry", 4): _ComprehensionMacro(2, "entries"),
    }
)
_OPTIONAL_MACROS: Final = {("optMap", 2), ("optFlatMap", 2)}


_MAX_COPIED_NODES: Final = 50
"""Kubernetes' cel-go copies the target of ``optMap``, so each link of a chain doubles the tree. Here a larger target
is bound to a name instead, which gives the same result.
"""


def _expand_optional_map(
    position: int, function: str, target: syntax.Node, arguments: list[syntax.Node]
) -> syntax.Node:
    """Expands `x.optMap(v, body)` or `optFlatMap` to a conditional that evaluates `body` only if `x` has a value."""
    variable, body = arguments
    if not isinstance(variable, syntax.Identifier):
        message = f"{function}() variable name must be a simple identifier"
        raise MacroError(variable.position, message)
    make = _AstNodeFactory(position)
    is_bound = syntax.has_more_nodes_than(target, _MAX_COPIED_NODES)
    optional = syntax.Identifier(position, "@target") if is_bound else target
    value = syntax.FunctionCall(position, "value", [], copy.deepcopy(optional))
    mapped = _build_variable_binding_node(make, variable.name, value, body)
    if function == "optMap":
        mapped = make.build_call("optional.of", mapped)
    result = make.build_call(
        "_?_:_",
        syntax.FunctionCall(position, "hasValue", [], optional),
        mapped,
        make.build_call("optional.none"),
    )
    return _build_variable_binding_node(make, "@target", target, result) if is_bound else result


def _expand_sort_by(position: int, target: syntax.Node, arguments: list[syntax.Node]) -> syntax.Node:
    """Expands `sortBy`: binds the list to a name, computes the keys with `map`, and sorts by them."""
    if isinstance(target, (syntax.Literal, syntax.MapLiteral, syntax.ObjectLiteral)):
        only = "a list, identifier, comprehension, call or select expression"
        raise MacroError(target.position, f"sortBy can only be applied to {only}")
    name = "@__sortBy_input__"
    keys = _expand_comprehension(
        position, _COMPREHENSION_MACROS["map", 2], syntax.Identifier(position, name), arguments
    )
    body = syntax.FunctionCall(position, "@sortByAssociatedKeys", [keys], syntax.Identifier(position, name))
    return _build_variable_binding_node(_AstNodeFactory(position), name, target, body)


def _build_variable_binding_node(
    make: _AstNodeFactory, name: str, value: syntax.Node, body: syntax.Node
) -> syntax.Node:
    """Builds a comprehension with no iterations, which only binds a value to a name."""
    nothing = syntax.ListLiteral(make.position, [])
    fold = syntax.ComprehensionFold(
        name, value, make.build_literal(False), syntax.Identifier(make.position, name), body
    )
    return syntax.Comprehension(make.position, "bind", nothing, ("#unused", ""), fold)
