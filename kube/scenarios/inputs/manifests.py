"""Builds the objects for each copy of a workload that a scenario creates, by setting names and resource
requests in the workload's manifests. Does no I/O.
"""

from collections.abc import Callable, Iterable, Sequence
from math import isinf
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import ResourceTable
from kube.api.types.core_v1 import Container, Pod, PodSpec, PodTemplateSpec
from kube.apimachinery import config_files
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.cri.simulated.behaviour import PREFIX, validate_annotation_keys, validate_annotation_value
from kube.kubelet.container import all_containers
from kube.scenarios.inputs.arrivals import TracePodBatch
from kube.scenarios.inputs.references import rename_objects
from kube.scenarios.measuring.collector import WORKLOAD_LABEL

DEFAULT_TASK_POD: Final = Pod(
    spec=PodSpec(containers=(Container(name="task", image="task"),), restart_policy="Never")
)
"""The pod that is created for each row of a trace if the workload has no manifest."""
_TEMPLATE_FIELD_JSON_NAMES: Final = frozendict({"template": "template", "job_template": "jobTemplate"})
"""Maps the Python names of template fields in a spec to their JSON names."""


def prepare_workload_objects(objects: Sequence[Any], workload: str) -> tuple[Any, ...]:
    """Gives each object a name and labels its pods with the workload's name."""

    def add_workload_label(pod: Any) -> Any:
        labels = {**pod.metadata.labels, WORKLOAD_LABEL: workload}
        return replace(pod, metadata=replace(pod.metadata, labels=labels))

    return tuple(
        _transform_pod_template(_with_name(obj, _manifest_base_name(obj) or workload), add_workload_label)
        for obj in objects
    )


def instantiate_workload_copy(
    objects: Sequence[Any], number: int, task: TracePodBatch, table: ResourceTable
) -> tuple[Any, ...]:
    """Returns one copy of a workload's objects, with ``number`` appended to their names. Their pods get the
    duration, priority and requests that ``task`` sets.
    """

    def apply_trace_task_to_pod(pod: Any) -> Any:
        return _apply_trace_task_to_pod(pod, task)

    if len(objects) > 1:
        named = rename_objects(objects, number, table)
    else:
        named = [_with_name(obj, f"{obj.metadata.name}-{number}") for obj in objects]
    if task.duration is None and task.priority is None and not task.requests:
        return tuple(named)
    return tuple(_transform_pod_template(obj, apply_trace_task_to_pod) for obj in named)


def priority_class_name(priority: int) -> str:
    return f"priority-{priority}"


def has_pods(objects: Iterable[Any]) -> bool:
    """Returns whether any of the objects is a pod or has a pod template."""
    return any(isinstance(obj, Pod) or _template_field_name(obj) is not None for obj in objects)


def get_workload_pod_spec(obj: Any) -> PodSpec | None:
    """Returns the spec of a pod or of the object's pod template, or None."""
    if isinstance(obj, Pod | PodTemplateSpec):
        return obj.spec
    name = _template_field_name(obj)
    return None if name is None else get_workload_pod_spec(getattr(obj.spec, name))


def find_invalid_annotation(obj: Any, steps: config_files.Path = ()) -> tuple[config_files.Path, str] | None:
    """Returns the field path and error message of the first invalid simulation annotation, or None. Such an
    annotation would keep the pod's containers from starting.
    """
    if isinstance(obj, Pod | PodTemplateSpec):
        containers = [container.name for container in all_containers(obj.spec)]
        for annotation, text in obj.metadata.annotations.items():
            if annotation.startswith(PREFIX):
                try:
                    validate_annotation_keys({annotation: text}, containers)
                    validate_annotation_value(annotation.removeprefix(PREFIX).partition(".")[0], text)
                except ValueError as error:
                    return (*steps, "metadata", "annotations", annotation), str(error)
        return None
    inner = _template_field_name(obj)
    if inner is None:
        return None
    return find_invalid_annotation(
        getattr(obj.spec, inner), (*steps, "spec", _TEMPLATE_FIELD_JSON_NAMES[inner])
    )


def _manifest_base_name(obj: Any) -> str:
    name: str = obj.metadata.name or obj.metadata.generate_name.rstrip("-")
    return name


def _with_name(obj: Any, name: str) -> Any:
    return replace(obj, metadata=replace(obj.metadata, name=name, generate_name=""))


def _transform_pod_template(obj: Any, change: Callable[[Any], Any]) -> Any:
    """Applies ``change`` to a pod, or to the pod template of any other object, and returns the resulting
    object.
    """
    if isinstance(obj, Pod | PodTemplateSpec):
        return change(obj)
    name = _template_field_name(obj)
    if name is None:
        return obj
    return replace(
        obj, spec=replace(obj.spec, **{name: _transform_pod_template(getattr(obj.spec, name), change)})
    )


def _template_field_name(obj: Any) -> str | None:
    """Returns the name of the spec field that holds the pod or job template, or None."""
    spec: Any = getattr(obj, "spec", None)
    for name in _TEMPLATE_FIELD_JSON_NAMES:
        if isinstance(getattr(getattr(spec, name, None), "metadata", None), ObjectMeta):
            return name
    return None


def _apply_trace_task_to_pod(pod: Any, task: TracePodBatch) -> Any:
    """Applies a trace row's requests, duration and priority to a pod or pod template. The requests go to the
    first container.
    """
    spec, metadata = pod.spec, pod.metadata
    first, *others = spec.containers
    requests = {name: Quantity(amount) for name, amount in task.requests.items()}
    # Extended resources also require limits.
    devices = {name: amount for name, amount in requests.items() if "/" in name}
    resources = replace(
        first.resources,
        requests={**first.resources.requests, **requests},
        limits={**first.resources.limits, **devices},
    )
    spec = replace(spec, containers=(replace(first, resources=resources), *others))
    if task.duration is not None:
        run_time = "forever" if isinf(task.duration) else f"{task.duration}s"
        annotations = {**metadata.annotations, f"{PREFIX}run-time": run_time}
        metadata = replace(metadata, annotations=annotations)
        if isinstance(pod, Pod) and spec.restart_policy == "Always":
            spec = replace(spec, restart_policy="Never")
    if task.priority is not None:
        spec = replace(spec, priority_class_name=priority_class_name(task.priority))
    return replace(pod, metadata=metadata, spec=spec)
