"""The ``/metrics/resource`` endpoint, from which metrics-server scrapes node and pod usage.

Names, labels and semantics: pkg/kubelet/metrics/collectors/resource_metrics.go.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from kube.api.helpers.pods import running_since
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import to_seconds
from kube.base.metrics import Metrics, Sample
from kube.cri.stats import PodSandboxStats, RuntimeContainerStats
from kube.kubelet.stats.usage import NodeUsage

_POD_LABELS: Final = ("pod", "namespace")
_CONTAINER_LABELS: Final = ("container", "pod", "namespace")

Owner = tuple[tuple[str, ...], NodeUsage | PodSandboxStats | RuntimeContainerStats]
"""The label values and the usage of a node, pod or container."""


def render_resource_metrics(usage: NodeUsage | None) -> bytes:
    """Render /metrics/resource. Pass None to report that the node could not be measured."""
    page = Metrics()
    if usage is not None:
        containers = [(pod, each) for pod, stats in usage.pods for each in stats.containers]
        _add_usage_metrics(page, "node", (), [((), usage)])
        _add_usage_metrics(
            page, "pod", _POD_LABELS, [(_pod_label_values(pod), stats) for pod, stats in usage.pods]
        )
        _add_usage_metrics(
            page,
            "container",
            _CONTAINER_LABELS,
            [((each.name, *_pod_label_values(pod)), each) for pod, each in containers],
        )
        limits: list[Sample] = []
        starts: list[Sample] = []
        for pod, each in containers:
            key, swap = (each.name, *_pod_label_values(pod)), each.swap
            if swap is not None and swap.swap_available_bytes is not None:
                limits.append((key, (swap.swap_usage_bytes or 0) + swap.swap_available_bytes, swap.timestamp))
            if (since := running_since(pod, each.name)) is not None:
                starts.append((key, to_seconds(since)))
        reading = partial(page.register_callback, labels=_CONTAINER_LABELS)
        reading("container_swap_limit_bytes", "The most swap that the container may use.", limits.copy)
        reading("container_start_time_seconds", "When the container started, in Unix time.", starts.copy)
    for name in ("scrape_error", "resource_scrape_error"):
        page.gauge(name, "1 if the use could not be measured, else 0.").get_or_create_series().set(
            usage is None
        )
    return page.render()


def _add_usage_metrics(page: Metrics, what: str, labels: tuple[str, ...], owners: Iterable[Owner]) -> None:
    """Adds the CPU, memory and swap metrics of nodes, pods or containers. Each value carries its sample's timestamp."""
    seconds: list[Sample] = []
    memory: list[Sample] = []
    swap: list[Sample] = []
    for key, used in owners:
        if used.cpu is not None and used.cpu.usage_core_nano_seconds is not None:
            seconds.append((key, used.cpu.usage_core_nano_seconds / 1e9, used.cpu.timestamp))
        if used.memory is not None and used.memory.working_set_bytes is not None:
            memory.append((key, used.memory.working_set_bytes, used.memory.timestamp))
        if used.swap is not None and used.swap.swap_usage_bytes is not None:
            swap.append((key, used.swap.swap_usage_bytes, used.swap.timestamp))
    reading = partial(page.register_callback, labels=labels)
    text = f"The processor time that the {what} has used."
    reading(f"{what}_cpu_usage_seconds_total", text, seconds.copy, kind="counter")
    reading(f"{what}_memory_working_set_bytes", f"The working set of the {what}.", memory.copy)
    reading(f"{what}_swap_usage_bytes", "Memory that was moved to a disk.", swap.copy)


def _pod_label_values(pod: Pod) -> tuple[str, str]:
    return pod.metadata.name, pod.metadata.namespace
