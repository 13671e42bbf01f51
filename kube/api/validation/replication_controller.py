"""Validates ReplicationControllers.

Source of the semantics: pkg/apis/core/validation.
"""

from kube.api.types import core_v1 as v1
from kube.api.validation.pod_spec import validate_pod_template_spec
from kube.api.validation.workload import (
    SELECTOR_MISMATCH_MESSAGE,
    validate_long_running_template,
    validate_replica_counts,
)
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names


def validate_replication_controller(controller: v1.ReplicationController, field: Field) -> None:
    validate_object_meta(controller.metadata, True, names.check_subdomain_unless_prefix, field)
    _validate_spec(controller.spec, field.child("spec"))


def _validate_spec(spec: v1.ReplicationControllerSpec, field: Field) -> None:
    field.child("minReadySeconds").check_non_negative(spec.min_ready_seconds)
    field.require_attributes(spec, "selector")
    if spec.replicas is None:
        field.child("replicas").required()
    else:
        field.child("replicas").check_non_negative(spec.replicas)
    at = field.child("template")
    if spec.template is None:
        at.required()
    else:
        labels = spec.template.metadata.labels
        if any(labels.get(key) != value for key, value in spec.selector.items()):
            at.child("metadata", "labels").report_invalid(labels, SELECTOR_MISMATCH_MESSAGE)
        validate_pod_template_spec(spec.template, at)
        validate_long_running_template(spec.template, "ReplicationController", at)


def validate_replication_controller_update(
    new: v1.ReplicationController, old: v1.ReplicationController, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, field.child("spec"))


def validate_replication_controller_status_update(
    new: v1.ReplicationController, old: v1.ReplicationController, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    shares = ("fully_labeled_replicas", "ready_replicas", "available_replicas")
    field = field.child("status")
    field.check_non_negative_attributes(new.status, "replicas", *shares, "observed_generation")
    validate_replica_counts(new.status, field, *shares)
