"""The public API for writing scheduler plugins.

This package is the scheduler's core and does no I/O. ``kube.actors.scheduler`` runs the watches and API
writes.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.scheduler.framework.interface import NodeInfo, VectorPlugin
    from kube.scheduler.framework.status import SUCCESS, Code, Status, unresolvable, unschedulable
else:
    _ORIGINS = {
        "Code": "kube.scheduler.framework.status",
        "NodeInfo": "kube.scheduler.framework.interface",
        "SUCCESS": "kube.scheduler.framework.status",
        "Status": "kube.scheduler.framework.status",
        "VectorPlugin": "kube.scheduler.framework.interface",
        "unresolvable": "kube.scheduler.framework.status",
        "unschedulable": "kube.scheduler.framework.status",
    }
    __getattr__ = lazy_exports(__name__, _ORIGINS)

__all__ = ["SUCCESS", "Code", "NodeInfo", "Status", "VectorPlugin", "unresolvable", "unschedulable"]
