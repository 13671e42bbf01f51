"""Compares a kubelet's state with the pods in the API server. Any difference is a bug."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.core_v1 import Pod
from kube.kubelet.node.admission import Usage, is_counted
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.worker import PodWorker


def differences(
    state: NodeState,
    workers: Mapping[str, PodWorker],
    sandboxes: Collection[str],
    pods: Iterable[Pod],
    static: Iterable[str],
) -> Iterator[str]:
    """Yields a description of each difference. Pods that are being synced are skipped.

    ``workers``, ``sandboxes`` and ``static`` identify pods by UID.
    """
    busy = {uid for uid, worker in workers.items() if worker.busy}
    usage, wanted = Usage(), set(busy)
    for pod in (
        *[each for each in pods if not is_mirror_pod(each)],
        *[workers[uid].reported for uid in static],
    ):
        uid = pod.metadata.uid
        if pod.spec.node_name != state.config.node_name or uid in busy:
            continue
        wanted.add(uid)
        worker = workers.get(uid)
        if worker is None:
            yield f"pod {uid} has no worker"
        else:
            yield from worker.differences(pod)
        if is_counted(pod):
            usage.add(pod if worker is None else worker.as_granted(pod))
    for what, uids in (("worker", workers), ("back-off", state.held()), ("sandbox", sandboxes)):
        for uid in sorted(set(uids) - wanted):
            yield f"pod {uid} is gone and has a {what}"
    yield from state.usage.differences(usage, busy)
