"""Validates DaemonSets.

Source of the semantics: pkg/apis/apps/validation, pkg/registry/apps/daemonset/strategy.go, KEP-1591 (maxSurge).
"""

from typing import Final

from kube.api.types import apps_v1
from kube.api.types.core_v1 import PodTemplateSpec
from kube.api.validation import int_or_percent, workload
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_STRATEGIES: Final = ("RollingUpdate", "OnDelete")
_COUNTERS: Final = (
    *("current_number_scheduled", "number_misscheduled", "desired_number_scheduled", "number_ready"),
    *("observed_generation", "updated_number_scheduled", "number_available", "number_unavailable"),
    "collision_count",
)


def validate_daemon_set(daemon_set: apps_v1.DaemonSet, field: Field) -> None:
    validate_object_meta(daemon_set.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(daemon_set.spec, None, field.child("spec"))


def validate_daemon_set_update(new: apps_v1.DaemonSet, old: apps_v1.DaemonSet, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec").check_immutable(new.spec, old.spec, "selector")
    _validate_spec(new.spec, old.spec.template, field.child("spec"))


def _validate_spec(spec: apps_v1.DaemonSetSpec, accepted: PodTemplateSpec | None, field: Field) -> None:
    selector = spec.selector
    validate_label_selector(selector, field.child("selector"))
    selects = workload.try_parse_selector(selector)
    if selects is not None:
        workload.validate_template_labels(spec.template, selects, field.child("template"))
    if selector is not None and not selector.match_labels and not selector.match_expressions:
        field.child("selector").report_invalid(selector, "empty selector is invalid for daemonset")
    workload.validate_template(spec.template, accepted, field.child("template"))
    workload.validate_long_running_template(spec.template, "DaemonSet", field.child("template"))
    field.check_non_negative_attributes(spec, "min_ready_seconds")
    _validate_strategy(spec.update_strategy, field.child("updateStrategy"))
    field.check_non_negative_attributes(spec, "revision_history_limit")


def _validate_strategy(strategy: apps_v1.DaemonSetUpdateStrategy, field: Field) -> None:
    rolling, at = strategy.rolling_update, field.child("rollingUpdate")
    match strategy.type:
        case "OnDelete":
            return
        case "RollingUpdate":
            if rolling is None:
                at.required()
            else:
                _validate_rolling_update(rolling, at)
        case _:
            field.add_not_supported_error(strategy, _STRATEGIES)


def _validate_rolling_update(rolling: apps_v1.RollingUpdateDaemonSet, field: Field) -> None:
    unavailable = 0 if rolling.max_unavailable is None else rolling.max_unavailable
    surge = 0 if rolling.max_surge is None else rolling.max_surge
    amounts = ((unavailable, field.child("maxUnavailable")), (surge, field.child("maxSurge")))
    for amount, at in amounts:
        int_or_percent.validate_positive_int_or_percent(amount, at)
    for amount, at in amounts:
        int_or_percent.validate_not_more_than_100_percent(amount, at)
    has_unavailable, has_surge = (
        int_or_percent.int_or_percent_value(unavailable) != 0,
        int_or_percent.int_or_percent_value(surge) != 0,
    )
    if has_unavailable and has_surge:
        field.child("maxSurge").report_invalid(surge, "may not be set when maxUnavailable is non-zero")
    elif not has_unavailable and not has_surge:
        field.child("maxUnavailable").required("cannot be 0 when maxSurge is 0")


def validate_daemon_set_status_update(new: apps_v1.DaemonSet, old: apps_v1.DaemonSet, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field = field.child("status")
    field.check_non_negative_attributes(new.status, *_COUNTERS)
    workload.validate_collision_count(new.status.collision_count, old.status.collision_count, field)
