"""Settings for how simulated nodes and pods behave, and an event loop that runs on virtual time.

On this loop, a run depends only on its seed, not on host speed or PYTHONHASHSEED. ``kube.scenarios``
uses the loop to run users' workloads for ``kube simulate``.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.base.clock import LoopClock
    from kube.cri.simulated.distributions import (
        Distribution,
        Exponential,
        LogNormal,
        Normal,
        Uniform,
        Weighted,
    )
    from kube.cri.simulated.image_rules import ImageScript
    from kube.cri.simulated.scripts import Script
    from kube.kubelet.simulated.cluster_script import ClusterScript
    from kube.kubelet.simulated.node_failures import NodeFailure
    from kube.kubelet.simulated.node_groups import AutoscalerOptions, NodeGroup
    from kube.kubelet.simulated.pod_rules import PodRule
    from kube.simulation.runner import run
else:
    __getattr__, __dir__ = lazy_exports(__name__)

__all__ = [
    "AutoscalerOptions",
    "ClusterScript",
    "Distribution",
    "Exponential",
    "ImageScript",
    "LogNormal",
    "LoopClock",
    "NodeFailure",
    "NodeGroup",
    "Normal",
    "PodRule",
    "Script",
    "Uniform",
    "Weighted",
    "run",
]
