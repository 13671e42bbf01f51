"""Decides which nodes run a DaemonSet's pod, and pins each pod to its node. Modelled on
NodeShouldRunDaemonPod in pkg/controller/daemon, on pkg/controller/daemon/util, and on the default tolerations
in the "DaemonSet" documentation.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kube.api.helpers import taints as taint_helpers
from kube.api.helpers.node_affinity import NAME_FIELD, matches_node_selector_and_affinity
from kube.api.helpers.taints import NO_EXECUTE, NO_SCHEDULE, add_toleration, find_untolerated_taint
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import (
    Affinity,
    Node,
    NodeAffinity,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    Pod,
    PodSpec,
    Toleration,
)
from kube.base.cache import memoize_recent_calls

TOLERATIONS: Final = tuple(
    Toleration(key=key, operator="Exists", effect=effect)
    for key, effect in (
        (taint_helpers.NOT_READY, NO_EXECUTE),
        (taint_helpers.UNREACHABLE, NO_EXECUTE),
        (taint_helpers.DISK_PRESSURE, NO_SCHEDULE),
        (taint_helpers.MEMORY_PRESSURE, NO_SCHEDULE),
        (taint_helpers.PID_PRESSURE, NO_SCHEDULE),
        (taint_helpers.UNSCHEDULABLE, NO_SCHEDULE),
    )
)
"""The tolerations added to every daemon pod, so that it runs even on nodes that reject other pods."""

HOST_NETWORK_TOLERATION: Final = Toleration(
    key=taint_helpers.NETWORK_UNAVAILABLE, operator="Exists", effect=NO_SCHEDULE
)


@memoize_recent_calls
def daemon_pod_tolerations(spec: PodSpec) -> tuple[Toleration, ...]:
    """Returns the template's tolerations plus the default daemon tolerations."""
    found = spec.tolerations
    for each in (*TOLERATIONS, *((HOST_NETWORK_TOLERATION,) if spec.host_network else ())):
        found = add_toleration(found, each)
    return found


def node_should_run_daemon_pod(daemon_set: DaemonSet, node: Node) -> tuple[bool, bool]:
    """Returns whether the node should get a daemon pod, and whether an existing pod may keep running there."""
    spec = daemon_set.spec.template.spec
    if spec.node_name not in ("", node.metadata.name) or not matches_node_selector_and_affinity(spec, node):
        return False, False
    taints = node.spec.taints
    if not taints:
        return True, True
    tolerated = daemon_pod_tolerations(spec)
    if find_untolerated_taint(taints, tolerated, (NO_SCHEDULE, NO_EXECUTE)) is None:
        return True, True
    return False, find_untolerated_taint(taints, tolerated, (NO_EXECUTE,)) is None


def pin_to_node(spec: PodSpec, node_name: str) -> PodSpec:
    """Returns the spec with its required node affinity replaced by one that matches only this node."""
    term = NodeSelectorTerm(
        match_fields=(NodeSelectorRequirement(key=NAME_FIELD, operator="In", values=(node_name,)),)
    )
    required = NodeSelector(node_selector_terms=(term,))
    affinity = spec.affinity or Affinity()
    of_nodes = replace(
        affinity.node_affinity or NodeAffinity(), required_during_scheduling_ignored_during_execution=required
    )
    return replace(spec, affinity=replace(affinity, node_affinity=of_nodes))


def get_target_node_name(pod: Pod) -> str:
    """Returns the node that the pod is bound or pinned to, or an empty string."""
    if pod.spec.node_name:
        return pod.spec.node_name
    affinity = pod.spec.affinity.node_affinity if pod.spec.affinity is not None else None
    required = None if affinity is None else affinity.required_during_scheduling_ignored_during_execution
    if required is None:
        return ""
    for term in required.node_selector_terms:
        for each in term.match_fields:
            if each.key == NAME_FIELD and each.operator == "In" and len(each.values) == 1:
                return each.values[0]
    return ""


def pods_by_node(pods: Iterable[Pod]) -> dict[str, list[Pod]]:
    """Groups pods by target node, skipping terminated pods that are being deleted."""
    found: dict[str, list[Pod]] = {}
    for pod in pods:
        ended = pod.status.phase in ("Succeeded", "Failed")
        if not (ended and pod.metadata.deletion_timestamp is not None):
            found.setdefault(get_target_node_name(pod), []).append(pod)
    return found
