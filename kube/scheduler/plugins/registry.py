"""The built-in plugins by name. A program can pass the scheduler a registry with additional plugins."""

from collections.abc import Mapping
from typing import Final

from kube.api.helpers.volumes import uses_pvc_or_attachable_volume
from kube.api.types.core_v1 import Pod
from kube.scheduler.framework.handle import LazyPluginFactory, PluginFactory
from kube.scheduler.plugins.default_binder import DefaultBinder
from kube.scheduler.plugins.default_preemption import DefaultPreemption
from kube.scheduler.plugins.image_locality import ImageLocality
from kube.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kube.scheduler.plugins.node_affinity import NodeAffinity
from kube.scheduler.plugins.node_name import NodeName
from kube.scheduler.plugins.node_ports import NodePorts
from kube.scheduler.plugins.node_resources_balanced_allocation import NodeResourcesBalancedAllocation
from kube.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kube.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kube.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kube.scheduler.plugins.queue_sort import PrioritySort
from kube.scheduler.plugins.scheduling_gates import SchedulingGates
from kube.scheduler.plugins.taint_toleration import TaintToleration


def uses_devices(pod: Pod) -> bool:
    """Returns whether the pod may need DRA devices: it has ResourceClaims, or requests an extended resource
    (a name with a domain).
    """
    return bool(pod.spec.resource_claims) or any(
        "/" in name
        for container in (*pod.spec.containers, *pod.spec.init_containers)
        for name in container.resources.requests
    )


def has_restart_rules(pod: Pod) -> bool:
    spec = pod.spec
    return any(container.restart_policy_rules for container in (*spec.init_containers, *spec.containers))


def is_in_pod_group(pod: Pod) -> bool:
    return pod.spec.scheduling_group is not None


_PLUGINS_PACKAGE: Final = "kube.scheduler.plugins"

IN_TREE_PLUGINS: Final[Mapping[str, PluginFactory]] = frozendict(
    {
        "SchedulingGates": lambda _, __: SchedulingGates(),
        "PrioritySort": lambda _, __: PrioritySort(),
        "NodeUnschedulable": lambda _, __: NodeUnschedulable(),
        "NodeName": lambda _, __: NodeName(),
        "TaintToleration": lambda _, __: TaintToleration(),
        "NodeAffinity": lambda args, _: NodeAffinity(args),
        "NodePorts": lambda _, __: NodePorts(),
        "NodeResourcesFit": lambda args, handle: NodeResourcesFit(args, handle.device_resources),
        "VolumeRestrictions": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.volumes.restrictions:VolumeRestrictions", uses_pvc_or_attachable_volume
        ),
        "NodeVolumeLimits": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.volumes.limits:NodeVolumeLimits", uses_pvc_or_attachable_volume
        ),
        "VolumeBinding": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.volumes.binding:VolumeBinding", uses_pvc_or_attachable_volume
        ),
        "VolumeZone": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.volumes.zone:VolumeZone", uses_pvc_or_attachable_volume
        ),
        "DynamicResources": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.dynamic_resources:DynamicResources",
            uses_devices,
            idle="no new claims to deallocate",
        ),
        "PodTopologySpread": PodTopologySpread,
        "InterPodAffinity": InterPodAffinity,
        "DefaultPreemption": DefaultPreemption,
        "NodeResourcesBalancedAllocation": lambda args, _: NodeResourcesBalancedAllocation(args),
        "ImageLocality": lambda _, __: ImageLocality(),
        "DefaultBinder": lambda _, handle: DefaultBinder(handle.client, handle.sleep),
        "NodeDeclaredFeatures": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.node_declared_features:NodeDeclaredFeatures", has_restart_rules
        ),
        "GangScheduling": LazyPluginFactory(
            f"{_PLUGINS_PACKAGE}.gang_scheduling:GangScheduling", is_in_pod_group
        ),
    }
)
