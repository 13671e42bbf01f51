"""Validates the literals in an expression that has passed type checking.

The behavior follows cel-go's `cel/validator.go` and the `format` validator in `ext/formatting.go`.
"""

from collections.abc import Callable, Iterator
from typing import Final

from kube.cel.errors import CompileIssue, EvaluationError
from kube.cel.library.formatting import (
    ACCEPTED_KINDS_BY_VERB,
    interpolate_format_string,
    unsupported_type_error,
)
from kube.cel.patterns import compile_pattern
from kube.cel.syntax.tree import FunctionCall, ListLiteral, Literal, MapLiteral, Node, child_nodes
from kube.cel.types import Kind, Type


def validate_literals(tree: Node) -> list[CompileIssue]:
    return [*_find_invalid_arguments(tree), *_find_mixed_type_collections(tree)]


def _find_invalid_arguments(node: Node) -> Iterator[CompileIssue]:
    """Finds invalid literal arguments, such as in `duration('x')`."""
    if isinstance(node, FunctionCall) and node.arguments:
        if node.function == "format":
            yield from _validate_format_call(node)
        elif (check := _CHECKS.get(node.function)) and isinstance(argument := node.arguments[0], Literal):
            try:
                check(node, argument.value)
            except EvaluationError:
                yield CompileIssue(argument.position, f"invalid {node.function} argument")
    for part in child_nodes(node):
        yield from _find_invalid_arguments(part)


def _raise_if_literal_not_convertible(node: FunctionCall, value: object) -> None:
    node.overloads[0].implementation(value)


_CHECKS: Final[dict[str, Callable[[FunctionCall, str], object]]] = {
    "duration": _raise_if_literal_not_convertible,
    "matches": lambda _, pattern: compile_pattern(pattern),
    "timestamp": _raise_if_literal_not_convertible,
}


def _find_mixed_type_collections(node: Node) -> Iterator[CompileIssue]:
    """Finds list and map literals with mixed element types, which are allowed only in `format` arguments."""
    if isinstance(node, FunctionCall) and node.function == "format":
        return
    if isinstance(node, ListLiteral):
        yield from _find_type_mismatches(
            [(element, index in node.optional) for index, element in enumerate(node.elements)]
        )[:1]
    elif isinstance(node, MapLiteral):
        yield from _find_type_mismatches([(entry.key, False) for entry in node.entries])
        yield from _find_type_mismatches([(entry.value, entry.optional) for entry in node.entries])
    for part in child_nodes(node):
        yield from _find_mixed_type_collections(part)


def _find_type_mismatches(elements: list[tuple[Node, bool]]) -> list[CompileIssue]:
    types = [element.type.parameters[0] if optional else element.type for element, optional in elements]
    return [
        CompileIssue(element.position, f"expected type '{types[0]}' but found '{found}'")
        for (element, _), found in zip(elements, types, strict=True)
        if not _are_types_equivalent(types[0], found)
    ]


def _are_types_equivalent(left: Type, right: Type) -> bool:
    """Whether types are equal, except for the names of type parameters."""
    return (
        left.kind is right.kind
        and (left.kind is Kind.PARAMETER or left.name == right.name)
        and len(left.parameters) == len(right.parameters)
        and all(map(_are_types_equivalent, left.parameters, right.parameters))
    )


class _InvalidFormatArgument(Exception):  # noqa: N818 - carries an issue and is not a program error
    def __init__(self, node: Node, reason: EvaluationError) -> None:
        super().__init__()
        self.issue = CompileIssue(node.position, str(reason))


def _validate_format_call(node: FunctionCall) -> Iterator[CompileIssue]:
    """Checks the arguments of `'...'.format([...])` if both the string and the list are literals."""
    text, values = node.target, node.arguments[0]
    if not (isinstance(text, Literal) and isinstance(text.value, str) and isinstance(values, ListLiteral)):
        return
    used = 0

    def check(index: int, verb: str, _: int | None) -> str:
        nonlocal used
        used = index + 1
        if wrong := _find_unformattable_argument(values.elements[index], verb.lower()):
            raise _InvalidFormatArgument(wrong, unsupported_type_error(verb, wrong.type))
        return ""

    try:
        interpolate_format_string(text.value, len(values.elements), check)
    except _InvalidFormatArgument as refused:
        yield refused.issue
    except EvaluationError as error:
        yield CompileIssue(node.position, str(error))
    else:
        if used < len(values.elements):
            count = f"(expected {used}, got {len(values.elements)})"
            yield CompileIssue(node.position, f"too many arguments supplied to string.format {count}")


def _find_unformattable_argument(node: Node, verb: str) -> Node | None:
    """Returns the argument, or the element inside it, that the format verb (such as the ``d`` in ``%d``)
    cannot format. Returns None if there is none.
    """
    if node.type.kind is not Kind.DYN and node.type.kind not in ACCEPTED_KINDS_BY_VERB[verb][0]:
        return node
    if verb != "s" or not isinstance(node, ListLiteral | MapLiteral):
        return None
    return next(
        (wrong for part in child_nodes(node) if (wrong := _find_unformattable_argument(part, verb))), None
    )
