"""Records Events for the outcomes of simulated pods that could mislead a test."""

from typing import TYPE_CHECKING, Final, cast

from kube.api.types.core_v1 import Pod
from kube.base.recent_output import SIMULATED_SUCCESS_LISTENERS, SIMULATED_SUCCESS_REMEDIES
from kube.cri.simulated.behaviour import describe_ineffective_annotations, is_assumed_success
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.kubelet import events
from kube.kubelet.container import all_containers
from kube.kubelet.node.state import NodeState
from kube.kubelet.simulated.pod_rules import find_containers_without_behaviour, iter_owner_names

if TYPE_CHECKING:
    from kube.kubelet.simulated.cluster_script import ClusterScript

SIMULATED_SUCCESS: Final = "SimulatedSuccess"
INEFFECTIVE_ANNOTATION: Final = "IneffectiveAnnotation"


async def report_simulated_success(node: NodeState, pod: Pod) -> None:
    """Call this before the phase Succeeded is written. Reports a pod that has no script, rule or program, and
    whose command, or that of its image, was ignored.
    """
    if not isinstance(node.runtime, SimulatedRuntime):
        return
    containers = node.runtime.list_containers(pod.metadata.uid)
    ignored = sorted({each.status.name for each in containers if is_assumed_success(each.default)})
    if not ignored or any(each.simulated_config is None for each in containers):
        return
    rules = () if node.simulation is None else cast("ClusterScript", node.simulation).pods
    if len(find_containers_without_behaviour(pod, rules)) < len(all_containers(pod.spec)):
        return
    message = (
        f"The pod has succeeded only in simulation: the command of {', '.join(ignored)} was not run. "
        f"{SIMULATED_SUCCESS_REMEDIES}"
    )
    node.record_event(events.pod_reference(pod), SIMULATED_SUCCESS, message)
    # The pods of a Job or CronJob are named together, by their topmost owner.
    *_, name = (f"Pod/{pod.metadata.name}", *iter_owner_names(pod))
    for listener in SIMULATED_SUCCESS_LISTENERS:
        listener(f"{name.lower()} -n {pod.metadata.namespace}".removesuffix(" -n default"))
    await node.recorder.give_head_start(pod)


def report_ineffective_annotations(node: NodeState, pod: Pod) -> None:
    if isinstance(node.runtime, SimulatedRuntime):
        behaviours = {
            each.status.name: each.behaviour
            for each in reversed(node.runtime.list_containers(pod.metadata.uid))
            if each.simulated_config is not None
        }
        for message in describe_ineffective_annotations(node.script(pod), behaviours):
            node.record_warning(events.pod_reference(pod), INEFFECTIVE_ANNOTATION, message)
