"""The kubelet's event reasons (pkg/kubelet/events), and helpers that refer to pods and containers in events."""

from typing import Final

from kube.api.types.core_v1 import Node, ObjectReference, Pod, PodSpec

CREATED_CONTAINER: Final = "Created"
STARTED_CONTAINER: Final = "Started"
FAILED: Final = "Failed"
KILLING_CONTAINER: Final = "Killing"
FAILED_POST_START_HOOK: Final = "FailedPostStartHook"
FAILED_ATTACH_VOLUME: Final = "FailedAttachVolume"
FAILED_PRE_STOP_HOOK: Final = "FailedPreStopHook"
FAILED_TO_GET_CREDENTIALS: Final = "FailedToRetrieveImagePullSecret"
EVICTED: Final = "Evicted"
PREEMPTING: Final = "Preempting"
EVICTION_THRESHOLD_MET: Final = "EvictionThresholdMet"
RESIZE_COMPLETED: Final = "ResizeCompleted"
RESIZE_ERROR: Final = "ResizeError"
RESIZE_STARTED: Final = "ResizeStarted"
RESIZE_DEFERRED: Final = "ResizeDeferred"
RESIZE_INFEASIBLE: Final = "ResizeInfeasible"
BACK_OFF: Final = "BackOff"
PULLING_IMAGE: Final = "Pulling"
PULLED_IMAGE: Final = "Pulled"
ERR_IMAGE_NEVER_PULL: Final = "ErrImageNeverPull"
FAILED_TO_INSPECT_IMAGE: Final = "InspectFailed"
FAILED_CREATE_SANDBOX: Final = "FailedCreatePodSandBox"
SANDBOX_CHANGED: Final = "SandboxChanged"
CONTAINER_UNHEALTHY: Final = "Unhealthy"
FAILED_MOUNT_VOLUME: Final = "FailedMount"
FILE_SYSTEM_RESIZE_FAILED: Final = "FileSystemResizeFailed"
FILE_SYSTEM_RESIZE_SUCCESSFUL: Final = "FileSystemResizeSuccessful"
FAILED_PREPARE_DYNAMIC_RESOURCES: Final = "FailedPrepareDynamicResources"
UNSUPPORTED_BY_PROGRAM: Final = "UnsupportedByProgram"
FAILED_SYNC: Final = "FailedSync"
FAILED_KILL_POD: Final = "FailedKillPod"
NETWORK_NOT_READY: Final = "NetworkNotReady"
DNS_CONFIG_FORMING: Final = "DNSConfigForming"
IMAGE_GC_FAILED: Final = "ImageGCFailed"
STARTING_KUBELET: Final = "Starting"


def format_pod(pod: Pod) -> str:
    """Formats a pod for messages as ``NAME_NAMESPACE(UID)``."""
    metadata = pod.metadata
    return f"{metadata.name}_{metadata.namespace}({metadata.uid})"


def container_field_path(spec: PodSpec, container: str) -> str:
    field = "containers"
    if spec.init_containers and any(each.name == container for each in spec.init_containers):
        field = "initContainers"
    elif spec.ephemeral_containers and any(each.name == container for each in spec.ephemeral_containers):
        field = "ephemeralContainers"
    return f"spec.{field}{{{container}}}"


def build_node_reference(node: Node) -> ObjectReference:
    return ObjectReference(kind="Node", api_version="v1", name=node.metadata.name, uid=node.metadata.uid)


def pod_reference(pod: Pod, path: str = "") -> ObjectReference:
    metadata = pod.metadata
    return ObjectReference(
        kind="Pod",
        api_version="v1",
        namespace=metadata.namespace,
        name=metadata.name,
        uid=metadata.uid,
        resource_version=metadata.resource_version,
        field_path=path,
    )
