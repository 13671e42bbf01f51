"""Corrects statuses that describe the containers and kubelets of a process that has ended. Does no I/O.

Each function returns an equal object if nothing is stale. The kubelets and controllers compute the rest later.
"""

from collections.abc import Collection

from msgspec.structs import replace

from kube.api.helpers.pods import PENDING, is_phase_terminal
from kube.api.helpers.restarts import should_restart
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Endpoints, Node, ObjectReference, Pod, ReplicationController
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.process.exit_codes import KILLED_EXIT_CODE
from kube.controllers.deployment.progress import build_available_condition, with_condition
from kube.controllers.disruption.budget import DISRUPTION_ALLOWED
from kube.controllers.nodelifecycle.health import mark_conditions_unknown
from kube.cri.interface import NO_STATUS
from kube.kubelet.node.eviction import SHUTDOWN_MESSAGE, add_disruption_condition
from kube.kubelet.pods.container_status import PodStatusInputs
from kube.kubelet.pods.status import generate_pod_status


def mark_containers_lost(pod: Pod, now: float) -> Pod:
    """The pod is Pending until its kubelet restarts the containers, or reports that the pod has failed."""
    old = pod.status
    containers = (*old.init_container_statuses, *old.container_statuses)
    if is_phase_terminal(old.phase) or not any(each.state.running for each in containers):
        return pod
    status = generate_pod_status(pod, old, PodStatusInputs(NO_STATUS, "", old.host_ip, {}, {}), now)
    lost = {each.name for each in containers if each.state.running}
    specs = [each for each in (*pod.spec.init_containers, *pod.spec.containers) if each.name in lost]
    if not all(should_restart(each, pod.spec, KILLED_EXIT_CODE) for each in specs):
        # A Job's podFailurePolicy can then tell the restart from a failure of the pod's own.
        status = add_disruption_condition(status, SHUTDOWN_MESSAGE, pod.metadata.generation, now)
    return replace(pod, status=replace(status, phase=PENDING))


def mark_kubelet_gone(node: Node, now: float) -> Node:
    """Does what the node lifecycle controller would do after its grace period."""
    conditions = mark_conditions_unknown(node, time_from_unix_seconds(now))
    return replace(node, status=replace(node.status, conditions=conditions))


def limit_ready_replicas[R: (ReplicaSet, StatefulSet, ReplicationController, Deployment)](
    owner: R, ready: int
) -> R:
    old = owner.status
    status = replace(
        old,
        ready_replicas=min(old.ready_replicas, ready),
        available_replicas=min(old.available_replicas, ready),
    )
    return replace(owner, status=status)


def limit_ready_deployment_pods(deployment: Deployment, ready: int, now: float) -> Deployment:
    status = limit_ready_replicas(deployment, ready).status
    lost = deployment.status.available_replicas - status.available_replicas
    status = replace(status, unavailable_replicas=status.unavailable_replicas + lost)
    if lost:
        condition = build_available_condition(deployment, status.available_replicas, now)
        status = replace(status, conditions=with_condition(status.conditions, condition))
    return replace(deployment, status=status)


def limit_ready_daemons(owner: DaemonSet, ready: int) -> DaemonSet:
    old = owner.status
    lost = max(0, old.number_available - ready)
    status = replace(
        old,
        number_ready=min(old.number_ready, ready),
        number_available=old.number_available - lost,
        number_unavailable=old.number_unavailable + lost,
    )
    return replace(owner, status=status)


def limit_ready_job_pods(job: Job, ready: int) -> Job:
    return replace(job, status=replace(job.status, ready=ready)) if (job.status.ready or 0) > ready else job


def limit_healthy_pods(budget: PodDisruptionBudget, ready: int) -> PodDisruptionBudget:
    old = budget.status
    if old.current_healthy <= ready:
        return budget
    conditions = tuple(each for each in old.conditions if each.type != DISRUPTION_ALLOWED)
    return replace(
        budget, status=replace(old, current_healthy=ready, disruptions_allowed=0, conditions=conditions)
    )


def remove_slice_endpoints(endpoints: EndpointSlice, pod_uids: Collection[str]) -> EndpointSlice:
    old = endpoints.endpoints or ()
    kept = tuple(each for each in old if not _refers_to(each.target_ref, pod_uids))
    return endpoints if len(kept) == len(old) else replace(endpoints, endpoints=kept)


def remove_addresses(endpoints: Endpoints, pod_uids: Collection[str]) -> Endpoints:
    subsets = []
    for subset in endpoints.subsets:
        kept = tuple(each for each in subset.addresses if not _refers_to(each.target_ref, pod_uids))
        if kept or subset.not_ready_addresses:
            subsets.append(replace(subset, addresses=kept))
    return replace(endpoints, subsets=tuple(subsets))


def _refers_to(target: ObjectReference | None, uids: Collection[str]) -> bool:
    return target is not None and target.uid in uids
