"""Resolves a ResourceClaim's requests and their DeviceClasses for the allocator."""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from msgspec import Struct

from kube.api.types.resource_v1 import (
    DeviceClass,
    DeviceRequest,
    DeviceSubRequest,
    ExactDeviceRequest,
    ResourceClaim,
)
from kube.apimachinery.quantity import Quantity

MAX_DEVICES_PER_CLAIM: Final = 32
"""The maximum number of devices per claim."""

DeviceClassLookup = Callable[[str], DeviceClass | None]


class DeviceAllocationError(Exception):
    """An error in a claim or device that would occur on any node. The message is the same as in Kubernetes."""


class ResolvedRequest(Struct, frozen=True, eq=False):
    """One device request of a ResourceClaim: either an ``exactly`` request or one entry of a
    ``firstAvailable`` list. ``name`` is the request's name in the claim's status.
    """

    name: str
    parent: str
    device_class: DeviceClass
    wanted: ExactDeviceRequest | DeviceSubRequest
    count: int
    """The number of devices, or 0 for all matching devices."""

    @property
    def capacity(self) -> Mapping[str, Quantity]:
        return {} if self.wanted.capacity is None else self.wanted.capacity.requests

    @property
    def has_admin_access(self) -> bool:
        return isinstance(self.wanted, ExactDeviceRequest) and bool(self.wanted.admin_access)


def describe_request(claim: ResourceClaim, name: str) -> str:
    """Describes a device request for error messages. ``name`` is ``REQUEST`` or ``REQUEST/SUBREQUEST``."""
    return f"claim {namespaced_name(claim)}, request {name.rpartition('/')[2]}"


def namespaced_name(claim: ResourceClaim) -> str:
    return f"{claim.metadata.namespace}/{claim.metadata.name}"


def resolve_requests(claim: ResourceClaim, class_of: DeviceClassLookup) -> list[tuple[ResolvedRequest, ...]]:
    """Returns the alternatives for each of the claim's requests; an exact request has just one. Raises
    AllocationError.
    """
    return [tuple(_resolve_alternatives(claim, request, class_of)) for request in claim.spec.devices.requests]


def _resolve_alternatives(
    claim: ResourceClaim, request: DeviceRequest, class_of: DeviceClassLookup
) -> Iterator[ResolvedRequest]:
    if request.exactly is not None:
        yield _resolve_request(claim, request.name, "", request.exactly, class_of)
    for each in request.first_available:
        yield _resolve_request(claim, f"{request.name}/{each.name}", request.name, each, class_of)


def _resolve_request(
    claim: ResourceClaim,
    name: str,
    parent: str,
    wanted: ExactDeviceRequest | DeviceSubRequest,
    class_of: DeviceClassLookup,
) -> ResolvedRequest:
    found = class_of(wanted.device_class_name)
    if found is None:
        raise DeviceAllocationError(f"request {name}: device class {wanted.device_class_name} does not exist")
    mode = wanted.allocation_mode or "ExactCount"
    if mode not in ("ExactCount", "All"):
        raise DeviceAllocationError(
            f"claim {namespaced_name(claim)}, request {name}: unsupported count mode {mode}"
        )
    return ResolvedRequest(name, parent, found, wanted, 0 if mode == "All" else wanted.count or 1)
