"""The type checker. It resolves names and overloads, and infers the type of each expression."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kube.cel.errors import CompileIssue
from kube.cel.functions import Overload
from kube.cel.syntax import tree as syntax
from kube.cel.types import (
    BOOL,
    DYN,
    ERROR,
    INT,
    Kind,
    Type,
    list_of,
    map_of,
    optional_of,
    type_of,
    type_parameter,
)
from kube.cel.unification import (
    TypeParameterBindings,
    limit_type_size,
    most_general_type,
    substitute_type_parameters,
)
from kube.cel.values import type_of as type_of_value

_LOOKUPS_PER_NODE: Final = 100


class Checker:
    """Checks one expression and annotates its syntax tree with types and overloads."""

    def __init__(
        self,
        variables: Mapping[str, Type],
        functions: Mapping[str, Sequence[Overload]],
        types: Mapping[str, Type],
    ) -> None:
        self.variables = dict(variables)
        self.functions = functions
        self.types = types
        self.issues: list[CompileIssue] = []
        self.bindings = TypeParameterBindings()
        self.fresh = 0
        self.nodes: list[syntax.Node] = []

    def run(self, tree: syntax.Node) -> list[CompileIssue]:
        self.check(tree)
        for node in self.nodes:
            node.type = substitute_type_parameters(self.bindings, node.type, rest_dyn=True)
        return self.issues

    def check(self, node: syntax.Node) -> Type:
        self.bindings.lookups_left += _LOOKUPS_PER_NODE
        node.type = limit_type_size(_CHECKERS_BY_NODE_TYPE[type(node)](self, node))
        self.nodes.append(node)
        return node.type

    def report_error(self, node: syntax.Node | syntax.LiteralKeyValue, message: str) -> Type:
        self.issues.append(CompileIssue(node.position, message))
        return ERROR

    def report_undeclared(self, node: syntax.Node, name: str) -> Type:
        return self.report_error(node, f"undeclared reference to '{name}' (in container '')")

    def report_type_mismatch(self, node: syntax.Node, expected: Type, found: Type) -> Type:
        return self.report_error(node, f"expected type '{expected}' but found '{found}'")

    def is_assignable(self, given: Type, wanted: Type) -> bool:
        return self.bindings.unify((given,), (wanted,))

    def new_type_variable(self) -> Type:
        self.fresh += 1
        return type_parameter(f"_var{self.fresh - 1}")

    def lookup_type(self, name: str) -> Type | None:
        """Returns the type of a variable or a type name, or None if the name is undeclared."""
        name = name.removeprefix(".")
        if (variable := self.variables.get(name)) is not None:
            return variable
        named = self.types.get(name)
        return None if named is None else type_of(named)

    def check_identifier(self, node: syntax.Identifier) -> Type:
        return self.lookup_type(node.name) or self.report_undeclared(node, node.name)

    def check_select(self, node: syntax.Select) -> Type:
        name = "" if node.test else syntax.qualified_name(node)
        if name and "." in name and (found := self.lookup_type(name)) is not None:
            return found
        selected = self.check_field_access(node, node.operand, node.field)
        return BOOL if node.test else substitute_type_parameters(self.bindings, selected)

    def check_field_access(
        self, node: syntax.Node, operand: syntax.Node, field: str, *, optional: bool = False
    ) -> Type:
        target = substitute_type_parameters(self.bindings, self.check(operand))
        if is_optional_type(target):
            target, optional = target.parameters[0], True
        found = DYN
        if target.kind is Kind.MAP:
            found = target.parameters[1]
        elif target.kind is Kind.OBJECT:
            declared = target.fields.get(field)
            found = declared.type if declared else self.report_error(node, f"undefined field '{field}'")
        elif target.kind is Kind.PARAMETER:
            self.is_assignable(DYN, target)
        elif target.name.startswith("kubernetes."):
            # Match cel-go's error for selecting a field of a Kubernetes library type.
            found = self.report_error(node, f"unexpected failed resolution of '{target.name}'")
        elif target.kind not in (Kind.DYN, Kind.ERROR):
            self.report_error(node, f"type '{target}' does not support field selection")
        return optional_of(found) if optional else found

    def check_call(self, node: syntax.FunctionCall) -> Type:
        if node.function == "_?._":
            node.overloads = list(self.functions.get(node.function, ()))
            operand, field = node.arguments
            assert isinstance(field, syntax.Literal)
            self.check(field)
            return substitute_type_parameters(
                self.bindings, self.check_field_access(node, operand, field.value, optional=True)
            )
        for argument in node.arguments:
            self.check(argument)
        if node.target is None:
            return self.resolve_overloads(node, node.function.removeprefix("."))
        prefix = syntax.qualified_name(node.target)
        if prefix and f"{prefix}.{node.function}" in self.functions:
            node.function = f"{prefix}.{node.function}"
            node.target = None
            return self.resolve_overloads(node, node.function)
        self.check(node.target)
        return self.resolve_overloads(node, node.function)

    def resolve_overloads(self, node: syntax.FunctionCall, name: str) -> Type:
        """Choose the matching overloads. If they return different types, the type of the call is `dyn`."""
        overloads = self.functions.get(name)
        if overloads is None:
            return self.report_undeclared(node, name)
        if name in ("_&&_", "_||_"):
            return self.check_logical_operator(node)
        member = node.target is not None
        target = [] if node.target is None else [node.target.type]
        given = (*target, *(argument.type for argument in node.arguments))
        result: Type | None = None
        node.overloads = []
        for overload in overloads:
            if overload.member != member:
                continue
            if _are_obviously_incompatible(given, overload.arguments):
                # Error messages show type variables by number. Advance the counter as if this overload had
                # been tried, to keep those numbers the same.
                self.fresh += len(overload.parameters)
                continue
            wanted, returned = self.instantiate_signature(overload)
            if not self.bindings.unify(given, wanted):
                continue
            node.overloads.append(overload)
            returned = substitute_type_parameters(self.bindings, returned)
            if result is None:
                result = returned
            elif result.kind is not Kind.DYN and result != returned:
                result = DYN
        if result is not None:
            return result
        shown = [str(substitute_type_parameters(self.bindings, found, rest_dyn=True)) for found in given]
        receiver = f"{shown.pop(0)}." if member else ""
        signature = f"{receiver}({', '.join(shown)})"
        return self.report_error(node, f"found no matching overload for '{name}' applied to '{signature}'")

    def instantiate_signature(self, overload: Overload) -> tuple[tuple[Type, ...], Type]:
        """Returns the overload's signature, with each type parameter replaced by a new type variable."""
        if not overload.parameters:
            return overload.arguments, overload.result
        fresh = TypeParameterBindings({name: self.new_type_variable() for name in overload.parameters})
        return tuple(
            substitute_type_parameters(fresh, argument) for argument in overload.arguments
        ), substitute_type_parameters(fresh, overload.result)

    def check_logical_operator(self, node: syntax.FunctionCall) -> Type:
        result = BOOL
        for argument in node.arguments:
            if not self.is_assignable(argument.type, BOOL):
                result = self.report_type_mismatch(argument, BOOL, argument.type)
        return result

    def join_types(self, previous: Type | None, current: Type) -> Type:
        """Returns the common type of a list or map literal's elements. `previous` is the type of the elements
        so far, and `current` is the type of the next one.
        """
        if previous is None:
            return current
        if self.is_assignable(previous, current):
            return most_general_type(previous, current)
        return DYN  # Mixed element types are reported later, by the `validators` module.

    def check_collection_element_type(self, node: syntax.Node, *, optional: bool) -> Type:
        """Checks an element of a literal and returns its type. For an optional (`?`) element, the type is unwrapped."""
        found = self.check(node)
        if not optional or found.kind is Kind.DYN:
            return found
        if is_optional_type(found):
            return found.parameters[0]
        self.report_type_mismatch(node, optional_of(found), found)
        return found

    def check_list_literal(self, node: syntax.ListLiteral) -> Type:
        common: Type | None = None
        for index, element in enumerate(node.elements):
            found = self.check_collection_element_type(element, optional=index in node.optional)
            common = self.join_types(common, found)
        return list_of(common or self.new_type_variable())

    def check_map_literal(self, node: syntax.MapLiteral) -> Type:
        keys: Type | None = None
        values: Type | None = None
        for entry in node.entries:
            keys = self.join_types(keys, self.check(entry.key))
            found = self.check_collection_element_type(entry.value, optional=entry.optional)
            values = self.join_types(values, found)
        return map_of(keys or self.new_type_variable(), values or self.new_type_variable())

    def check_object_literal(self, node: syntax.ObjectLiteral) -> Type:
        name = node.name.removeprefix(".")
        found = self.types.get(name)
        if found is None:
            if name not in self.variables:
                return self.report_undeclared(node, node.name)
            return self.report_invalid_object_type(node, f"'{self.variables[name].name}' is not a type", name)
        if found.kind is not Kind.OBJECT:
            return self.report_invalid_object_type(node, f"'{found.name}' is not a message type", name)
        for entry in node.entries:
            assert isinstance(entry.key, syntax.Literal)
            field = found.fields.get(entry.key.value)
            wanted = field.type if field else self.report_error(entry, f"undefined field '{entry.key.value}'")
            given = self.check_collection_element_type(entry.value, optional=entry.optional)
            if not self.is_assignable(wanted, given):
                self.report_error(
                    entry,
                    f"expected type of field '{entry.key.value}' is '{wanted}' but provided type is '{given}'",
                )
        return found

    def report_invalid_object_type(self, node: syntax.ObjectLiteral, message: str, name: str) -> Type:
        self.report_error(node, message)
        for entry in node.entries:
            self.report_error(entry, f"unexpected failed resolution of '{name}'")
        return ERROR

    def check_comprehension(self, node: syntax.Comprehension) -> Type:
        fold = node.fold
        self.check(node.over)
        accumulated = self.check(fold.initial)
        outer = self.variables
        self.variables = {**outer, fold.accumulator: accumulated}
        outside = self.variables
        self.variables = {**outside, **self.loop_variable_types(node)}
        for part, wanted in ((fold.condition, BOOL), (fold.step, accumulated)):
            found = self.check(part)
            if not self.is_assignable(wanted, found):
                self.report_type_mismatch(part, wanted, found)
        self.variables = outside
        result = self.check(fold.result)
        self.variables = outer
        return substitute_type_parameters(self.bindings, result)

    def loop_variable_types(self, node: syntax.Comprehension) -> dict[str, Type]:
        over = substitute_type_parameters(self.bindings, node.over.type)
        first, second = node.variables
        if over.kind is Kind.MAP:
            types = over.parameters
        elif over.kind is Kind.LIST:
            types = (INT if second else over.parameters[0], over.parameters[0])
        elif over.kind in (Kind.DYN, Kind.ERROR, Kind.PARAMETER):
            self.is_assignable(DYN, over)
            types = (DYN, DYN)
        else:
            self.report_error(
                node.over,
                f"expression of type '{over}' cannot be range of a comprehension (must be list, map, or dynamic)",
            )
            types = (ERROR, ERROR)
        return {first: types[0], second: types[1]} if second else {first: types[0]}


def is_optional_type(subject: Type) -> bool:
    return subject.kind is Kind.OPAQUE and subject.name == "optional_type"


def _are_obviously_incompatible(given: Sequence[Type], wanted: Sequence[Type]) -> bool:
    """Returns whether the types obviously don't match. This quick test rules out most overloads of an operator."""
    return len(given) != len(wanted) or any(
        left.kind is not right.kind and left.kind not in _WILDCARD_KINDS and right.kind not in _WILDCARD_KINDS
        for left, right in zip(given, wanted, strict=True)
    )


_WILDCARD_KINDS: Final = (Kind.DYN, Kind.ERROR, Kind.NULL, Kind.PARAMETER)
_CHECKERS_BY_NODE_TYPE: Final[dict[type[syntax.Node], Callable[..., Type]]] = {
    syntax.FunctionCall: Checker.check_call,
    syntax.Comprehension: Checker.check_comprehension,
    syntax.Identifier: Checker.check_identifier,
    syntax.ListLiteral: Checker.check_list_literal,
    syntax.Literal: lambda _, node: type_of_value(node.value),
    syntax.MapLiteral: Checker.check_map_literal,
    syntax.ObjectLiteral: Checker.check_object_literal,
    syntax.Select: Checker.check_select,
}
