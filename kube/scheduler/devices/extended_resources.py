"""Extended resources backed by DeviceClasses: a pod that requests them gets a ResourceClaim for devices
(KEP-5004).

A node can provide an extended resource through a device plugin or as DRA devices. The pod's ResourceClaim
therefore depends on the node. Semantics:
pkg/scheduler/framework/plugins/dynamicresources/extendeddynamicresources.go.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from kube.api.helpers.resource_names import DEVICE_CLASS_PREFIX, EXTENDED_RESOURCE_CLAIM_ANNOTATION
from kube.api.types.core_v1 import Container, ContainerExtendedResourceRequest, Pod
from kube.api.types.resource_v1 import (
    DeviceClaim,
    DeviceClass,
    DeviceRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimSpec,
)
from kube.apimachinery.meta.accessor import controller_of, owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import NANO, parse_quantity

_PLACEHOLDER_CLAIM_NAME: Final = "<extended-resources>"
"""The placeholder name of a claim that has not been created yet."""


def classes_by_resource_name(classes: Iterable[DeviceClass]) -> dict[str, str]:
    """Maps each extended resource name to its DeviceClass. If several classes name the same resource, the
    newest wins.
    """
    by_name = sorted(classes, key=lambda each: each.metadata.name, reverse=True)
    found = {f"{DEVICE_CLASS_PREFIX}{each.metadata.name}": each.metadata.name for each in by_name}
    for each in sorted(by_name, key=lambda each: each.metadata.creation_timestamp or ""):
        if each.spec.extended_resource_name:
            found[each.spec.extended_resource_name] = each.metadata.name
    return found


def extended_claim_owner_uid(claim: ResourceClaim) -> str | None:
    """Returns the UID of the pod that owns an extended resource claim, or None for other claims."""
    owner = (
        controller_of(claim.metadata)
        if EXTENDED_RESOURCE_CLAIM_ANNOTATION in claim.metadata.annotations
        else None
    )
    return None if owner is None else owner.uid


def is_placeholder_claim(claim: ResourceClaim) -> bool:
    """Whether this ResourceClaim is only a stand-in for one that has not been created yet."""
    return claim.metadata.name == _PLACEHOLDER_CLAIM_NAME


def build_placeholder_claim(pod: Pod, requests: Iterable[DeviceRequest]) -> ResourceClaim:
    metadata = ObjectMeta(
        name=_PLACEHOLDER_CLAIM_NAME,
        namespace=pod.metadata.namespace,
        uid=f"{pod.metadata.uid}/{_PLACEHOLDER_CLAIM_NAME}",
        generate_name=f"{pod.metadata.name}-extended-resources-",
        owner_references=(owner_reference(pod, block_owner_deletion=False),),
        annotations={EXTENDED_RESOURCE_CLAIM_ANNOTATION: "true"},
    )
    return ResourceClaim(
        metadata=metadata, spec=ResourceClaimSpec(devices=DeviceClaim(requests=tuple(requests)))
    )


def build_device_requests(
    pod: Pod, classes: Mapping[str, str]
) -> tuple[list[DeviceRequest], list[ContainerExtendedResourceRequest]]:
    """Converts the pod's extended resources to DRA device requests. Also returns which container uses which
    request.

    A non-sidecar init container reuses the devices of the containers that start after it. If those are not
    enough, the init containers share one extra request for the remainder.
    """
    requests: dict[str, DeviceRequest] = {}
    mappings: list[ContainerExtendedResourceRequest] = []
    for resource, device_class in sorted(classes.items()):
        lasting, brief = _long_running_and_init_requests(pod, resource)
        counts = {_device_request_name(at, container, resource): count for at, container, count in lasting}
        used = [(container, _device_request_name(at, container, resource)) for at, container, _ in lasting]
        beyond: list[tuple[int, str]] = []
        shared: list[tuple[Container, str]] = []
        for at, container, count in brief:
            missing = count
            for later, other, amount in lasting:
                if later >= at and missing > 0:
                    shared.append((container, _device_request_name(later, other, resource)))
                    missing -= amount
            if missing > 0:
                beyond.append((missing, _device_request_name(at, container, resource)))
                shared.append((container, ""))
        most, name = max(beyond, key=lambda each: each[0], default=(0, ""))
        if most:
            counts[name] = most
        for container, request in (*used, *shared):
            mappings.append(
                ContainerExtendedResourceRequest(
                    container_name=container.name, resource_name=resource, request_name=request or name
                )
            )
        for request, count in counts.items():
            exactly = ExactDeviceRequest(
                device_class_name=device_class, allocation_mode="ExactCount", count=count
            )
            requests[request] = DeviceRequest(name=request, exactly=exactly)
    return [requests[name] for name in sorted(requests)], mappings


_Amounts = list[tuple[int, Container, int]]
"""A list of (container index, container, requested count)."""


def _long_running_and_init_requests(pod: Pod, resource: str) -> tuple[_Amounts, _Amounts]:
    """Returns the requests of the long-running containers, and of the non-sidecar init containers."""
    lasting: _Amounts = []
    brief: _Amounts = []
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    for at, container in enumerate(containers):
        count = parse_quantity(container.resources.requests.get(resource, "0")) // NANO
        if count:
            is_brief = at < len(pod.spec.init_containers) and container.restart_policy != "Always"
            (brief if is_brief else lasting).append((at, container, count))
    return lasting, brief


def _device_request_name(at: int, container: Container, resource: str) -> str:
    return f"container-{at}-request-{sorted(container.resources.requests).index(resource)}"
