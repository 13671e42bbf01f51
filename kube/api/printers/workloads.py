"""Printers for Deployments, Jobs and other workloads, and related objects such as autoscalers."""

from collections.abc import Callable
from operator import attrgetter
from typing import Any, Final

from kube.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    PLAIN_NAME,
    Column,
    Printers,
    build_column,
    build_time_column,
    format_labels,
    format_time_since,
    make_optional_field_formatter,
    make_table_printer,
    printer_with_name_and_age,
)
from kube.api.printers.duration import human_duration
from kube.api.types import apps_v1, autoscaling_v2
from kube.api.types.batch_v1 import Job
from kube.apimachinery.labels import SelectorError, format_label_selector, from_label_selector
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import to_seconds


def _container_columns(template: Callable[[Any], Any], *, wide: bool = True) -> tuple[Column, Column]:
    """Returns the Containers and Images columns. ``template`` returns an object's pod template, or None."""

    def make_formatter(attribute: str) -> Callable[[Any], str]:
        def format_cell(obj: Any) -> str:
            found = template(obj)
            return (
                "" if found is None else ",".join(getattr(each, attribute) for each in found.spec.containers)
            )

        return format_cell

    return (
        build_column("Containers", "Names of the template's containers.", make_formatter("name"), wide=wide),
        build_column("Images", "Images of the template's containers.", make_formatter("image"), wide=wide),
    )


def _build_selector_column(value: Callable[[Any], str]) -> Column:
    return build_column("Selector", "Selects the pods that belong to the object.", value, wide=True)


_CONTAINERS: Final = _container_columns(attrgetter("spec.template"))
_TEMPLATE_COLUMNS: Final = (
    *_CONTAINERS,
    _build_selector_column(lambda obj: format_label_selector(obj.spec.selector)),
)


def _deployment_selector(obj: apps_v1.Deployment) -> str:
    try:
        return str(from_label_selector(obj.spec.selector))
    except SelectorError:
        return "<invalid>"


def _format_revision_owner(obj: apps_v1.ControllerRevision) -> str:
    owner = controller_of(obj.metadata)
    if owner is None:
        return NONE
    group = owner.api_version.rpartition("/")[0]
    kind = f"{owner.kind}.{group}" if group else owner.kind
    return f"{kind.lower()}/{owner.name}"


_JOB_STATES: Final = (
    ("Complete", "Complete"),
    ("Failed", "Failed"),
    # The empty type matches a Job that is being deleted.
    ("", "Terminating"),
    ("Suspended", "Suspended"),
    ("FailureTarget", "FailureTarget"),
    ("SuccessCriteriaMet", "SuccessCriteriaMet"),
)
"""Pairs of (Job condition type, text in the Status column). The first match wins."""


def _job_state(obj: Job) -> str:
    conditions = {condition.type: condition.status for condition in reversed(obj.status.conditions)}
    for condition, state in _JOB_STATES:
        if conditions.get(condition) == "True" or (not condition and obj.metadata.deletion_timestamp):
            return state
    return "Running"


def _format_job_completions(obj: Job) -> str:
    if obj.spec.completions is not None:
        return f"{obj.status.succeeded}/{obj.spec.completions}"
    parallelism = obj.spec.parallelism or 0
    return f"{obj.status.succeeded}/1 of {parallelism}" if parallelism > 1 else f"{obj.status.succeeded}/1"


def _job_duration(obj: Job, now: float) -> str:
    if not obj.status.start_time:
        return ""
    end = to_seconds(obj.status.completion_time) if obj.status.completion_time else now
    return human_duration(end - to_seconds(obj.status.start_time))


_METRIC_SOURCES: Final = frozendict(
    {
        "External": ("external", False, True),
        "Pods": ("pods", False, False),
        "Object": ("object", False, True),
        "Resource": ("resource", True, False),
        "ContainerResource": ("container_resource", True, False),
    }
)
"""Maps each HPA metric type to (attribute in the spec, is a resource such as CPU, allows a Value target)."""


def _format_quantity(value: Quantity | None) -> str:
    return "<nil>" if value is None else value


def _format_percent(value: int | None, otherwise: str) -> str:
    return otherwise if value is None else f"{value}%"


def _format_metric(spec: autoscaling_v2.MetricSpec, status: autoscaling_v2.MetricStatus | None) -> str:
    if spec.type not in _METRIC_SOURCES:
        return "<unknown type>"
    attribute, is_resource, has_total = _METRIC_SOURCES[spec.type]
    source: Any = getattr(spec, attribute)
    seen: Any = getattr(status, attribute) if status is not None else None
    target: autoscaling_v2.MetricTarget = source.target
    current: autoscaling_v2.MetricValueStatus | None = seen.current if seen is not None else None
    if is_resource and target.average_value is None:
        used = _format_percent(current.average_utilization if current else None, "<unknown>")
        return f"{source.name}: {used}/{_format_percent(target.average_utilization, '<auto>')}"
    if has_total and target.average_value is None:
        return (
            f"{_format_quantity(current.value) if current else '<unknown>'}/{_format_quantity(target.value)}"
        )
    if has_total:
        average = current.average_value if current else None
        return f"{average or '<unknown>'}/{_format_quantity(target.average_value)} (avg)"
    text = f"{_format_quantity(current.average_value) if current else '<unknown>'}/{_format_quantity(target.average_value)}"
    return f"{source.name}: {text}" if is_resource else text


def _format_metrics(obj: autoscaling_v2.HorizontalPodAutoscaler, limit: int = 2) -> str:
    specs, statuses = obj.spec.metrics, obj.status.current_metrics
    if not specs:
        return NONE
    texts = [
        _format_metric(spec, statuses[index] if index < len(statuses) else None)
        for index, spec in enumerate(specs)
    ]
    text = ", ".join(texts[:limit])
    return f"{text} + {len(texts) - limit} more..." if len(texts) > limit else text


_REPLICAS: Final = (
    build_column(
        "Desired", "Replicas that the spec asks for.", lambda obj: obj.spec.replicas or 0, "integer"
    ),
    build_column("Current", "Replicas that exist.", "status.replicas", "integer"),
    build_column("Ready", "Replicas that are ready.", "status.ready_replicas", "integer"),
)
_READY: Final = build_column(
    "Ready",
    "Ready replicas out of those asked for.",
    lambda obj: f"{obj.status.ready_replicas}/{obj.spec.replicas or 0}",
)

PRINTERS: Final[Printers] = {
    ("apps", "Deployment"): make_table_printer(
        NAME,
        _READY,
        build_column("Up-to-date", "Replicas of the current template.", "status.updated_replicas"),
        build_column(
            "Available", "Replicas that have been ready for long enough.", "status.available_replicas"
        ),
        AGE,
        *_CONTAINERS,
        _build_selector_column(_deployment_selector),
    ),
    ("apps", "ReplicaSet"): make_table_printer(NAME, *_REPLICAS, AGE, *_TEMPLATE_COLUMNS),
    ("", "ReplicationController"): make_table_printer(
        NAME,
        *_REPLICAS,
        AGE,
        *_CONTAINERS,
        _build_selector_column(lambda obj: format_labels(obj.spec.selector)),
    ),
    ("apps", "DaemonSet"): make_table_printer(
        NAME,
        build_column(
            "Desired", "Nodes that should run the daemon.", "status.desired_number_scheduled", "integer"
        ),
        build_column(
            "Current", "Nodes that run it and should.", "status.current_number_scheduled", "integer"
        ),
        build_column("Ready", "Nodes whose daemon is ready.", "status.number_ready", "integer"),
        build_column(
            "Up-to-date", "Nodes that run the current template.", "status.updated_number_scheduled", "integer"
        ),
        build_column(
            "Available",
            "Nodes whose daemon has been ready for long enough.",
            "status.number_available",
            "integer",
        ),
        build_column(
            "Node Selector",
            "Labels of the nodes that are meant.",
            lambda obj: format_labels(obj.spec.template.spec.node_selector),
        ),
        AGE,
        *_TEMPLATE_COLUMNS,
    ),
    ("apps", "StatefulSet"): make_table_printer(NAME, _READY, AGE, *_CONTAINERS),
    ("apps", "ControllerRevision"): printer_with_name_and_age(
        build_column("Controller", "The owner of the revision.", _format_revision_owner),
        build_column("Revision", "Its number in the history.", "revision"),
    ),
    ("batch", "Job"): make_table_printer(
        NAME,
        build_column("Status", "What the conditions add up to.", _job_state),
        build_column("Completions", "Pods that succeeded out of those asked for.", _format_job_completions),
        build_time_column("Duration", "How long the job has run, or ran.", _job_duration),
        AGE,
        *_TEMPLATE_COLUMNS,
    ),
    ("batch", "CronJob"): make_table_printer(
        NAME,
        build_column("Schedule", "When jobs are started, in cron's notation.", "spec.schedule"),
        build_column(
            "Timezone",
            "The zone that the schedule is read in.",
            make_optional_field_formatter("spec.time_zone", NONE),
        ),
        build_column(
            "Suspend",
            "Whether no further jobs are started.",
            make_optional_field_formatter("spec.suspend"),
            "boolean",
        ),
        build_column("Active", "Jobs that are running.", lambda obj: len(obj.status.active), "integer"),
        build_time_column(
            "Last Schedule",
            "Time since a job was last due.",
            lambda obj, now: (
                format_time_since(last, now) if (last := obj.status.last_schedule_time) else NONE
            ),
        ),
        AGE,
        *_container_columns(attrgetter("spec.job_template.spec.template")),
        _build_selector_column(lambda obj: format_label_selector(obj.spec.job_template.spec.selector)),
    ),
    ("", "PodTemplate"): make_table_printer(
        NAME,
        *_container_columns(attrgetter("template"), wide=False),
        build_column(
            "Pod Labels",
            "Labels that pods of the template get.",
            lambda obj: format_labels(obj.template.metadata.labels),
        ),
    ),
    ("policy", "PodDisruptionBudget"): printer_with_name_and_age(
        build_column(
            "Min Available",
            "Pods that must stay available.",
            make_optional_field_formatter("spec.min_available", "N/A"),
        ),
        build_column(
            "Max Unavailable",
            "Pods that may be unavailable.",
            make_optional_field_formatter("spec.max_unavailable", "N/A"),
        ),
        build_column(
            "Allowed Disruptions", "Pods that may be evicted now.", "status.disruptions_allowed", "integer"
        ),
    ),
    ("autoscaling", "Scale"): make_table_printer(
        PLAIN_NAME,
        build_column("Desired", "Replicas asked for.", "spec.replicas", "integer"),
        build_column("Available", "Replicas seen.", "status.replicas", "integer"),
        AGE,
    ),
    ("autoscaling", "HorizontalPodAutoscaler"): printer_with_name_and_age(
        build_column(
            "Reference",
            "The object that is scaled.",
            lambda obj: f"{obj.spec.scale_target_ref.kind}/{obj.spec.scale_target_ref.name}",
        ),
        build_column("Targets", "The metrics that decide, each as current and target.", _format_metrics),
        build_column(
            "MinPods", "Lower limit of replicas.", make_optional_field_formatter("spec.min_replicas")
        ),
        build_column("MaxPods", "Upper limit of replicas.", "spec.max_replicas"),
        build_column("Replicas", "Replicas as last seen.", "status.current_replicas"),
    ),
}
