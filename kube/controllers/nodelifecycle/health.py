"""Tracks node heartbeats. Modelled on tryUpdateNodeHealth in pkg/controller/nodelifecycle and KEP-589 (node
leases).

A heartbeat's age is measured from when this process received it, not from its timestamp. Time during which
this process was stalled does not count.
"""

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.nodes import DISK_PRESSURE, MEMORY_PRESSURE, NODE_READY, PID_PRESSURE
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import Node, NodeCondition
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import Time

KUBELETS_CONDITIONS: Final = (NODE_READY, MEMORY_PRESSURE, DISK_PRESSURE, PID_PRESSURE)
"""The conditions that a kubelet reports."""


class NodeHealth(Struct):
    """A node's last observed heartbeat. ``probe`` is the monotonic time at which it was seen."""

    ready: NodeCondition | None
    renew_time: str
    probe: float


def update_health(
    health: NodeHealth, ready: NodeCondition | None, lease: Lease | None, now: float
) -> NodeHealth:
    """Returns the updated health if the Ready condition or the Lease shows a new heartbeat, and otherwise
    ``health`` itself.
    """
    renewed = "" if lease is None else lease.spec.renew_time or ""
    heard = renewed not in ("", health.renew_time)
    saved = health.ready
    if saved is None or ready is None:
        heard = heard or saved is not ready
    else:
        heard = heard or saved.last_heartbeat_time != ready.last_heartbeat_time
    return NodeHealth(ready, renewed, now) if heard else health


def is_heartbeat_overdue(health: NodeHealth, now: float, *, grace: float, startup_grace: float) -> bool:
    """Returns whether the node's heartbeat is overdue. ``startup_grace`` applies until the node first posts a
    Ready condition.
    """
    return now > health.probe + (startup_grace if health.ready is None else grace)


def mark_conditions_unknown(node: Node, now: Time) -> tuple[NodeCondition, ...]:
    """Returns the node's conditions with the kubelet's conditions set to Unknown. Returns the same tuple if
    they already are.
    """
    conditions = node.status.conditions
    for kind in KUBELETS_CONDITIONS:
        held = find_condition(conditions, kind)
        if held is None:
            never = NodeCondition(
                type=kind,
                status="Unknown",
                reason="NodeStatusNeverUpdated",
                message="Kubelet never posted node status.",
                last_heartbeat_time=node.metadata.creation_timestamp,
                last_transition_time=now,
            )
            conditions = (*conditions, never)
        elif held.status != "Unknown":
            stopped = replace(
                held,
                status="Unknown",
                reason="NodeStatusUnknown",
                message="Kubelet stopped posting node status.",
                last_transition_time=now,
            )
            conditions = tuple(stopped if each is held else each for each in conditions)
    return conditions
