"""Schedules a pod while leaving room for nominated pods (those with ``status.nominatedNodeName``).

A nominated pod counts for resource usage and anti-affinity. It can't satisfy another pod's affinity, because
it may still end up on a different node. Semantics: RunFilterPluginsWithNominatedPods in
pkg/scheduler/framework/runtime/framework.go.
"""

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.nominations import Nominations
from kube.scheduler.schedule_one import PlacementResult, RejectionResult, SchedulingCycle


def schedule_with_nominated_pods(
    cycle: SchedulingCycle, nominations: Nominations, pod: Pod
) -> PlacementResult | RejectionResult:
    nominations.assume_nominations_pod_must_respect(pod)
    nominated = nominations.nominated_node(pod.metadata.uid)
    columns = cycle.cache.columns
    if not _depends_on_other_pods(pod) or not columns.count:
        return cycle.run(pod, nominated)
    info = PodInfo(pod, cycle.cache.facts.get_scheduling_properties(pod))
    beside = cycle.evaluate_nodes_for_pod(info)
    if isinstance(beside, RejectionResult) or not beside.feasible_node_mask.any():
        return cycle.run(pod, nominated)
    nominations.remove_all_from_cache()
    alone = cycle.evaluate_uncached(
        info, frozenset(columns.names[row] for row in beside.feasible_node_indexes().tolist())
    )
    if isinstance(alone, RejectionResult):
        return alone
    chosen = cycle.choose_node(info, alone, nominated)
    if chosen is not None:
        return chosen
    rejections = alone.diagnose().rejections
    nominations.assume_nominations_pod_must_respect(pod)
    beside = cycle.evaluate_nodes_for_pod(info)
    if isinstance(beside, RejectionResult):
        return beside
    diagnosis = beside.diagnose()
    diagnosis.rejections += rejections
    diagnosis.unschedulable_plugins |= {each.status.plugin for each in rejections}
    return cycle.post_filter(info, beside.state, diagnosis)


def _depends_on_other_pods(pod: Pod) -> bool:
    """Returns whether the pod has required pod affinity or a hard spread constraint. With these, adding other
    pods can make the pod fit.
    """
    affinity = pod.spec.affinity
    near = affinity.pod_affinity if affinity is not None else None
    return (near is not None and bool(near.required_during_scheduling_ignored_during_execution)) or any(
        each.when_unsatisfiable == "DoNotSchedule" for each in pod.spec.topology_spread_constraints
    )
