"""Validates custom resources against the CEL rules of their CRD.

Semantics: validation.go in apiextensions-apiserver's pkg/apiserver/schema/cel.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, Self

from kube.api.apiextensions.correlation import (
    NEVER_RATCHETED,
    element_key,
    index_list_map_items,
    is_unchanged,
)
from kube.api.apiextensions.field_path import resolve_field_path
from kube.api.apiextensions.rule_programs import RuleError, TypedRule, cel_self_type, has_rules
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.types.apiextensions_v1 import JSONSchemaProps, ValidationRule
from kube.api.validation_base.field import Field
from kube.apimachinery.field import OMITTED
from kube.apimachinery.json.text import JsonTree
from kube.cel.environment import Program
from kube.cel.errors import CostExceeded, EvaluationError, NoSuchOverloadError
from kube.cel.schema.names import escape_property_name
from kube.cel.types import Type
from kube.cel.values import NONE, Optional

BUDGET: Final = 10_000_000
"""The total cost limit for evaluating all rules on one object."""

_MAX_MESSAGE_BYTES: Final = 5 * 1024
_NO_TYPE_MESSAGE: Final = (
    "rule compiler initialization error: failed to convert to declType for CEL validation rules"
)
_BUDGET_EXHAUSTED_MESSAGE: Final = (
    "due to running out of cost budget, no further validation rules will be run"
)


class RuleValidator:
    """Evaluates the CEL rules of one CRD version, compiling them on first use."""

    def __init__(self, schema: JSONSchemaProps, *, is_root: bool = True) -> None:
        """Pass `is_root=False` for a nested schema, for example to validate its default."""
        self._root = _CompiledRuleNode(schema, cel_self_type(schema, is_root=is_root))

    @classmethod
    def from_schema(cls, schema: JSONSchemaProps, *, is_root: bool = True) -> Self | None:
        """Returns a validator for the schema, or None if the schema has no rules."""
        return cls(schema, is_root=is_root) if has_rules(schema) else None

    def validate(self, new: JsonTree, old: JsonTree, field: Field, budget: int = BUDGET) -> None:
        """Reports the rules that an object violates. The object must already conform to its schema.

        `old` is None for a new object. An error in a part that hasn't changed is only a warning.
        """
        place = _ValueWithOldValue(field, new, old, None, self._root.schema)
        with suppress(_BudgetExceededError):
            self._root.validate(place, _RuleCostBudget(budget))


class _BudgetExceededError(Exception):
    """Aborts validation when the cost budget is exhausted. The field error has already been reported."""


@dataclass
class _RuleCostBudget:
    left: int

    def spend(self, cost: int) -> bool:
        """Deducts ``cost`` and returns whether the budget covered it."""
        self.left -= cost
        return self.left >= 0


@dataclass(slots=True)
class _ValueWithOldValue:
    """A value being validated, with its correlated old value, or None if there is no old value."""

    field: Field
    new: JsonTree
    old: JsonTree
    around: _ValueWithOldValue | None
    schema: JSONSchemaProps | None
    """A value without a schema always counts as changed."""

    def is_unchanged(self) -> bool:
        """Returns whether the update leaves this value unchanged."""
        place: _ValueWithOldValue | None = self
        # Without an old value to compare with, move up to the nearest parent that has one.
        while place and place.old is None:
            place = place.around
        if place is None or place.schema is None:
            return False
        return is_unchanged(
            place.new, place.old, StructuralSchema(place.schema, is_embedded=place.around is None)
        )


class _CompiledRuleNode:
    """The compiled rules of a schema and its nested schemas."""

    def __init__(self, schema: JSONSchemaProps, declared: Type | None) -> None:
        self.schema = schema
        self.declared = declared

    @cached_property
    def validation_rules(self) -> tuple[TypedRule, ...]:
        declared = self.declared
        if declared is None:
            return ()
        return tuple(TypedRule(source, declared) for source in self.schema.x_kubernetes_validations)

    @cached_property
    def fields(self) -> Mapping[str, _CompiledRuleNode]:
        """The rule nodes of the schema's properties. As upstream, properties that have no CEL type are skipped."""
        known = self.declared.fields if self.declared else {}
        nodes = {}
        for name, part in self.schema.properties.items():
            if has_rules(part):
                escaped = escape_property_name(name)
                declared = (
                    cel_self_type(part) if not escaped else known[escaped].type if escaped in known else None
                )
                if declared is not None:
                    nodes[name] = _CompiledRuleNode(part, declared)
        return nodes

    @cached_property
    def element_rules(self) -> _CompiledRuleNode | None:
        """The rules for all elements of a list, or all values of a map."""
        items = None if self.schema.type == "object" else self.schema.items
        part = items or self.schema.additional_properties
        if not isinstance(part, JSONSchemaProps) or not has_rules(part):
            return None
        parameters = self.declared.parameters if self.declared else ()
        return _CompiledRuleNode(part, parameters[-1] if parameters else cel_self_type(part))

    def validate(self, place: _ValueWithOldValue, budget: _RuleCostBudget) -> None:
        if place.new is None:
            return
        if self.validation_rules:
            _RuleEvaluator(self, place, budget).run()
        if self.schema.type == "object" and isinstance(place.new, list):
            self._report_unusable_item_rules(place)
        for node, part in self._iter_children(place):
            node.validate(part, budget)

    def _report_unusable_item_rules(self, place: _ValueWithOldValue) -> None:
        """A CRD's update may turn an array into an object and leave its ``items``, whose rules then have no
        type. As upstream, a stored list is rejected rather than left unchecked.
        """
        items = self.schema.items
        if isinstance(items, JSONSchemaProps) and items.x_kubernetes_validations:
            for at, _ in place.field.iter_items(place.new):
                at.report_invalid(items.type, _NO_TYPE_MESSAGE)

    def _iter_children(
        self, place: _ValueWithOldValue
    ) -> Iterator[tuple[_CompiledRuleNode, _ValueWithOldValue]]:
        new, old, at, elements = place.new, place.old, place.field, self.element_rules
        if isinstance(new, list):
            if elements:
                known = index_list_map_items(old, self.schema)
                for index, element in enumerate(new):
                    before = known.get(element_key(element, self.schema)) if known else None
                    yield (
                        elements,
                        _ValueWithOldValue(at.index(index), element, before, place, elements.schema),
                    )
        elif isinstance(new, dict):
            before = old if isinstance(old, dict) else {}
            for name, node in self.fields.items():
                if name in new:
                    schema = None if place.around is None and name in NEVER_RATCHETED else node.schema
                    yield node, _ValueWithOldValue(at.child(name), new[name], before.get(name), place, schema)
            if elements:
                for name, value in new.items():
                    if name not in self.schema.properties:
                        yield (
                            elements,
                            _ValueWithOldValue(at.key(name), value, before.get(name), place, elements.schema),
                        )


class _RuleEvaluator:
    """Evaluates one schema's rules on one value."""

    def __init__(self, node: _CompiledRuleNode, place: _ValueWithOldValue, budget: _RuleCostBudget) -> None:
        self.node = node
        self.place = place
        self.budget = budget
        self.values = {"self": place.new, "oldSelf": place.old}
        at = place.field
        # Upstream prints the root object's path as "<nil>".
        self.field = at if at.name != "" else Field("<nil>", None, at.errors, at.warnings, at.features)

    def run(self) -> None:
        if self.budget.left <= 0:
            self._abort_validation(f"validation failed {_BUDGET_EXHAUSTED_MESSAGE}")
        for rule in self.node.validation_rules:
            try:
                program = rule.program
            except RuleError as error:
                self._report_invalid(f"rule compile error: {error}")
                continue
            if rule.uses_old_self and self.place.old is None and not rule.source.optional_old_self:
                continue
            if not self._evaluate_rule(rule, program):
                self._report_violation(rule)

    def _evaluate_rule(self, rule: TypedRule, program: Program) -> bool:
        """Evaluates a CEL rule and returns whether the value satisfies it. If the evaluation itself fails,
        reports that error and returns True.
        """
        values = self.values
        if rule.source.optional_old_self:
            values = values | {"oldSelf": self._build_optional_old_self_value(rule.declared)}
        try:
            holds, cost = program.evaluate(values)
            failure = None
        except EvaluationError as error:
            holds, cost, failure = True, error.cost, error
        if not self.budget.spend(cost):
            self._abort_validation(f"validation failed {_BUDGET_EXHAUSTED_MESSAGE}")
        if failure:
            self._report_evaluation_error(failure, rule.source)
        return bool(holds)

    def _build_optional_old_self_value(self, declared: Type) -> Optional:
        old = self.place.old
        if old is None:
            return NONE
        return Optional(declared.convert(old) if declared.convert else old)

    def _report_evaluation_error(self, error: EvaluationError, source: ValidationRule) -> None:
        subject = (source.message or source.rule).strip()
        if isinstance(error, CostExceeded):
            reason = "no further validation rules will be run due to call cost exceeds limit for rule"
            self._abort_validation(f"'{error}': {reason}: {subject}")
        if isinstance(error, NoSuchOverloadError):
            reason = "call arguments did not match a supported operator, function or macro signature for rule"
            self._report_invalid(f"'{error}': {reason}: {subject}")
        else:
            self._report_invalid(f"{error} evaluating rule: {subject}")

    def _report_violation(self, rule: TypedRule) -> None:
        """Reports a rule that the value breaks."""
        source, at = rule.source, self.field
        if source.field_path:
            with suppress(ValueError):  # a CRD stored by an earlier release may have an invalid fieldPath
                at = self.place.field.child(str(resolve_field_path(source.field_path, self.node.schema)[0]))
        stopped = False
        try:
            detail = (
                self._evaluate_message_expression(rule)
                or source.message.strip()
                or f"failed rule: {source.rule.strip()}"
            )
        except _BudgetExceededError as error:
            detail, stopped = str(error), True
        found = Field(at.name, at.parent)
        kind = self.node.schema.type
        value = self.place.new if kind not in ("object", "array") else OMITTED
        if "1.35" not in at.features:
            value = kind
        if stopped:
            found.report_invalid(kind, detail)
        else:
            _ERROR_REPORTERS_BY_REASON.get(source.reason or "", Field.report_invalid)(found, value, detail)
        if not rule.uses_old_self and self.place.is_unchanged():
            at.warn(str(found.errors[0]), with_path=False)
        else:
            at.errors.extend(found.errors)
        if stopped:
            raise _BudgetExceededError

    def _evaluate_message_expression(self, rule: TypedRule) -> str:
        """Returns the result of the rule's messageExpression, or an empty string if the expression is missing
        or unusable. Raises _BudgetExceededError.
        """
        try:
            program = rule.message_program
        except RuleError:
            return ""
        if program is None:
            return ""
        failure: EvaluationError | None = None
        text: Any = ""
        try:
            text, cost = program.evaluate(self.values)
        except EvaluationError as error:
            cost, failure = error.cost, error
        if not self.budget.spend(cost):
            raise _BudgetExceededError(f"messageExpression evaluation failed {_BUDGET_EXHAUSTED_MESSAGE}")
        if isinstance(failure, CostExceeded):
            reason = (
                "no further validation rules will be run due to call cost exceeds limit for messageExpression"
            )
            raise _BudgetExceededError(f'{reason}: "{rule.source.message_expression}"')
        text = str(text).strip()
        return text if len(text.encode()) <= _MAX_MESSAGE_BYTES and "\n" not in text else ""

    def _report_invalid(self, detail: str) -> None:
        self.field.report_invalid(self.node.schema.type, detail)

    def _abort_validation(self, detail: str) -> None:
        self._report_invalid(detail)
        raise _BudgetExceededError


_ERROR_REPORTERS_BY_REASON: Final[dict[str, Callable[[Field, object, str], None]]] = {
    "FieldValueDuplicate": lambda field, value, _: field.duplicate(value),
    "FieldValueForbidden": lambda field, _, detail: field.forbidden(detail),
    "FieldValueRequired": lambda field, _, detail: field.required(detail),
}
"""Maps a rule's `reason` to the function that reports the corresponding field error."""
