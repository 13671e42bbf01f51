"""Validates Deployments and ReplicaSets.

Source of the semantics: pkg/apis/apps/validation, pkg/registry/apps/{deployment,replicaset}/strategy.go.
"""

from typing import Final

from kube.api.types import apps_v1
from kube.api.types.core_v1 import PodTemplateSpec
from kube.api.validation import int_or_percent, workload
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import LabelSelector

_EMPTY_SELECTOR: Final = "empty selector is invalid for deployment"
_STRATEGIES: Final = ("Recreate", "RollingUpdate")


def validate_deployment(deployment: apps_v1.Deployment, field: Field) -> None:
    validate_object_meta(deployment.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(deployment.spec, None, field.child("spec"))


def validate_deployment_update(new: apps_v1.Deployment, old: apps_v1.Deployment, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, old.spec.template, field.child("spec"))
    field.child("spec").check_immutable(new.spec, old.spec, "selector")


def _validate_spec(spec: apps_v1.DeploymentSpec, accepted: PodTemplateSpec | None, field: Field) -> None:
    field.check_non_negative_attributes(spec, "replicas")
    _validate_selector_and_template(spec.selector, spec.template, accepted, field)
    _validate_strategy(spec.strategy, field.child("strategy"))
    field.check_non_negative_attributes(spec, "min_ready_seconds", "revision_history_limit")
    deadline = spec.progress_deadline_seconds
    if deadline is not None:
        at = field.child("progressDeadlineSeconds")
        at.check_non_negative(deadline)
        if deadline <= spec.min_ready_seconds:
            at.report_invalid(deadline, "must be greater than minReadySeconds")


def _validate_selector_and_template(
    selector: LabelSelector | None, template: PodTemplateSpec, accepted: PodTemplateSpec | None, field: Field
) -> None:
    workload.validate_workload_selector(selector, field.child("selector"), _EMPTY_SELECTOR)
    selects = workload.try_parse_selector(selector)
    if selects is None:
        field.child("selector").report_invalid(selector, "invalid label selector")
        return
    workload.validate_template_labels(template, selects, field.child("template"))
    workload.validate_template(template, accepted, field.child("template"))
    workload.validate_long_running_template(template, "ReplicaSet", field.child("template"))


def _validate_strategy(strategy: apps_v1.DeploymentStrategy, field: Field) -> None:
    rolling, at = strategy.rolling_update, field.child("rollingUpdate")
    match strategy.type:
        case "Recreate":
            if rolling is not None:
                at.forbidden("may not be specified when strategy `type` is 'Recreate'")
        case "RollingUpdate":
            if rolling is None:
                at.required("this should be defaulted and never be nil")
            else:
                _validate_rolling_update(rolling, at)
        case _:
            field.add_not_supported_error(strategy, _STRATEGIES)


def _validate_rolling_update(rolling: apps_v1.RollingUpdateDeployment, field: Field) -> None:
    unavailable = 0 if rolling.max_unavailable is None else rolling.max_unavailable
    surge = 0 if rolling.max_surge is None else rolling.max_surge
    at = field.child("maxUnavailable")
    int_or_percent.validate_positive_int_or_percent(unavailable, at)
    int_or_percent.validate_positive_int_or_percent(surge, field.child("maxSurge"))
    if (
        int_or_percent.int_or_percent_value(unavailable) == 0
        and int_or_percent.int_or_percent_value(surge) == 0
    ):
        at.report_invalid(unavailable, "may not be 0 when `maxSurge` is 0")
    int_or_percent.validate_not_more_than_100_percent(unavailable, at)


def validate_deployment_status_update(new: apps_v1.Deployment, old: apps_v1.Deployment, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    status, field = new.status, field.child("status")
    shares = ("updated_replicas", "ready_replicas", "available_replicas")
    field.check_non_negative_attributes(status, "observed_generation", "replicas", *shares)
    field.check_non_negative_attributes(
        status, "unavailable_replicas", "terminating_replicas", "collision_count"
    )
    workload.validate_replica_counts(status, field, *shares)
    workload.validate_collision_count(status.collision_count, old.status.collision_count, field)


def validate_replica_set(replica_set: apps_v1.ReplicaSet, field: Field) -> None:
    validate_object_meta(replica_set.metadata, True, names.name_is_dns_subdomain, field)
    _validate_replica_set_spec(replica_set.spec, None, field.child("spec"))


def validate_replica_set_update(new: apps_v1.ReplicaSet, old: apps_v1.ReplicaSet, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_replica_set_spec(new.spec, old.spec.template, field.child("spec"))
    field.child("spec").check_immutable(new.spec, old.spec, "selector")


def _validate_replica_set_spec(
    spec: apps_v1.ReplicaSetSpec, accepted: PodTemplateSpec | None, field: Field
) -> None:
    field.check_non_negative_attributes(spec, "replicas", "min_ready_seconds")
    _validate_selector_and_template(spec.selector, spec.template, accepted, field)


def validate_replica_set_status_update(
    new: apps_v1.ReplicaSet, old: apps_v1.ReplicaSet, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    status, field = new.status, field.child("status")
    shares = ("fully_labeled_replicas", "ready_replicas", "available_replicas")
    field.check_non_negative_attributes(
        status, "replicas", *shares, "terminating_replicas", "observed_generation"
    )
    workload.validate_replica_counts(status, field, *shares)
