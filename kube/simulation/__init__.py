"""Settings for how simulated nodes and pods behave, and an event loop that runs on virtual time.

On this loop, a run depends only on its seed, not on host speed or PYTHONHASHSEED. ``kube.scenarios``
uses the loop to run users' workloads for ``kube simulate``.
"""

lazy from kube.base.clock import LoopClock
lazy from kube.cri.simulated.distributions import (
    Distribution,
    Exponential,
    LogNormal,
    Normal,
    Uniform,
    Weighted,
)
lazy from kube.cri.simulated.image_rules import ImageScript
lazy from kube.cri.simulated.scripts import Script
lazy from kube.kubelet.simulated.cluster_script import ClusterScript
lazy from kube.kubelet.simulated.node_failures import NodeFailure
lazy from kube.kubelet.simulated.node_groups import AutoscalerOptions, NodeGroup
lazy from kube.kubelet.simulated.pod_rules import PodRule
lazy from kube.simulation.runner import run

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
