"""Builds the Node and the Lease that a kubelet writes. Does no I/O; ``now`` is the wall time in seconds.

Semantics: pkg/kubelet/kubelet_node_status.go and nodestatus/setters.go; the API page "Node Status"; KEP-589
(leases).
"""

from collections.abc import Collection, Mapping
from hashlib import sha256
from typing import Final

from msgspec.structs import asdict, replace

from kube.api.helpers.nodes import (
    ATTACH_DETACH_ANNOTATION,
    DISK_PRESSURE,
    HOSTNAME_LABEL,
    MEMORY_PRESSURE,
    NODE_READY,
    PID_PRESSURE,
    TTL_ANNOTATION,
)
from kube.api.helpers.taints import UNSCHEDULABLE
from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import (
    ContainerImage,
    DaemonEndpoint,
    Node,
    NodeAddress,
    NodeCondition,
    NodeDaemonEndpoints,
    NodeFeatures,
    NodeRuntimeHandler,
    NodeRuntimeHandlerFeatures,
    NodeSpec,
    NodeStatus,
    NodeSystemInfo,
    Taint,
)
from kube.apimachinery import quantity
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import micro_time_from_unix_seconds, time_from_unix_seconds
from kube.base.cache import memoize
from kube.cri.interface import Image
from kube.kubelet.config import DEFAULT_CAPACITY, KubeletConfig

LEASE_NAMESPACE: Final = "kube-node-lease"
NETWORK_NOT_READY: Final = (
    "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady "
    "message:Network plugin returns error: "
)
RUNTIME_NOT_READY: Final = (
    "container runtime not ready: RuntimeReady=false reason:ContainerRuntimeNotReady message:"
)
MAX_NAMES_PER_IMAGE: Final = 5
SIMULATED_KERNEL_VERSION: Final = "6.12.0-simulated"
"""The kernel version of simulated nodes, without the architecture suffix. It looks like a real version so
that tools can compare it.
"""

_ANNOTATIONS: Final[Mapping[str, str]] = {ATTACH_DETACH_ANNOTATION: "true"}
"""This and the next are plain dicts, like all maps in API objects."""
_NEW_NODE_ANNOTATIONS: Final[Mapping[str, str]] = {**_ANNOTATIONS, TTL_ANNOTATION: "0"}
"""The annotations of a new Node. The TTL annotation is included so that the ``ttl`` controller does not have
to add it.
"""

ConditionState = tuple[str, str, str]
"""A condition's (status, reason, message)."""

_NO_PRESSURE_CONDITIONS: Final[dict[str, ConditionState]] = {
    MEMORY_PRESSURE: ("False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    DISK_PRESSURE: ("False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    PID_PRESSURE: ("False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
}
_PRESSURE_CONDITIONS: Final[Mapping[str, ConditionState]] = frozendict(
    {
        MEMORY_PRESSURE: (
            "True",
            "KubeletHasInsufficientMemory",
            "kubelet has insufficient memory available",
        ),
        DISK_PRESSURE: ("True", "KubeletHasDiskPressure", "kubelet has disk pressure"),
        PID_PRESSURE: ("True", "KubeletHasInsufficientPID", "kubelet has insufficient PID available"),
    }
)
_FEATURES: Final = NodeFeatures(supplemental_groups_policy=True)
_DECLARED_FEATURES: Final = (
    "ExtendWebSocketsToKubelet",
    "InPlacePodLevelResourcesVerticalScaling",
    "InPlacePodVerticalScalingInitContainers",
    "RestartAllContainersOnContainerExits",
)
"""The features that the kubelet declares (KEP-5328)."""
_READY: Final[ConditionState] = ("True", "KubeletReady", "kubelet is posting ready status")


def default_node_labels(config: KubeletConfig) -> dict[str, str]:
    """The labels that every kubelet sets, and the configured ones."""
    return {
        "beta.kubernetes.io/arch": config.architecture,
        "beta.kubernetes.io/os": config.operating_system,
        "kubernetes.io/arch": config.architecture,
        HOSTNAME_LABEL: config.node_name,
        "kubernetes.io/os": config.operating_system,
        **config.labels,
    }


def build_initial_node(
    config: KubeletConfig, runtime_version: str, now: float, network_error: str = "", pod_cidr: str = ""
) -> Node:
    """The Node to register, with its first status."""
    taints = config.taints
    if config.unschedulable:
        taints = (*taints, Taint(key=UNSCHEDULABLE, effect="NoSchedule"))
    node = Node(
        metadata=ObjectMeta(
            name=config.node_name,
            labels=default_node_labels(config),
            annotations=_node_annotations(config, _NEW_NODE_ANNOTATIONS),
        ),
        spec=NodeSpec(
            pod_cidr=pod_cidr,
            pod_cidrs=(pod_cidr,) if pod_cidr else (),
            taints=taints,
            unschedulable=config.unschedulable,
        ),
    )
    return replace(
        node, status=build_node_status(node, config, runtime_version, (), now, network_error=network_error)
    )


def reconcile_node(node: Node, config: KubeletConfig) -> Node:
    """Returns the existing Node with the required labels, annotations and pod CIDR. Returns ``node`` itself
    if nothing changes.
    """
    labels = {**node.metadata.labels, **default_node_labels(config)}
    annotations = {**node.metadata.annotations, **_node_annotations(config)}
    spec = node.spec
    if config.pod_cidr and not spec.pod_cidr:
        spec = replace(spec, pod_cidr=config.pod_cidr, pod_cidrs=(config.pod_cidr,))
    metadata = node.metadata
    if spec is node.spec and labels == metadata.labels and annotations == metadata.annotations:
        return node
    return replace(node, metadata=replace(metadata, labels=labels, annotations=annotations), spec=spec)


def build_node_status(
    node: Node,
    config: KubeletConfig,
    runtime_version: str,
    images: tuple[Image, ...],
    now: float,
    *,
    runtime_error: str = "",
    network_error: str = "",
    pressures: Collection[str] = (),
) -> NodeStatus:
    """Returns the Node status to write, keeping the fields and conditions that other components have set.

    ``runtime_error`` says why pods can't run and ``network_error`` why they can't get an IP address; both are
    empty if there is no error. ``pressures`` holds the active pressure conditions.
    """
    capacity, allocatable = _capacity_and_allocatable(node.status.capacity, config)
    status = replace(
        node.status,
        capacity=capacity,
        allocatable=allocatable,
        conditions=_build_conditions(node, now, (runtime_error, network_error), pressures),
        addresses=_node_addresses(config),
        daemon_endpoints=_build_daemon_endpoints(config.port),
        node_info=_build_node_system_info(config, runtime_version),
        images=_largest_images(images, config.node_status_max_images),
        runtime_handlers=tuple(
            NodeRuntimeHandler(
                name=each.name,
                features=NodeRuntimeHandlerFeatures(
                    recursive_read_only_mounts=each.recursive_read_only_mounts,
                    user_namespaces=each.user_namespaces,
                ),
            )
            for each in config.runtime_handlers
        ),
        features=_FEATURES if config.runtime_handlers else None,
        declared_features=_DECLARED_FEATURES,
    )
    return status if config.described is None else _apply_status_overrides(status, config.described)


def _apply_status_overrides(status: NodeStatus, described: NodeStatus) -> NodeStatus:
    info = {field: value for field, value in asdict(described.node_info).items() if value}
    return replace(
        status,
        allocatable={**status.allocatable, **described.allocatable},
        addresses=described.addresses or status.addresses,
        node_info=replace(status.node_info, **info),
    )


def has_status_changed(old: NodeStatus, new: NodeStatus) -> bool:
    """Whether anything except the heartbeat times differs."""
    return _clear_heartbeat_times(old) != _clear_heartbeat_times(new)


def _clear_heartbeat_times(status: NodeStatus) -> NodeStatus:
    conditions = tuple(replace(each, last_heartbeat_time=None) for each in status.conditions)
    return replace(status, conditions=conditions)


def _build_conditions(
    node: Node, now: float, errors: tuple[str, str], pressures: Collection[str]
) -> tuple[NodeCondition, ...]:
    """Returns the conditions set by other components, followed by the kubelet's four conditions with Ready last."""
    own = _NO_PRESSURE_CONDITIONS | {
        type_: verdict for type_, verdict in _PRESSURE_CONDITIONS.items() if type_ in pressures
    }
    starts = RUNTIME_NOT_READY, NETWORK_NOT_READY
    faults = [f"{start}{error}" for start, error in zip(starts, errors, strict=True) if error]
    ready = _READY
    if faults:
        text = faults[0] if len(faults) == 1 else f"[{', '.join(faults)}]"
        ready = "False", "KubeletNotReady", text
    own[NODE_READY] = ready
    foreign = [each for each in node.status.conditions if each.type not in own]
    return (*foreign, *(_build_condition(node, type_, verdict, now) for type_, verdict in own.items()))


def _build_condition(node: Node, type_: str, verdict: ConditionState, now: float) -> NodeCondition:
    moment = time_from_unix_seconds(now)
    status, reason, message = verdict
    old = find_condition(node.status.conditions, type_)
    since = old.last_transition_time if old is not None and old.status == status else None
    return NodeCondition(
        type=type_,
        status=status,
        last_heartbeat_time=moment,
        last_transition_time=since or moment,
        reason=reason,
        message=message,
    )


@memoize(256)
def _parse_quantities(items: tuple[tuple[str, str], ...]) -> Mapping[str, Quantity]:
    return {name: Quantity(amount) for name, amount in items}


def _capacity_and_allocatable(
    current: Mapping[str, Quantity], config: KubeletConfig
) -> tuple[Mapping[str, Quantity], Mapping[str, Quantity]]:
    """Returns capacity and allocatable, including resources that other components added to the Node's
    capacity.

    Nodes with identical resources share the returned mappings.
    """
    own = {**DEFAULT_CAPACITY, **config.capacity}
    added = {name: amount for name, amount in current.items() if name not in own}
    capacity = _parse_quantities(tuple(sorted({**own, **added}.items())))
    if not config.reserved:
        return capacity, capacity
    reserved = _parse_quantities(tuple(sorted(config.reserved.items())))
    allocatable = {
        name: _subtract_reserved(amount, reserved[name]) if name in reserved else amount
        for name, amount in capacity.items()
    }
    return capacity, allocatable


def _subtract_reserved(amount: Quantity, reserved: Quantity) -> Quantity:
    left = quantity.sub(amount, reserved)
    return Quantity("0") if quantity.parse_quantity(left) < 0 else left


def _node_annotations(config: KubeletConfig, common: Mapping[str, str] = _ANNOTATIONS) -> Mapping[str, str]:
    """Returns the Node's annotations. If the config adds no annotations, returns ``common`` itself, which
    nodes share.
    """
    return {**common, **config.annotations} if config.annotations else common


def _node_addresses(config: KubeletConfig) -> tuple[NodeAddress, ...]:
    external = (NodeAddress(type="ExternalIP", address=config.external_ip),) if config.external_ip else ()
    return (
        NodeAddress(type="InternalIP", address=config.node_ip),
        *external,
        NodeAddress(type="Hostname", address=config.node_name),
    )


@memoize(64)
def _build_daemon_endpoints(port: int) -> NodeDaemonEndpoints:
    return NodeDaemonEndpoints(kubelet_endpoint=DaemonEndpoint(port=port))


def _build_node_system_info(config: KubeletConfig, runtime_version: str) -> NodeSystemInfo:
    """Builds the system info. The IDs are derived from the node name, so they are stable across kubelet restarts."""
    digest = sha256(config.node_name.encode()).hexdigest()
    return NodeSystemInfo(
        machine_id=digest[:32],
        system_uuid=_format_uuid(digest[:32]),
        boot_id=_format_uuid(digest[32:]),
        kernel_version=config.kernel_version or f"{SIMULATED_KERNEL_VERSION}-{config.architecture}",
        os_image=config.os_image or runtime_version,
        container_runtime_version=runtime_version,
        kubelet_version=config.kubelet_version,
        operating_system=config.operating_system,
        architecture=config.architecture,
    )


def _format_uuid(digits: str) -> str:
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:32]}"


def _largest_images(images: tuple[Image, ...], most: int) -> tuple[ContainerImage, ...]:
    """Returns up to ``most`` images, largest first. If ``most`` is -1, returns all images."""
    ordered = sorted(images, key=lambda image: -image.size)
    chosen = ordered if most < 0 else ordered[:most]
    return tuple(
        ContainerImage(
            names=(*image.repo_digests, *image.repo_tags)[:MAX_NAMES_PER_IMAGE],
            size_bytes=image.size,
        )
        for image in chosen
    )


def new_lease(config: KubeletConfig, node: Node | None, now: float) -> Lease:
    """Returns a new Lease for the node. If the Node exists, it is set as the owner, so that the Lease is
    deleted with it.
    """
    owners: tuple[OwnerReference, ...] = ()
    if node is not None and node.metadata.uid:
        owners = (
            OwnerReference(api_version="v1", kind="Node", name=node.metadata.name, uid=node.metadata.uid),
        )
    lease = Lease(
        metadata=ObjectMeta(name=config.node_name, namespace=LEASE_NAMESPACE, owner_references=owners)
    )
    return renew_lease(lease, config, now)


def renew_lease(lease: Lease, config: KubeletConfig, now: float) -> Lease:
    spec = replace(
        lease.spec if lease.spec.holder_identity else LeaseSpec(),
        holder_identity=config.node_name,
        lease_duration_seconds=config.node_lease_duration_seconds,
        renew_time=micro_time_from_unix_seconds(now),
    )
    return replace(lease, spec=spec)
