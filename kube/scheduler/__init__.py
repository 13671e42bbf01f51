"""The public API for writing scheduler plugins.

This package is the scheduler's core and does no I/O. ``kube.actors.scheduler`` runs the watches and API
writes.
"""

lazy from kube.scheduler.cache.columns import NodeColumns, RowView
lazy from kube.scheduler.cache.pod_facts import PodInfo
lazy from kube.scheduler.framework.cycle_state import CycleState
lazy from kube.scheduler.framework.interface import NodeInfo, VectorPlugin
lazy from kube.scheduler.framework.status import SUCCESS, Code, Status, unresolvable, unschedulable

__all__ = [
    "SUCCESS",
    "Code",
    "CycleState",
    "NodeColumns",
    "NodeInfo",
    "PodInfo",
    "RowView",
    "Status",
    "VectorPlugin",
    "unresolvable",
    "unschedulable",
]
