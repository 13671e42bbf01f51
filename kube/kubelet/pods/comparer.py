"""Compares a kubelet's state with the pods in the API server. Any difference is a bug."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.core_v1 import Pod
from kube.kubelet.node.admission import NodeResourceUsage, uses_node_resources
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.worker import PodWorker


def describe_pod_state_mismatches(
    state: NodeState,
    workers: Mapping[str, PodWorker],
    sandboxes: Collection[str],
    pods: Iterable[Pod],
    static: Iterable[str],
) -> Iterator[str]:
    """Yields a description of each mismatch between the kubelet's state and ``pods``. Pods that are being
    synced are skipped.

    ``workers``, ``sandboxes`` and ``static`` identify pods by UID.
    """
    busy = {uid for uid, worker in workers.items() if worker.is_busy}
    usage, wanted = NodeResourceUsage(), set(busy)
    for pod in (
        *[each for each in pods if not is_mirror_pod(each)],
        *[workers[uid].pod_with_latest_status for uid in static],
    ):
        uid = pod.metadata.uid
        if pod.spec.node_name != state.config.node_name or uid in busy:
            continue
        wanted.add(uid)
        worker = workers.get(uid)
        if worker is None:
            yield f"pod {uid} has no worker"
        else:
            yield from worker.find_differences(pod)
        if uses_node_resources(pod):
            usage.add(pod if worker is None else worker.with_allocated_resources(pod))
    for what, uids in (("worker", workers), ("back-off", state.pods_with_backoff()), ("sandbox", sandboxes)):
        for uid in sorted(set(uids) - wanted):
            yield f"pod {uid} is gone and has a {what}"
    yield from state.usage.describe_usage_mismatches(usage, busy)
