"""Compares a kubelet's data with the pods of the API server. Every difference is a bug."""

from collections.abc import Collection, Container, Iterable, Iterator, Mapping

from kube.actors.node.kubelet import Kubelet
from kube.api.helpers.pods import is_mirror_pod
from kube.api.helpers.resources import Amounts, add_amounts
from kube.api.types.core_v1 import Pod
from kube.kubelet.node.admission import Usage, is_counted
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.status_manager import own_part
from kube.kubelet.pods.worker import PodWorker, _revision


async def differences(kubelet: Kubelet, pods: Iterable[Pod]) -> list[str]:
    """One line for each difference. Pods that are changing now are skipped, so this can be called at any time."""
    sandboxes = await kubelet._state.runtime.list_pod_sandboxes()
    static = () if kubelet._static is None else kubelet._static.uids
    return list(_differences(kubelet._state, kubelet._workers, sandboxes.keys(), pods, static))


def _differences(
    state: NodeState,
    workers: Mapping[str, PodWorker],
    sandboxes: Collection[str],
    pods: Iterable[Pod],
    static: Iterable[str],
) -> Iterator[str]:
    """``workers``, ``sandboxes`` and ``static`` pods are given by uid."""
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
            yield from _worker_differences(worker, pod)
        if is_counted(pod):
            usage.add(pod if worker is None else worker.as_granted(pod))
    for what, uids in (("worker", workers), ("back-off", state.held()), ("sandbox", sandboxes)):
        for uid in sorted(set(uids) - wanted):
            yield f"pod {uid} is gone and has a {what}"
    yield from _usage_differences(state.usage, usage, busy)


def _worker_differences(worker: PodWorker, pod: Pod) -> list[str]:
    """How the worker's data differs from the pod in the API."""
    uid = pod.metadata.uid
    if _revision(worker.pod) < _revision(pod):
        mine, newest = worker.pod.metadata.resource_version, pod.metadata.resource_version
        return [f"pod {uid} is known at version {mine}, and is at {newest}"]
    if worker._written is not None and own_part(worker._written) != own_part(worker.pod.status):
        return [f"pod {uid} has another status than the one that was written"]
    return []


def _usage_differences(usage: Usage, wanted: Usage, passed_over: Container[str]) -> Iterator[str]:
    """The differences from ``wanted``, without the pods whose uids are ``passed_over``."""
    for uid in sorted({*usage.pods, *wanted.pods}):
        if uid not in passed_over and usage.pods.get(uid) != wanted.pods.get(uid):
            yield f"pod {uid} is counted with {usage.pods.get(uid)}, not with {wanted.pods.get(uid)}"
    sums: Amounts = {}
    for requests, _ in usage.pods.values():
        add_amounts(sums, requests)
    for name in sorted({*sums, *usage.amounts}):
        if sums.get(name, 0) != usage.amounts.get(name, 0):
            yield f"{name} is summed up to {usage.amounts.get(name, 0)}, not to {sums.get(name, 0)}"
    ports = {port for _, taken in usage.pods.values() for port in taken}
    for port in sorted(ports ^ usage.ports.keys()):
        yield f"host port {port} is {'free' if port in ports else 'taken'}, and should not be"
