"""Computes and writes a node's taints (pkg/controller/nodelifecycle)."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.api.helpers import nodes, taints
from kube.api.types.core_v1 import Node, Taint
from kube.apimachinery.errors import ApiError, ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.serializer import enc_hook
from kube.apimachinery.time import Time
from kube.client.typed import TypedClient

ATTEMPTS: Final = 5

TAINT_KEY_BY_CONDITION: Final[Mapping[tuple[str, str], str]] = frozendict(
    {
        (nodes.NODE_READY, "False"): taints.NOT_READY,
        (nodes.NODE_READY, "Unknown"): taints.UNREACHABLE,
        (nodes.MEMORY_PRESSURE, "True"): taints.MEMORY_PRESSURE,
        (nodes.DISK_PRESSURE, "True"): taints.DISK_PRESSURE,
        (nodes.NETWORK_UNAVAILABLE, "True"): taints.NETWORK_UNAVAILABLE,
        (nodes.PID_PRESSURE, "True"): taints.PID_PRESSURE,
    }
)
"""Maps a condition's type and status to a taint key."""

MANAGED: Final = (*TAINT_KEY_BY_CONDITION.values(), taints.UNSCHEDULABLE)

NO_EXECUTE: Final[Mapping[str, str]] = frozendict({"False": taints.NOT_READY, "Unknown": taints.UNREACHABLE})
"""Maps the status of the Ready condition to a NoExecute taint key."""

Changes = tuple[tuple[Taint, ...], tuple[Taint, ...]]
"""Taints to add and to remove."""


def plan_no_schedule_taints(node: Node) -> Changes:
    """Returns the NoSchedule taint changes required by the node's conditions and ``spec.unschedulable``."""
    wanted = {
        key: None
        for condition in node.status.conditions
        if (key := TAINT_KEY_BY_CONDITION.get((condition.type, condition.status))) is not None
    }
    if node.spec.unschedulable:
        wanted[taints.UNSCHEDULABLE] = None
    held = [t for t in node.spec.taints if t.effect == taints.NO_SCHEDULE and t.key in MANAGED]
    keys = [taint.key for taint in held]
    add = tuple(Taint(key=key, effect=taints.NO_SCHEDULE) for key in wanted if key not in keys)
    return add, tuple(taint for taint in held if taint.key not in wanted)


def plan_no_execute_taints(node: Node, ready: str) -> Changes:
    wanted = NO_EXECUTE.get(ready)
    held = [t for t in node.spec.taints if t.effect == taints.NO_EXECUTE and t.key in NO_EXECUTE.values()]
    add: tuple[Taint, ...] = ()
    if wanted is not None and all(taint.key != wanted for taint in held):
        add = (Taint(key=wanted, effect=taints.NO_EXECUTE),)
    return add, tuple(taint for taint in held if taint.key != wanted)


def compute_readiness_taint_changes(node: Node) -> Changes:
    """Returns the NoExecute taint changes required by the node's Ready condition."""
    condition = find_condition(node.status.conditions, nodes.NODE_READY)
    return ((), ()) if condition is None else plan_no_execute_taints(node, condition.status)


def plan_no_execute_removal(node: Node) -> Changes:
    """Returns the changes that remove the node's NoExecute taints, even if the node is not ready."""
    return (), plan_no_execute_taints(node, "True")[1]


def plan_unthrottled_taint_changes(node: Node) -> Changes:
    """Returns the taint changes that are not rate-limited: all NoSchedule changes and, for a ready node, the
    removal of its NoExecute taints.

    Apply them in one write. If the NoSchedule taints were removed first, a pod could be scheduled to a node
    that still has a NoExecute taint.
    """
    add, remove = plan_no_schedule_taints(node)
    return add, (*remove, *plan_no_execute_removal(node)[1]) if nodes.is_node_ready(node) else remove


def apply_taint_changes(
    held: Sequence[Taint], add: Sequence[Taint], remove: Sequence[Taint], now: Time
) -> tuple[Taint, ...]:
    found = tuple(held)
    for taint in remove:
        found = taints.without_taint(found, taint.key, taint.effect)
    for taint in add:
        if not taints.has_taint(found, taint.key, taint.effect):
            found = (*found, replace(taint, time_added=now))
    return found


async def write_taints(
    client: TypedClient, node: Node, changes: Callable[[Node], Changes], now: Time
) -> Node | None:
    """Patches the node's taints and returns the node, or None if it was deleted. After a conflict, the
    ``changes`` function is called again with the latest node. Raises ApiError.
    """
    name, uid = node.metadata.name, node.metadata.uid
    with ignoring_errors(is_not_found):
        for attempt in range(ATTEMPTS):
            wanted = apply_taint_changes(node.spec.taints, *changes(node), now)
            if wanted == node.spec.taints:
                return node
            patch = {
                "metadata": {"uid": uid, "resourceVersion": node.metadata.resource_version},
                "spec": {"taints": msgspec.to_builtins(wanted, enc_hook=enc_hook)},
            }
            try:
                return await client.patch(Node, name, patch, type="merge")
            except ApiError as error:
                if not is_conflict(error) or attempt == ATTEMPTS - 1:
                    raise
            node = await client.get(Node, name)
            if node.metadata.uid != uid:
                break
    return None
