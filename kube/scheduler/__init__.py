"""The public API for writing scheduler plugins.

This package is the scheduler's core and does no I/O. ``kube.actors.scheduler`` runs the watches and API
writes.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.scheduler.cache.columns import NodeColumns, RowView
    from kube.scheduler.cache.pod_facts import PodInfo
    from kube.scheduler.framework.cycle_state import CycleState
    from kube.scheduler.framework.interface import NodeInfo, VectorPlugin
    from kube.scheduler.framework.status import SUCCESS, Code, Status, unresolvable, unschedulable
else:
    __getattr__, __dir__ = lazy_exports(__name__)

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
