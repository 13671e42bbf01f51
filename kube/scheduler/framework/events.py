"""Cluster events that may make a pod schedulable (KEP-4247), and the mapping from object changes to events.

Semantics: k8s.io/kube-scheduler/framework (ClusterEvent, QueueingHintFn) and
pkg/scheduler/framework/events.go.
"""

from collections.abc import Callable
from enum import Flag, StrEnum, auto
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.resources import pod_requests
from kube.api.types.core_v1 import Node, NodeCondition, Pod
from kube.apimachinery.meta.v1 import ObjectMeta


class ActionType(Flag):
    ADD = auto()
    DELETE = auto()
    UPDATE_NODE_ALLOCATABLE = auto()
    UPDATE_NODE_LABEL = auto()
    UPDATE_NODE_TAINT = auto()
    """A change of taints or of ``spec.unschedulable``."""
    UPDATE_NODE_CONDITION = auto()
    UPDATE_NODE_ANNOTATION = auto()
    UPDATE_NODE_DECLARED_FEATURE = auto()
    UPDATE_POD_LABEL = auto()
    UPDATE_POD_SCALE_DOWN = auto()
    UPDATE_POD_TOLERATIONS = auto()
    UPDATE_POD_GATES = auto()
    """The last scheduling gate was removed."""
    UPDATE_POD_GENERATED_RESOURCE_CLAIM = auto()
    UPDATE_OTHER = auto()
    """Any other change, and every change of an object that is neither a node nor a pod."""


class EventResource(StrEnum):
    """The kinds that the built-in plugins watch. Events for other kinds use the kind's name as a plain string."""

    NODE = "Node"
    ASSIGNED_POD = "AssignedPod"
    UNSCHEDULED_POD = "UnscheduledPod"
    """A pod that has no node yet. Adding one can requeue any pending pod. Updating one can requeue only that
    pod.
    """
    PERSISTENT_VOLUME = "PersistentVolume"
    PERSISTENT_VOLUME_CLAIM = "PersistentVolumeClaim"
    STORAGE_CLASS = "StorageClass"
    CSI_NODE = "CSINode"
    CSI_DRIVER = "CSIDriver"
    CSI_STORAGE_CAPACITY = "CSIStorageCapacity"
    VOLUME_ATTACHMENT = "VolumeAttachment"
    RESOURCE_CLAIM = "ResourceClaim"
    RESOURCE_SLICE = "ResourceSlice"
    DEVICE_CLASS = "DeviceClass"
    POD_GROUP = "PodGroup"


_METRIC_LABEL_BY_ACTION: Final = frozendict(
    {
        ActionType.ADD: "Add",
        ActionType.DELETE: "Delete",
        ActionType.UPDATE_NODE_ALLOCATABLE: "UpdateNodeAllocatable",
        ActionType.UPDATE_NODE_LABEL: "UpdateNodeLabel",
        ActionType.UPDATE_NODE_TAINT: "UpdateNodeTaint",
        ActionType.UPDATE_NODE_CONDITION: "UpdateNodeCondition",
        ActionType.UPDATE_NODE_ANNOTATION: "UpdateNodeAnnotation",
        ActionType.UPDATE_NODE_DECLARED_FEATURE: "UpdateNodeDeclaredFeature",
        ActionType.UPDATE_POD_LABEL: "UpdatePodLabel",
        ActionType.UPDATE_POD_SCALE_DOWN: "UpdatePodScaleDown",
        ActionType.UPDATE_POD_TOLERATIONS: "UpdatePodToleration",
        ActionType.UPDATE_POD_GATES: "UpdatePodSchedulingGatesEliminated",
        ActionType.UPDATE_POD_GENERATED_RESOURCE_CLAIM: "UpdatePodGeneratedResourceClaim",
        ActionType.UPDATE_OTHER: "Update",
    }
)
"""The names of actions in metrics."""


class ClusterEvent(Struct, frozen=True):
    resource: str
    action: ActionType

    @property
    def label(self) -> str:
        """The event's label in metrics. If it combines several actions, only the first is named."""
        return self.resource + next(
            text for action, text in _METRIC_LABEL_BY_ACTION.items() if action & self.action
        )

    def covers(self, other: ClusterEvent) -> bool:
        return self.resource == other.resource and bool(self.action & other.action)


NODE_ADD: Final = ClusterEvent(EventResource.NODE, ActionType.ADD)
NODE_DELETE: Final = ClusterEvent(EventResource.NODE, ActionType.DELETE)
ASSIGNED_POD_ADD: Final = ClusterEvent(EventResource.ASSIGNED_POD, ActionType.ADD)
ASSIGNED_POD_DELETE: Final = ClusterEvent(EventResource.ASSIGNED_POD, ActionType.DELETE)
ASSIGNED_POD_UPDATE: Final = ClusterEvent(
    EventResource.ASSIGNED_POD,
    ActionType.UPDATE_POD_LABEL
    | ActionType.UPDATE_POD_SCALE_DOWN
    | ActionType.UPDATE_POD_TOLERATIONS
    | ActionType.UPDATE_POD_GATES
    | ActionType.UPDATE_POD_GENERATED_RESOURCE_CLAIM
    | ActionType.UPDATE_OTHER,
)
"""The event for any update of a pod that is assigned to a node. The plugins' queueing hints work out what changed."""
UNSCHEDULED_POD_ADD: Final = ClusterEvent(EventResource.UNSCHEDULED_POD, ActionType.ADD)


HintFunction = Callable[[Pod, Any, Any], bool]
"""Takes (waiting pod, old object, new object) and returns whether the event may have made the pod schedulable."""


class ClusterEventWithHint(Struct, frozen=True):
    """A cluster event that may make a rejected pod schedulable, with an optional function that decides
    whether it does (the queueing hint). Without that function, the event always requeues the pod.
    """

    event: ClusterEvent
    hint: HintFunction | None = None
    helps_only_users: Callable[[Any, Any], bool] | None = None
    """Takes (old claim, new claim) and returns True if the change affects only the pods that use the claim."""
    helps_gated: bool = True
    """Whether the event can unblock a pod that the plugin rejected in PreEnqueue."""


_NO_ACTION: Final = ActionType(0)


def cluster_event_for_object_change(old: Any, new: Any) -> ClusterEvent:
    """The event for a change of an object that is neither a node nor a pod."""
    action = ActionType.ADD if old is None else ActionType.DELETE if new is None else ActionType.UPDATE_OTHER
    return ClusterEvent(type(old if new is None else new).__name__, action)


def classify_node_update(old: Node, new: Node) -> ActionType:
    action = _NO_ACTION
    if old.status.allocatable != new.status.allocatable:
        action |= ActionType.UPDATE_NODE_ALLOCATABLE
    if old.metadata.labels != new.metadata.labels:
        action |= ActionType.UPDATE_NODE_LABEL
    if old.spec.taints != new.spec.taints or (old.spec.unschedulable and not new.spec.unschedulable):
        action |= ActionType.UPDATE_NODE_TAINT
    if old.status.conditions is not new.status.conditions and (
        _condition_statuses(old.status.conditions) != _condition_statuses(new.status.conditions)
    ):
        action |= ActionType.UPDATE_NODE_CONDITION
    if old.metadata.annotations != new.metadata.annotations:
        action |= ActionType.UPDATE_NODE_ANNOTATION
    if old.status.declared_features != new.status.declared_features:
        action |= ActionType.UPDATE_NODE_DECLARED_FEATURE
    return action


def _condition_statuses(conditions: tuple[NodeCondition, ...]) -> dict[str, str]:
    return {condition.type: condition.status for condition in conditions}


def is_pod_updated(old: Pod, new: Pod) -> bool:
    """Returns whether a pod update can affect scheduling. The scheduler's own status writes do not count."""
    return (
        (old.spec is not new.spec and old.spec != new.spec)
        or _metadata_without_volatile_fields(old) != _metadata_without_volatile_fields(new)
        or _has_new_claims(old, new)
    )


def _has_new_claims(old: Pod, new: Pod) -> bool:
    before, after = old.status, new.status
    return (
        before.resource_claim_statuses != after.resource_claim_statuses
        or before.extended_resource_claim_status != after.extended_resource_claim_status
    )


def _metadata_without_volatile_fields(pod: Pod) -> ObjectMeta:
    return replace(pod.metadata, resource_version="", generation=0, managed_fields=(), finalizers=())


def classify_pod_update(resource: EventResource, old: Pod, new: Pod) -> tuple[ClusterEvent, ...]:
    """Returns the events for a pod update. An unclassified change is reported as UPDATE_OTHER."""
    found = _NO_ACTION
    if old.metadata.labels != new.metadata.labels:
        found |= ActionType.UPDATE_POD_LABEL
    if old.spec is not new.spec:
        if old.spec.scheduling_gates and not new.spec.scheduling_gates:
            found |= ActionType.UPDATE_POD_GATES
        if old.spec.tolerations != new.spec.tolerations:
            found |= ActionType.UPDATE_POD_TOLERATIONS
    if _has_new_claims(old, new):
        found |= ActionType.UPDATE_POD_GENERATED_RESOURCE_CLAIM
    if _is_scaled_down(old, new):
        found |= ActionType.UPDATE_POD_SCALE_DOWN
    return (ClusterEvent(resource, found or ActionType.UPDATE_OTHER),)


def _is_scaled_down(old: Pod, new: Pod) -> bool:
    if (
        old.spec.containers is new.spec.containers
        and old.status.container_statuses is new.status.container_statuses
    ):
        return False
    before, after = pod_requests(old, use_status=True), pod_requests(new, use_status=True)
    return any(amount > after.get(name, 0) for name, amount in before.items())
