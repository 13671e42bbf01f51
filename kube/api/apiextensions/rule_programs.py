"""The validation rules of a schema (`x-kubernetes-validations`), compiled.

Semantics: compilation.go in apiextensions-apiserver's pkg/apiserver/schema/cel.
"""

from dataclasses import dataclass
from functools import cached_property
from typing import Final

from kube.api.types.apiextensions_v1 import JSONSchemaProps, ValidationRule
from kube.cel.costs import estimate_expression_cost
from kube.cel.environment import CelEnvironment, Program
from kube.cel.errors import CompileError, ConstantFoldingError
from kube.cel.schema.types import cel_type_for_schema
from kube.cel.syntax.tree import references_variable
from kube.cel.types import BOOL, STRING, Type, optional_of

_SELF_TYPE: Final = "selfType"
"""The name that error messages use for the CEL type of `self`. Upstream appends a random number to it."""


def cel_self_type(schema: JSONSchemaProps, *, is_root: bool = False) -> Type | None:
    """Returns the CEL type of `self` in a schema's rules, including the types of its nested schemas."""
    return cel_type_for_schema(
        schema, _SELF_TYPE, is_resource=is_root or schema.x_kubernetes_embedded_resource
    )


def has_rules(schema: JSONSchemaProps) -> bool:
    """Returns whether the schema or any nested schema has CEL rules."""
    if schema.x_kubernetes_validations:
        return True
    inner = (schema.items, schema.additional_properties, *schema.properties.values())
    return any(isinstance(part, JSONSchemaProps) and has_rules(part) for part in inner)


class RuleError(ValueError):
    """A CEL validation rule or its messageExpression is invalid."""


@dataclass(frozen=True)
class TypedRule:
    """A CEL validation rule, together with the type of the values that it checks."""

    source: ValidationRule
    declared: Type
    without: tuple[str, ...] = ()
    """The CEL functions that the rule may not call."""

    @cached_property
    def program(self) -> Program:
        """Raises RuleError."""
        program = self._compile_cel_expression(self.source.rule, "")
        if program.result_type != BOOL:
            raise RuleError("cel expression must evaluate to a bool")
        return program

    @cached_property
    def message_program(self) -> Program | None:
        """The compiled messageExpression, or None if the rule has none. Raises RuleError."""
        if not self.source.message_expression:
            return None
        program = self._compile_cel_expression(self.source.message_expression, "messageExpression ")
        if program.result_type != STRING:
            raise RuleError("messageExpression must evaluate to a string")
        return program

    @cached_property
    def uses_old_self(self) -> bool:
        """Whether this is a transition rule, which compares the value with the old one."""
        return references_variable(self.program.tree, "oldSelf")

    def estimate_cost(self, program: Program) -> int:
        """Returns the estimated worst-case cost of one evaluation."""
        return estimate_expression_cost(program.tree, self.declared).most

    def _compile_cel_expression(self, source: str, subject: str) -> Program:
        old = optional_of(self.declared) if self.source.optional_old_self else self.declared
        try:
            return CelEnvironment({"self": self.declared, "oldSelf": old}).compile(source, self.without)
        except ConstantFoldingError as error:
            raise RuleError(f"{subject or 'program '}instantiation failed: {error}") from None
        except CompileError as error:
            raise RuleError(f"{subject}compilation failed: {error}") from None
