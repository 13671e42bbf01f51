"""Nodes and pods."""

from collections.abc import Iterator, Mapping
from typing import Final

from kube.api.helpers.nodes import TTL_ANNOTATION
from kube.api.helpers.pods import is_pod_ready
from kube.api.helpers.taints import NO_EXECUTE, NO_SCHEDULE, find_untolerated_taint
from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.apimachinery.quantity import parse_quantity
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.actions.nodes import RESERVED
from tests.simulation.cluster.checkers.pods import total
from tests.simulation.cluster.checkers.settled.view import Check, View


def nodes(view: View) -> Iterator[str]:
    ranges: dict[str, str] = {}
    for node in view.of(Node):
        conditions = {each.type: each.status for each in node.status.conditions}
        if conditions.get("Ready") != "True" or set(node.spec.taints) - {RESERVED}:
            yield f"node {node.metadata.name} is not ready, or tainted: {node.spec.taints}"
        other = ranges.setdefault(node.spec.pod_cidr, node.metadata.name)
        if not node.spec.pod_cidr or other != node.metadata.name:
            yield f"node {node.metadata.name} has no addresses for pods, or those of {other}: {node.spec.pod_cidr}"
        if node.metadata.annotations.get(TTL_ANNOTATION) != "0":
            yield f"node {node.metadata.name} does not say how long kubelets may keep Secrets"


def pods(view: View) -> Iterator[str]:
    nodes = {node.metadata.name: node for node in view.of(Node)}
    for pod in view.of(Pod):
        words = f"pod {meta_namespace_key(pod)}"
        if pod.metadata.deletion_timestamp is not None:
            yield f"{words} is still being deleted"
        elif pod.spec.node_name and pod.spec.node_name not in nodes:
            yield f"{words} is on {pod.spec.node_name}, which no longer exists"
        elif pod.spec.node_name and not _is_admitted(pod, nodes[pod.spec.node_name], (NO_EXECUTE,)):
            yield f"{words} stays on {pod.spec.node_name}, although it does not tolerate its taints"
        elif not pod.spec.node_name:
            home = _home(pod, view)
            fitting = next(
                (node for name, node in nodes.items() if home in ("", name) and _fits(pod, node, view.on)),
                None,
            )
            if fitting is not None:
                yield f"{words} fits on {fitting.metadata.name}, but is not scheduled"
            view.excuse(pod)
        elif pod.status.phase == "Pending" or (pod.status.phase == "Running" and not is_pod_ready(pod)):
            yield f"{words} is {pod.status.phase} and not ready"


def _fits(pod: Pod, node: Node, on: Mapping[str, list[Pod]]) -> bool:
    if target_of(pod) not in ("", node.metadata.name) or not _is_admitted(
        pod, node, (NO_SCHEDULE, NO_EXECUTE)
    ):
        return False
    asked = total([*on[node.metadata.name], pod])
    return all(
        asked.get(resource, 0) <= parse_quantity(amount)
        for resource, amount in node.status.allocatable.items()
    )


def _is_admitted(pod: Pod, node: Node, effects: tuple[str, ...]) -> bool:
    return find_untolerated_taint(node.spec.taints, pod.spec.tolerations, effects) is None


def _home(pod: Pod, view: View) -> str:
    """The name of the node that has the pod's volume, even if the node is gone; "" if any node will do."""
    used = {f"{pod.metadata.namespace}/{name}" for name, _ in iter_pod_pvcs(pod)}
    claims = view.of(PersistentVolumeClaim)
    names = [claim.spec.volume_name for claim in claims if meta_namespace_key(claim) in used]
    for volume in view.of(PersistentVolume):
        affinity = volume.spec.node_affinity
        if volume.metadata.name in names and affinity is not None and affinity.required is not None:
            term = affinity.required.node_selector_terms[0]
            return (term.match_expressions or term.match_fields)[0].values[0]
    return ""


def target_of(pod: Pod) -> str:
    """The name of the node for which a DaemonSet has made the pod."""
    affinity = pod.spec.affinity
    required = (
        affinity
        and affinity.node_affinity
        and affinity.node_affinity.required_during_scheduling_ignored_during_execution
    )
    for term in required.node_selector_terms if required else ():
        for field in term.match_fields:
            return field.values[0]
    return ""


CHECKS: Final[tuple[Check, ...]] = (nodes, pods)
