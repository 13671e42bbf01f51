"""Explains why a HorizontalPodAutoscaler does not scale."""

from collections.abc import Iterable, Iterator

from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import Pod
from kube.cri.simulated.behaviour import COROUTINE_ID_PREFIX
from kube.why.evidence import WhyFinding

_USAGE_ANNOTATION = "sim.kube-actors.dev/{}-usage"


def explain_autoscaler(autoscaler: HorizontalPodAutoscaler, pods: Iterable[Pod]) -> Iterator[WhyFinding]:
    sources = (each.resource or each.container_resource for each in autoscaler.spec.metrics)
    annotations = [_USAGE_ANNOTATION.format(each.name) for each in sources if each is not None]
    unmeasured = {
        (status.name, annotation)
        for pod in pods
        for status in pod.status.container_statuses
        if COROUTINE_ID_PREFIX in status.container_id
        for annotation in annotations
        if not any(key.startswith(annotation) for key in pod.metadata.annotations)
    }
    for container, annotation in sorted(unmeasured):
        yield WhyFinding(
            "NoMetrics",
            f"The container {container} is a coroutine, whose usage can't be measured.",
            f"Give its pods the annotation {annotation}, or run it as a process with the rule module:name.",
        )
    for each in autoscaler.status.conditions:
        if (each.type, each.status) in (
            ("AbleToScale", "False"),
            ("ScalingActive", "False"),
            ("ScalingLimited", "True"),
        ):
            yield WhyFinding(each.reason, f"The autoscaler reports: {each.message}.")
