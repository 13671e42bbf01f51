"""The ``/metrics/probes`` endpoint: probe results per container, and the duration of successful probes.

Names and labels: pkg/kubelet/prober. A container's counters reset when it restarts.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from kube.api.types.core_v1 import Pod
from kube.base.metrics import Metrics, Sample
from kube.kubelet.containers.prober import ProbeState

_LABELS: Final = ("probe_type", "result", "container", "pod", "namespace", "pod_uid")


def render_probe_metrics(probers: Iterable[tuple[Pod, str, ProbeState]]) -> bytes:
    """Renders the probe metrics from (pod, container ID, prober) tuples."""
    page, probers = Metrics(), tuple(probers)
    durations = page.histogram(
        "prober_probe_duration_seconds",
        "Duration in seconds for a probe response.",
        ("probe_type", "container", "pod", "namespace"),
    )
    for pod, container_id, prober in probers:
        if prober.seconds is not None and (name := _container_name(pod, container_id)):
            shown = durations.get_or_create_series(
                prober.kind, name, pod.metadata.name, pod.metadata.namespace
            )
            shown.counts, shown.total = prober.seconds.counts, prober.seconds.total
    page.register_callback(
        "prober_probe_total",
        "Probes by result.",
        lambda: _probe_result_samples(probers),
        labels=_LABELS,
        kind="counter",
    )
    return page.render()


def _probe_result_samples(probers: Iterable[tuple[Pod, str, ProbeState]]) -> Iterator[Sample]:
    for pod, container_id, prober in probers:
        if name := _container_name(pod, container_id):
            of_pod = (name, pod.metadata.name, pod.metadata.namespace, pod.metadata.uid)
            for result, count in (("successful", prober.successes), ("failed", prober.failures)):
                if count:
                    yield (prober.kind, result, *of_pod), count


def _container_name(pod: Pod, container_id: str) -> str:
    """Returns the container's name, or an empty string if the pod's status does not have this container ID yet."""
    statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    return next((each.name for each in statuses if each.container_id.endswith(container_id)), "")
