"""Validates a Job's pod failure policy, success policy and pod replacement policy.

Source of the semantics: pkg/apis/batch/validation; KEP-3329, KEP-3998, KEP-3939.
"""

from collections.abc import Sequence
from typing import Final

from kube.api.types import batch_v1
from kube.api.validation.job_indexes import MalformedIndexListError, count_indexes
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.field import OMITTED
from kube.apimachinery.gofmt import quote_all

INDEXED: Final = "Indexed"
MAX_RULES: Final = 20
MAX_EXIT_CODES: Final = 255
MAX_CONDITION_PATTERNS: Final = 20
MAX_SUCCEEDED_INDEXES: Final = 64 * 1024

_ACTIONS: Final = ("Count", "FailIndex", "FailJob", "Ignore")
_OPERATORS: Final = ("In", "NotIn")
_CONDITION_STATUSES: Final = ("False", "True", "Unknown")
_POD_REPLACEMENT_POLICIES: Final = ("Failed", "TerminatingOrFailed")
_UNKNOWN_CONTAINER: Final = "must be one of the container or initContainer names in the pod template"


def _validate_choice(value: str, choices: tuple[str, ...], field: Field) -> None:
    if not value:
        field.required(f"valid values: {quote_all(choices)}")
    elif value not in choices:
        field.add_not_supported_error(value, choices)


def validate_pod_failure_policy(
    policy: batch_v1.PodFailurePolicy, spec: batch_v1.JobSpec, field: Field
) -> None:
    at = field.child("rules")
    at.check_max_items(policy.rules, MAX_RULES)
    pod = spec.template.spec
    containers = {container.name for container in (*pod.containers, *pod.init_containers)}
    for rule_field, rule in at.iter_items(policy.rules):
        _validate_rule(rule, spec, containers, rule_field)


def _validate_rule(
    rule: batch_v1.PodFailurePolicyRule, spec: batch_v1.JobSpec, containers: set[str], field: Field
) -> None:
    action = field.child("action")
    _validate_choice(rule.action, _ACTIONS, action)
    if rule.action == "FailIndex" and spec.backoff_limit_per_index is None:
        action.report_invalid(rule.action, "requires the backoffLimitPerIndex to be set")
    codes, patterns = rule.on_exit_codes, rule.on_pod_conditions
    if codes is not None:
        _validate_exit_codes(codes, containers, field.child("onExitCodes"))
    if patterns:
        _validate_pod_condition_patterns(patterns, field.child("onPodConditions"))
    if codes is not None and patterns:
        field.report_invalid(OMITTED, "specifying both OnExitCodes and OnPodConditions is not supported")
    if codes is None and not patterns:
        field.report_invalid(OMITTED, "specifying one of OnExitCodes and OnPodConditions is required")


def _validate_pod_condition_patterns(
    patterns: Sequence[batch_v1.PodFailurePolicyOnPodConditionsPattern], field: Field
) -> None:
    field.check_max_items(patterns, MAX_CONDITION_PATTERNS)
    for at, pattern in field.iter_items(patterns):
        at.child("type").check(pattern.type, names.check_label_key)
        _validate_choice(pattern.status, _CONDITION_STATUSES, at.child("status"))


def _validate_exit_codes(
    codes: batch_v1.PodFailurePolicyOnExitCodesRequirement, containers: set[str], field: Field
) -> None:
    _validate_choice(codes.operator, _OPERATORS, field.child("operator"))
    if codes.container_name is not None and codes.container_name not in containers:
        field.child("containerName").report_invalid(codes.container_name, _UNKNOWN_CONTAINER)
    values, at = codes.values, field.child("values")
    if not values:
        at.report_invalid(values, "at least one value is required")
    elif len(values) > MAX_EXIT_CODES:
        at.add_too_many_error(len(values), MAX_EXIT_CODES)
    for i, code in enumerate(values):
        if codes.operator == "In" and code == 0:
            at.index(i).report_invalid(code, "must not be 0 for the In operator")
        if code in values[:i]:
            at.index(i).duplicate(code)
    if tuple(sorted(values)) != values:
        at.report_invalid(values, "must be ordered")


def validate_success_policy(policy: batch_v1.SuccessPolicy, completions: int, field: Field) -> None:
    at = field.child("rules")
    if not policy.rules:
        at.required("at least one rules must be specified when the successPolicy is specified")
    at.check_max_items(policy.rules, MAX_RULES)
    for rule_field, rule in at.iter_items(policy.rules):
        _validate_success_rule(rule, completions, rule_field)


def _validate_success_rule(rule: batch_v1.SuccessPolicyRule, completions: int, field: Field) -> None:
    count, indexes = rule.succeeded_count, rule.succeeded_indexes
    if count is None and indexes is None:
        field.required("at least one of succeededCount or succeededIndexes must be specified")
    total = 0
    if indexes is not None:
        at = field.child("succeededIndexes")
        at.check_max_bytes(indexes, MAX_SUCCEEDED_INDEXES)
        try:
            total = count_indexes(indexes, completions)
        except MalformedIndexListError as error:
            at.report_invalid(indexes, f"error parsing succeededIndexes: {error}")
    if count is None:
        return
    at = field.child("succeededCount")
    at.check_non_negative(count)
    if count > completions:
        detail = f"must be less than or equal to {completions} (the number of specified completions)"
        at.report_invalid(count, detail)
    if indexes is not None and count > total:
        detail = (
            f"must be less than or equal to {total} "
            "(the number of indexes in the specified succeededIndexes field)"
        )
        at.report_invalid(count, detail)


def validate_pod_replacement_policy(spec: batch_v1.JobSpec, field: Field) -> None:
    policy = spec.pod_replacement_policy
    allowed = _POD_REPLACEMENT_POLICIES if spec.pod_failure_policy is None else ("Failed",)
    field.check_enum(policy, allowed)
