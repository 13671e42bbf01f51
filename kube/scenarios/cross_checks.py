"""Checks answers against simple arithmetic before they are reported. Does no I/O.

None of this uses the scheduler, so it finds errors in the simulation and in the code that reads its results.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from itertools import accumulate

from kube.api.helpers.pods import is_pod_active
from kube.api.helpers.resources import Amounts, add_amounts, pod_requests, to_amounts
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.quantity import NANO
from kube.scenarios.result import StepResult


class ContradictionError(RuntimeError):
    """An answer contradicts simple arithmetic. This is a bug in kube-actors, not a result."""


def _requests_with_slot(pod: Pod) -> Amounts:
    return {**pod_requests(pod), "pods": NANO}


def compute_free_room(nodes: Iterable[Node], pods: Iterable[Pod]) -> list[Amounts]:
    """Returns what the active pods leave of each node's allocatable resources."""
    used: dict[str, Amounts] = defaultdict(dict)
    for pod in filter(is_pod_active, pods):
        add_amounts(used[pod.spec.node_name], _requests_with_slot(pod))
    return [
        {
            name: max(0, amount - used[node.metadata.name].get(name, 0))
            for name, amount in to_amounts(node.status.allocatable).items()
        }
        for node in nodes
    ]


def count_replicas_in_room(rooms: Sequence[Amounts], pod: Pod) -> int:
    """Returns an upper bound on the copies of the pod that fit. Resources that no node lists are ignored,
    because devices can provide them.
    """
    listed = {name for room in rooms for name in room}
    wanted = {name: amount for name, amount in _requests_with_slot(pod).items() if amount and name in listed}
    return sum(
        min((room.get(name, 0) // amount for name, amount in wanted.items()), default=0) for room in rooms
    )


def count_needed_nodes(rooms: Sequence[Amounts], pods: Iterable[Pod]) -> tuple[int, str]:
    """Returns a lower bound on the nodes that the pods need, and the resource that determines it. For each
    resource, it counts how many of the largest rooms cover all requests.
    """
    wanted: Amounts = {}
    for pod in pods:
        add_amounts(wanted, _requests_with_slot(pod))
    bounds = []
    for name, amount in wanted.items():
        largest_first = sorted((room.get(name, 0) for room in rooms), reverse=True)
        room_of_first_nodes = list(accumulate(largest_first, initial=0))
        # A node of a dump can hold more than it lists, for example after a device has failed.
        to_cover = min(amount, sum(largest_first))
        bounds.append((bisect_left(room_of_first_nodes, to_cover), name))
    return max(bounds, key=lambda bound: (bound[0], bound[1] != "pods"), default=(0, ""))


def find_exhausted_resource(rooms: Sequence[Amounts], pods: Iterable[Pod]) -> str:
    """Returns a resource of which the pods request more than the rooms can give them, or an empty string."""
    requests = list(map(_requests_with_slot, pods))
    for name in ("cpu", "memory", "pods"):
        sizes = sorted((each.get(name, 0) for each in requests), reverse=True)
        for smallest, total in zip(sizes, accumulate(sizes), strict=True):
            if total > sum(free for room in rooms if (free := room.get(name, 0)) >= smallest):
                return name
    return ""


def check_node_count(claimed: int, needed: int, resource: str) -> None:
    if claimed < needed:
        raise ContradictionError(
            f"{claimed} nodes were found to suffice, but the requests for {resource} need {needed}"
        )


def check_control_plane_stays(removed: Iterable[str], control_plane: Container[str]) -> None:
    for name in removed:
        if name in control_plane:
            raise ContradictionError(f"{name} was found to be removable, but belongs to the control plane")


def check_replica_count(claimed: int, most: int) -> None:
    if claimed > most:
        raise ContradictionError(f"{claimed} replicas were found to fit, but the nodes have room for {most}")


def check_steps(steps: Sequence[StepResult]) -> None:
    """Raises ContradictionError if a step counts as completed although its log says otherwise."""
    for step in steps:
        if step.completed and step.end is None:
            raise ContradictionError(f'the step "{step.what}" counts as completed, but never ended')
    # Steps can overlap, so a blocked node is a contradiction only if no step at all admits to it.
    wholes = [each for each in steps if not each.node]
    for step in steps:
        if step.node and not step.completed and all(each.completed for each in wholes):
            raise ContradictionError(f'all steps count as completed, but "{step.what}" was blocked')
