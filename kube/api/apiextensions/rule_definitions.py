"""Checks a CRD's CEL validation rules: their fields, their types and their estimated costs.

Semantics: validation.go and cel_validation.go in apiextensions-apiserver's pkg/apis/apiextensions/validation.
"""

import dataclasses
import re
from dataclasses import dataclass, replace
from typing import Final

from kube.api.apiextensions.field_path import resolve_field_path
from kube.api.apiextensions.rule_programs import RuleError, TypedRule, cel_self_type
from kube.api.releases.features import unavailable_cel_functions
from kube.api.types.apiextensions_v1 import JSONSchemaProps, ValidationRule
from kube.api.validation_base.field import Field
from kube.apimachinery.field import FieldError
from kube.cel.ranges import UNLIMITED
from kube.cel.schema.names import escape_property_name
from kube.cel.schema.types import MAX_REQUEST_BYTES
from kube.cel.types import Kind, Type

MAX_COST_PER_RULE: Final = 10_000_000
MAX_COST_PER_SCHEMA: Final = 100_000_000
_REASONS: Final = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
_LINE_BREAK: Final = re.compile("[\n\r]")
_MAX_EXPENSIVE_RULES_SHOWN: Final = 4
"""The number of most expensive rules that are reported when the total cost exceeds the limit."""


def validate_rules(schema: JSONSchemaProps, field: Field, ruled: set[int], faulty: set[int]) -> None:
    """Checks all CEL rules in the schema of a CRD version.

    ``ruled`` holds the ``id()`` of each subschema that contains rules. ``faulty`` holds the ``id()`` of each
    invalid subschema, whose rules are not compiled.
    """
    findings = _RuleValidationState(ruled, faulty)
    declared = None if id(schema) in faulty else cel_self_type(schema, is_root=True)
    _SchemaNodeContext(schema, field, findings, declared).validate()
    for error in findings.errors:
        field.add_error(error)
    if findings.total > MAX_COST_PER_SCHEMA:
        detail = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
        for _, at in sorted(findings.expensive, key=lambda entry: -entry[0])[:_MAX_EXPENSIVE_RULES_SHOWN]:
            at.forbidden(detail)
        subject = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        field.forbidden(_cost_exceeded_message(subject, findings.total, MAX_COST_PER_SCHEMA))


@dataclass
class _RuleValidationState:
    """Collects the compilation errors and total estimated cost of a schema's CEL rules, for reporting after
    the whole schema is checked.
    """

    ruled: set[int]
    faulty: set[int]
    errors: list[FieldError] = dataclasses.field(default_factory=list)
    total: int = 0
    expensive: list[tuple[int, Field]] = dataclasses.field(default_factory=list)


@dataclass(frozen=True)
class _SchemaNodeContext:
    """Describes a subschema of a CRD: its CEL type, and how often it can occur in one object."""

    schema: JSONSchemaProps
    field: Field
    findings: _RuleValidationState
    declared: Type | None
    count: int | None = 1
    """The maximum number of times that this subschema's value can occur in one object, or None if
    unbounded.
    """
    unrelated: Field | None = None
    """The outermost enclosing list whose items can't be matched to their old values, or None. Rules inside
    such a list can't use `oldSelf`.
    """

    def validate(self) -> bool:
        """Validates the CEL rules of this schema and its nested schemas, and returns whether all are
        well-formed. If a nested rule is malformed, this schema's own rules are not compiled.
        """
        results = [part.validate() for part in self._child_contexts()]
        rules = self.schema.x_kubernetes_validations
        at = self.field.child("x-kubernetes-validations")
        before = len(self.field.errors)
        for place, source in at.iter_items(rules):
            _validate_rule_fields(source, self.schema, place)
        if len(self.field.errors) > before or not all(results) or id(self.schema) in self.findings.faulty:
            return False
        if rules:
            self._validate_expressions(
                Field(at.name, at.parent, self.findings.errors, at.warnings, at.features)
            )
        return True

    def _validate_expressions(self, field: Field) -> None:
        declared = self.declared or cel_self_type(self.schema)
        if declared is None:
            error = "failed to construct type information for x-kubernetes-validations rules"
            reason = "unable to convert structural schema to CEL declarations"
            field.internal_error(ValueError(f"internal error: {error}: {reason}"))
            return
        # ``count`` is how often the value can occur. Without a limit in the schema, assume it fills a
        # request.
        count = MAX_REQUEST_BYTES // (declared.min_size + 1) if self.count is None else self.count
        for place, source in field.iter_items(self.schema.x_kubernetes_validations):
            self._validate_rule(
                TypedRule(source, declared, unavailable_cel_functions(field.features)), place, count
            )

    def _child_contexts(self) -> list[_SchemaNodeContext]:
        schema, ruled = self.schema, self.findings.ruled
        parts = []
        entries = schema.additional_properties
        if isinstance(entries, JSONSchemaProps) and id(entries) in ruled:
            at = self.field.child("additionalProperties")
            parts.append(
                self._child_context(entries, at, self._element_type(Kind.MAP), schema.max_properties)
            )
        properties = self.field.child("properties")
        for name, part in schema.properties.items():
            if id(part) not in ruled:
                continue
            known = self.declared.fields.get(escape_property_name(name) or "") if self.declared else None
            parts.append(self._child_context(part, properties.key(name), known.type if known else None, 1))
        if isinstance(schema.items, JSONSchemaProps) and id(schema.items) in ruled:
            items = self._child_context(
                schema.items, self.field.child("items"), self._element_type(Kind.LIST), schema.max_items
            )
            if schema.x_kubernetes_list_type != "map" and not self.unrelated:
                items = replace(items, unrelated=self.field)
            parts.append(items)
        return parts

    def _element_type(self, kind: Kind) -> Type | None:
        return self.declared.parameters[-1] if self.declared and self.declared.kind is kind else None

    def _child_context(
        self, schema: JSONSchemaProps, at: Field, declared: Type | None, most: int | None
    ) -> _SchemaNodeContext:
        count = None if self.count is None or most is None else min(self.count * max(most, 0), UNLIMITED)
        return _SchemaNodeContext(schema, at, self.findings, declared, count, self.unrelated)

    def _validate_rule(self, rule: TypedRule, at: Field, count: int) -> None:
        source, place, uses_old = rule.source, at.child("rule"), False
        try:
            self._check_and_record_rule_cost(
                rule.estimate_cost(rule.program) * count, place, "estimated rule cost"
            )
            uses_old = rule.uses_old_self
            place = at.child("messageExpression")
            if rule.message_program:
                self._check_and_record_rule_cost(
                    rule.estimate_cost(rule.message_program), place, "estimated messageExpression cost"
                )
        except RuleError as error:
            place.report_invalid(source, str(error))
        if not uses_old:
            if source.optional_old_self is not None:
                detail = "may not be set if oldSelf is not used in rule"
                at.child("optionalOldSelf").report_invalid(source.optional_old_self, detail)
        elif self.unrelated:
            detail = (
                f"oldSelf cannot be used on the uncorrelatable portion of the schema within {self.unrelated}"
            )
            at.child("rule").report_invalid(source.rule, detail)

    def _check_and_record_rule_cost(self, cost: int, at: Field, subject: str) -> None:
        cost = min(cost, UNLIMITED)
        if cost > MAX_COST_PER_RULE:
            at.forbidden(_cost_exceeded_message(subject, cost, MAX_COST_PER_RULE))
        self.findings.total = min(self.findings.total + cost, UNLIMITED)
        if cost >= MAX_COST_PER_SCHEMA // 100:
            self.findings.expensive.append((cost, Field(at.name, at.parent, self.field.errors, at.warnings)))


def _cost_exceeded_message(subject: str, cost: int, most: int) -> str:
    factor = cost / most
    shown = "more than 100x" if factor > 100 else f"{factor:.6f}x" if factor < 1.5 else f"{factor:.1f}x"
    advice = "adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared"
    return f"{subject} exceeds budget by factor of {shown} (try simplifying the rule, or {advice})"


def _validate_rule_fields(source: ValidationRule, schema: JSONSchemaProps, field: Field) -> None:
    rule, message = source.rule.strip(), source.message.strip()
    if not rule:
        field.child("rule").required("rule is not specified")
    elif source.message and not message:
        field.child("message").report_invalid(source.message, "must be non-empty if specified")
    elif _LINE_BREAK.search(message):
        field.child("message").report_invalid(source.message, "must not contain line breaks")
    elif _LINE_BREAK.search(rule) and not message:
        field.child("message").required("message must be specified if rule contains line breaks")
    if source.message_expression and not source.message_expression.strip():
        field.child("messageExpression").required("messageExpression must be non-empty if specified")
    field.child("reason").check_enum(source.reason, _REASONS)
    if source.field_path:
        _validate_path(source.field_path, schema, field.child("fieldPath"))


def _validate_path(path: str, schema: JSONSchemaProps, field: Field) -> None:
    if not path.strip():
        field.report_invalid(path, "must be non-empty if specified")
    if _LINE_BREAK.search(path):
        field.report_invalid(path, "must not contain line breaks")
    try:
        resolve_field_path(path, schema)
    except ValueError:
        field.report_invalid(path, "must be a valid path")
