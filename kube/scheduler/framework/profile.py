"""A scheduling profile: a scheduler name and its plugins with their weights."""

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct, field

from kube.scheduler.framework.extension_points import ExtensionPointConfig

DEFAULT_SCHEDULER_NAME: Final = "default-scheduler"

DEFAULT_PLUGINS: Final[Mapping[str, int]] = frozendict(
    {
        "SchedulingGates": 0,
        "PrioritySort": 0,
        "NodeUnschedulable": 0,
        "NodeName": 0,
        "TaintToleration": 3,
        "NodeAffinity": 2,
        "NodePorts": 0,
        "NodeResourcesFit": 1,
        "VolumeRestrictions": 0,
        "NodeVolumeLimits": 0,
        "VolumeBinding": 0,
        "VolumeZone": 0,
        "PodTopologySpread": 2,
        "InterPodAffinity": 2,
        "DynamicResources": 2,
        "DefaultPreemption": 0,
        "NodeResourcesBalancedAllocation": 1,
        "ImageLocality": 1,
        "DefaultBinder": 0,
        "NodeDeclaredFeatures": 0,
        "GangScheduling": 0,
    }
)
"""The default plugins of Kubernetes in the order in which they run, with the weights of those that score."""


class Profile(Struct, frozen=True):
    """A scheduling profile. ``plugins`` holds each plugin's weight and ``args`` its arguments, by plugin
    name.

    By default, a plugin runs at every extension point that it implements. The ``points`` field enables or
    disables plugins at individual extension points.
    """

    scheduler_name: str = DEFAULT_SCHEDULER_NAME
    plugins: Mapping[str, int] = field(default_factory=lambda: DEFAULT_PLUGINS)
    args: Mapping[str, Any] = field(default_factory=dict)
    points: Mapping[str, ExtensionPointConfig] = field(default_factory=dict)
    percentage_of_nodes_to_score: int = 0
    """The percentage of nodes that are sent to scheduler extenders, or 0 for a default based on the cluster
    size. It does not affect plugins, which always score all nodes.
    """
    timeouts: Mapping[str, float] = field(default_factory=dict)
    """Maps plugin names to their PreBind wait timeout in seconds. The default is 600."""
