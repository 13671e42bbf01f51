"""Finds the smallest number of nodes that can run all pods."""

from collections import Counter
from collections.abc import Sequence
from itertools import accumulate
from typing import Final

from kube.api.helpers.pods import is_mirror_pod, is_pod_terminal
from kube.api.helpers.resources import Amounts, add_amounts, pod_requests, to_amounts
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.quantity import NANO
from kube.simulation.questions.answer import ScenarioRunner, SimulationAnswer
from kube.simulation.scenario.names import format_name_list
from kube.simulation.scenario.reporting.words import format_number, pluralize

_INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
_TIMEOUT: Final = 300
"""Timeout in seconds for replacing the pods of a drained node."""


def find_fewest_nodes(nodes: Sequence[Node], pods: Sequence[Pod], run: ScenarioRunner) -> SimulationAnswer:
    """Greedily removes each node whose pods can be rescheduled. The resulting node count is sufficient, but a
    different packing may need fewer nodes.
    """
    result = run("fewest-nodes", {"steps": [{"at": 0, "drain": "*", "each": "remove", "timeout": _TIMEOUT}]})
    whole, *turns = result.steps
    removed = {each.node for each in turns if each.completed}
    kinds = Counter(_instance_type(node) for node in nodes)
    spared = Counter(_instance_type(node) for node in nodes if node.metadata.name in removed)
    left = len(nodes) - len(removed)
    harmed = [each.name for each in result.availability if each.ready < min(each.initial, each.desired)]
    homeless = [each for each in result.workloads if each.waiting]
    summary = f"{left:,} of {pluralize(len(nodes), 'node')} hold all pods."
    if homeless:
        waiting = pluralize(sum(each.waiting for each in homeless), "pod")
        summary = f"The nodes do not hold all pods: {waiting} found no node. {left:,} of {len(nodes):,} hold the others."
    bound, resource = _node_count_lower_bound(nodes, pods)
    reasons = [each.reason for each in homeless if each.reason]
    reasons += [f"Not ready again in the end: {format_name_list(harmed)}."] if harmed else []
    reasons += [] if whole.completed else ["The time ran out before every node had been tried."]
    reasons += (
        [f"The requests for {resource} alone need {pluralize(bound, 'node')}."]
        if bound and not homeless
        else []
    )
    reasons += (
        [f"Can be removed: {format_name_list([each.node for each in turns if each.completed])}."]
        if removed
        else []
    )
    reasons += [f"{each.node} stays: {each.obstacle}" for each in turns if not each.completed]
    return SimulationAnswer(
        outcome="fails" if homeless else "holds" if whole.completed and not harmed else "unchecked",
        summary=summary,
        headings=("kind of node", "now", "needed"),
        rows=tuple(
            (kind, format_number(number), format_number(number - spared[kind]))
            for kind, number in kinds.items()
        ),
        reasons=tuple(reasons),
        notes=result.notes,
    )


def _instance_type(node: Node) -> str:
    capacity = node.status.capacity
    return node.metadata.labels.get(_INSTANCE_TYPE) or f"{capacity.get('cpu')} cpu, {capacity.get('memory')}"


def _node_count_lower_bound(nodes: Sequence[Node], pods: Sequence[Pod]) -> tuple[int, str]:
    """Returns a lower bound on the node count, and the resource that determines it. For each resource, counts
    how many of the largest nodes would cover all requests.

    DaemonSet and mirror pods can't move, so they reduce their node's capacity instead.
    """
    rooms = {node.metadata.name: dict(to_amounts(node.status.allocatable)) for node in nodes}
    wanted: Amounts = {}
    for pod in pods:
        if not is_pod_terminal(pod):
            owner, requests = controller_of(pod.metadata), {**pod_requests(pod), "pods": NANO}
            if is_mirror_pod(pod) or (owner is not None and owner.kind == "DaemonSet"):
                add_amounts(
                    rooms.get(pod.spec.node_name, {}), {name: -amount for name, amount in requests.items()}
                )
            else:
                add_amounts(wanted, requests)
    bounds = []
    for name, amount in wanted.items():
        sums = accumulate(sorted((room.get(name, 0) for room in rooms.values()), reverse=True), initial=0)
        bounds.append((sum(each < amount for each in sums), name))
    return max(bounds, key=lambda bound: (bound[0], bound[1] != "pods"), default=(0, ""))
