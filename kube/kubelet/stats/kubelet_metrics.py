"""The kubelet's ``/metrics`` endpoint, with pod counts and process metrics.

Names and labels: pkg/kubelet/metrics/metrics.go.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from kube.api.helpers.pods import POD_READY_TO_START_CONTAINERS, active_pods, is_mirror_pod
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import has_condition
from kube.base.metrics import Metrics, Sample
from kube.base.process.metrics import add_build_info, add_process_metrics
from kube.kubelet.stats.types import PodStats

_VOLUME_METRIC_HELP: Final = frozendict(
    {
        "capacity_bytes": "Capacity in bytes of the volume",
        "available_bytes": "Number of available bytes in the volume",
        "used_bytes": "Number of used bytes in the volume",
        "inodes": "Maximum number of inodes in the volume",
        "inodes_free": "Number of free inodes in the volume",
        "inodes_used": "Number of used inodes in the volume",
    }
)


def render_kubelet_metrics(node_name: str, pods: Iterable[Pod]) -> bytes:
    page, pods = Metrics(), tuple(pods)
    active = active_pods(pods)
    ready = [pod for pod in pods if has_condition(pod.status.conditions, POD_READY_TO_START_CONTAINERS)]
    states = Counter(state for pod in pods for state in _container_states(pod))
    for name, description, label, samples in (
        ("node_name", "The name of the node, as a label.", "node", [((node_name,), 1)]),
        ("running_pods", "Pods with a running sandbox.", "", [((), len(ready))]),
        (
            "running_containers",
            "Containers by state.",
            "container_state",
            [((state,), count) for state, count in states.items()],
        ),
        ("desired_pods", "Pods that the node should run.", "static", _count_regular_and_static_pods(pods)),
        (
            "active_pods",
            "Pods that use resources of the node.",
            "static",
            _count_regular_and_static_pods(active),
        ),
    ):
        page.register_callback(f"kubelet_{name}", description, samples.copy, labels=(label,) if label else ())
    add_build_info(page)
    add_process_metrics(page)
    return page.render()


def render_volume_metrics(pods: Iterable[PodStats]) -> bytes:
    """Renders the usage of persistent volumes, labelled by PVC."""
    page = Metrics()
    families = {
        field: page.gauge(
            f"kubelet_volume_stats_{field}", description, ("namespace", "persistentvolumeclaim")
        )
        for field, description in _VOLUME_METRIC_HELP.items()
    }
    for each in [volume for pod in pods for volume in pod.volume if volume.pvc_ref is not None]:
        assert each.pvc_ref is not None
        for field, family in families.items():
            if (value := getattr(each, field)) is not None:
                family.get_or_create_series(each.pvc_ref.namespace, each.pvc_ref.name).set(value)
    return page.render()


def _container_states(pod: Pod) -> Iterator[str]:
    status = pod.status
    for each in (
        *status.init_container_statuses,
        *status.container_statuses,
        *status.ephemeral_container_statuses,
    ):
        if each.state.running is not None:
            yield "running"
        elif each.state.terminated is not None:
            yield "exited"


def _count_regular_and_static_pods(pods: Iterable[Pod]) -> list[Sample]:
    """Returns the number of regular pods and of static pods as samples."""
    static = [is_mirror_pod(pod) for pod in pods]
    return [(("",), static.count(False)), (("true",), static.count(True))]
