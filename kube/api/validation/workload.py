"""Validation shared by all workloads: selectors, pod templates and replica counts.

Source of the semantics: pkg/apis/apps/validation.
"""

from typing import Any, Final

from kube.api.types.core_v1 import PodTemplateSpec
from kube.api.validation.pod_spec import validate_pod_template_spec
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.apimachinery import labels
from kube.apimachinery.meta.v1 import LabelSelector

SELECTOR_MISMATCH_MESSAGE: Final = "`selector` does not match template `labels`"


def validate_workload_selector(selector: LabelSelector | None, field: Field, empty: str) -> None:
    """Requires a non-empty selector. ``empty`` is the error message for an empty selector."""
    if selector is None:
        field.required()
        return
    validate_label_selector(selector, field)
    if not selector.match_labels and not selector.match_expressions:
        field.report_invalid(selector, empty)


def validate_template_labels(template: PodTemplateSpec, selector: labels.Selector, field: Field) -> None:
    """Reports an error if a non-empty selector does not match the template's labels."""
    if not selector.empty and not selector.matches(template.metadata.labels):
        field.child("metadata", "labels").report_invalid(template.metadata.labels, SELECTOR_MISMATCH_MESSAGE)


def try_parse_selector(selector: LabelSelector | None) -> labels.Selector | None:
    """Parses the selector. Returns None if it is malformed."""
    try:
        return labels.from_label_selector(selector)
    except labels.SelectorError:
        return None


def validate_template(template: PodTemplateSpec, accepted: PodTemplateSpec | None, field: Field) -> None:
    """Validates a pod template, unless it equals ``accepted``, the stored template that already passed validation."""
    if accepted is None or (template is not accepted and template != accepted):
        validate_pod_template_spec(template, field)


def validate_long_running_template(template: PodTemplateSpec, kind: str, field: Field) -> None:
    """Requires restartPolicy Always and forbids activeDeadlineSeconds."""
    policy = template.spec.restart_policy
    if policy != "Always":
        field.child("spec", "restartPolicy").add_not_supported_error(policy, ("Always",))
    if template.spec.active_deadline_seconds is not None:
        at = field.child("spec", "activeDeadlineSeconds")
        at.forbidden(f"activeDeadlineSeconds in {kind} is not Supported")


def validate_replica_counts(
    status: Any, field: Field, *attributes: str, ready: str = "readyReplicas"
) -> None:
    """Checks that the given status counts are at most ``replicas``, and that availableReplicas is at most
    readyReplicas.
    """
    for at, number in field.iter_attribute_paths_and_values(status, *attributes):
        if number > status.replicas:
            at.report_invalid(number, "cannot be greater than status.replicas")
    if status.available_replicas > status.ready_replicas:
        field.child("availableReplicas").report_invalid(
            status.available_replicas, f"cannot be greater than {ready}"
        )


def validate_collision_count(new: int | None, old: int | None, field: Field) -> None:
    if old is not None and (new is None or new < old):
        field.child("collisionCount").report_invalid(new or 0, "cannot be decremented")
