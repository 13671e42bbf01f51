"""The rules of ValidatingAdmissionPolicies and their bindings.

Source of the semantics: pkg/apis/admissionregistration/validation, KEP-3488.
"""

import re
from collections.abc import Sequence
from typing import Final

from kube.api.types import admissionregistration_v1 as admission
from kube.api.validation import admission_rules
from kube.api.validation.admission_expressions import ExpressionValidator
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.jsonpath import JSONPathError, parse_jsonpath
from kube.cel.syntax.words import RESERVED_AND_KEYWORDS
from kube.cel.types import BOOL, NULL, STRING

Spec = admission.ValidatingAdmissionPolicySpec | admission.MutatingAdmissionPolicySpec

MAX_AUDIT_ANNOTATIONS: Final = 20
MAX_VALUE_EXPRESSION_BYTES: Final = 5 * 1024
_REASONS: Final = ("Forbidden", "Invalid", "RequestEntityTooLarge")
_ACTIONS: Final = ("Audit", "Deny", "Warn")
_NOT_FOUND_ACTIONS: Final = ("Deny", "Allow")
_IDENTIFIER: Final = re.compile(r"[_a-zA-Z][_a-zA-Z0-9]*")
_NO_VALIDATIONS_MESSAGE: Final = "validations or auditAnnotations must contain at least one item"
_NAME_AND_SELECTOR_MESSAGE: Final = "name and selector are mutually exclusive"


def validate_policy(policy: admission.ValidatingAdmissionPolicy, field: Field) -> None:
    validate_object_meta(policy.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    _validate_spec(policy, None, field.child("spec"))


def validate_policy_update(
    new: admission.ValidatingAdmissionPolicy,
    old: admission.ValidatingAdmissionPolicy,
    field: Field,
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    validate_object_meta(new.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    _validate_spec(new, old.spec, field.child("spec"))


def validate_policy_status_update(
    new: admission.ValidatingAdmissionPolicy,
    old: admission.ValidatingAdmissionPolicy,
    field: Field,
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    status, at = new.status, field.child("status")
    if status.type_checking is not None:
        warnings = status.type_checking.expression_warnings
        for warning_at, warning in at.child("typeChecking", "expressionWarnings").iter_items(warnings):
            warning_at.require_attributes(warning, "warning", "field_ref")
            try:
                parse_jsonpath(warning.field_ref.strip())
            except JSONPathError as error:
                warning_at.child("fieldRef").report_invalid(warning.field_ref, f"invalid JSONPath: {error}")
    validate_conditions(status.conditions, at.child("conditions"))


def validate_common_policy_fields(spec: Spec, old: Spec | None, field: Field) -> ExpressionValidator:
    """Validates the fields common to validating and mutating policies. Returns the validator for the policy's
    remaining expressions.
    """
    params, is_mutating = spec.param_kind is not None, isinstance(spec, admission.MutatingAdmissionPolicySpec)
    field.check_enum_attributes(spec, failure_policy=admission_rules.FAILURE_POLICIES)
    if spec.param_kind is not None:
        _validate_param_kind(spec.param_kind, field.child("paramKind"))
    at = field.child("matchConstraints")
    if spec.match_constraints is None:
        at.required()
    else:
        _validate_match_resources(spec.match_constraints, at)
        at.require_attributes(spec.match_constraints, "resource_rules")
        if is_mutating:
            validate_mutating_policy_operations(spec.match_constraints, at)
    if old is None or (spec.param_kind, spec.match_conditions) != (old.param_kind, old.match_conditions):
        admission_rules.validate_match_conditions(
            spec.match_conditions, field.child("matchConditions"), params=params
        )
    expressions = ExpressionValidator(params=params, composed=is_mutating or bool(spec.variables))
    for at, variable in field.child("variables").iter_items(spec.variables):
        _validate_variable(variable, expressions, at)
    return expressions


def validate_mutating_policy_operations(match: admission.MatchResources, field: Field) -> None:
    """Checks that a mutating policy only matches operations that it can mutate, which excludes DELETE."""
    for rule in match.resource_rules:
        for operation in rule.operations:
            field.child("resourceRules", "operations").check_enum(
                operation, ("*", "CONNECT", "CREATE", "UPDATE")
            )


def _validate_spec(policy: admission.ValidatingAdmissionPolicy, old: Spec | None, field: Field) -> None:
    spec = policy.spec
    expressions = validate_common_policy_fields(spec, old, field)
    if not spec.validations and not spec.audit_annotations:
        field.child("validations").required(_NO_VALIDATIONS_MESSAGE)
        field.child("auditAnnotations").required(_NO_VALIDATIONS_MESSAGE)
    for at, validation in field.child("validations").iter_items(spec.validations):
        _validate_cel_validation_rule(validation, expressions, at)
    _validate_audit_annotations(policy, expressions, field.child("auditAnnotations"))


def _validate_param_kind(kind: admission.ParamKind, field: Field) -> None:
    at, text = field.child("apiVersion"), kind.api_version
    group, _, version = text.rpartition("/")
    if not text:
        at.required()
    elif text.count("/") > 1:
        at.report_invalid(text, f"unexpected GroupVersion string: {text}")
    else:
        if group:
            at.check_with_single_joined_error(group, names.check_dns1123_subdomain)
        if version:
            at.check_with_single_joined_error(version, names.check_dns1035_label)
        else:
            at.report_invalid(text, "version must be specified")
    field.require_attributes(kind, "kind")
    admission_rules.validate_kind(kind.kind, field.child("kind"))


def _validate_match_resources(match: admission.MatchResources, field: Field) -> None:
    field.check_enum_attributes(match, match_policy=admission_rules.MATCH_POLICIES)
    for at, selector in field.iter_attribute_paths_and_values(match, "namespace_selector", "object_selector"):
        if selector is None:
            at.required()
        else:
            validate_label_selector(selector, at)
    for rules_field, rules in field.iter_attribute_paths_and_values(
        match, "resource_rules", "exclude_resource_rules"
    ):
        rules_field.validate_each(rules, admission_rules.validate_named_rule)


def _validate_variable(variable: admission.Variable, expressions: ExpressionValidator, field: Field) -> None:
    if not variable.name.strip():
        field.child("name").required("name is not specified")
    elif not _IDENTIFIER.fullmatch(variable.name) or variable.name in RESERVED_AND_KEYWORDS:
        field.child("name").report_invalid(variable.name, "must be a valid CEL identifier")
    if not variable.expression.strip():
        field.child("expression").required("expression is not specified")
    else:
        expressions.define_variable(variable.name, variable.expression, field.child("expression"))


def _validate_cel_validation_rule(
    validation: admission.Validation, expressions: ExpressionValidator, field: Field
) -> None:
    if not validation.expression.strip():
        field.child("expression").required("expression is not specified")
    else:
        expressions.check(validation.expression, (BOOL,), field.child("expression"))
    text, at = validation.message_expression, field.child("messageExpression")
    if text and not text.strip():
        at.report_invalid(text, "must be non-empty if specified")
    elif text:
        expressions.check(text, (STRING,), at, authorizer=False)
    message, at = validation.message, field.child("message")
    if message and not message.strip():
        at.report_invalid(message, "must be non-empty if specified")
    elif set("\n\r").intersection(message.strip()):
        at.report_invalid(message, "must not contain line breaks")
    field.check_enum_attributes(validation, reason=_REASONS)


def _validate_audit_annotations(
    policy: admission.ValidatingAdmissionPolicy, expressions: ExpressionValidator, field: Field
) -> None:
    annotations, name = policy.spec.audit_annotations, policy.metadata.name
    if len(annotations) > MAX_AUDIT_ANNOTATIONS:
        field.report_invalid(annotations, f"must not have more than {MAX_AUDIT_ANNOTATIONS} auditAnnotations")
    seen: set[str] = set()
    for annotation_field, annotation in field.iter_items(annotations):
        at = annotation_field.child("key")
        if name:
            at.check(f"{name}/{annotation.key}", names.check_label_key)
        else:
            at.report_invalid(annotation.key, "requires metadata.name be non-empty")
        expression, place = annotation.value_expression.strip(), annotation_field.child("valueExpression")
        if not expression:
            place.required("valueExpression is not specified")
        elif names.exceeds_utf8_byte_limit(expression, MAX_VALUE_EXPRESSION_BYTES):
            place.required(f"must not exceed {MAX_VALUE_EXPRESSION_BYTES} bytes in length")
        else:
            expressions.check(expression, (STRING, NULL), place, shown=annotation.value_expression)
        at.check_unique(annotation.key, seen)


def validate_binding(binding: admission.ValidatingAdmissionPolicyBinding, field: Field) -> None:
    validate_object_meta(binding.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True)
    validate_binding_spec(binding.spec, field.child("spec"))
    _validate_actions(binding.spec.validation_actions, field.child("spec", "validationActions"))


def validate_binding_spec(
    spec: admission.ValidatingAdmissionPolicyBindingSpec | admission.MutatingAdmissionPolicyBindingSpec,
    field: Field,
) -> None:
    at = field.child("policyName")
    at.check_required(spec.policy_name, names.name_is_dns_subdomain)
    if spec.param_ref is not None:
        _validate_param_ref(spec.param_ref, field.child("paramRef"))
    if spec.match_resources is not None:
        _validate_match_resources(spec.match_resources, field.child("matchResources"))


def _validate_param_ref(ref: admission.ParamRef, field: Field) -> None:
    name, selector = ref.name, ref.selector
    if name:
        field.child("name").check(name, names.check_path_segment_name)
    if name and selector is not None:
        field.child("name").forbidden(_NAME_AND_SELECTOR_MESSAGE)
    validate_label_selector(selector, field.child("selector"))
    if name and selector is not None:
        field.child("selector").forbidden(_NAME_AND_SELECTOR_MESSAGE)
    if not name and selector is None:
        field.required("one of name or selector must be specified")
    field.child("parameterNotFoundAction").require_one_of(
        ref.parameter_not_found_action or "", _NOT_FOUND_ACTIONS
    )


def _validate_actions(actions: Sequence[str], field: Field) -> None:
    for i, action in enumerate(actions):
        if action not in _ACTIONS:
            field.index(i).add_not_supported_error(action, _ACTIONS)
        if action in actions[:i]:
            field.index(i).duplicate(action)
    if "Deny" in actions and "Warn" in actions:
        detail = (
            "must not contain both Deny and Warn (repeating the same validation failure information in the API "
            "response and headers serves no purpose)"
        )
        field.report_invalid(actions, detail)
    if not actions:
        field.required("at least one validation action is required")
