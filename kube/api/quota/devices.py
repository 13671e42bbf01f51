"""Computes the ResourceQuota usage of ResourceClaims. Source of the semantics: pkg/quota/v1/evaluator/core.

Pods can request devices either through an extended resource or through a ResourceClaim. The quota for an
extended resource counts both.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct

from kube.api.helpers.resource_names import (
    DEVICE_CLASS_PREFIX,
    EXTENDED_RESOURCE_CLAIM_ANNOTATION,
    REQUESTS_PREFIX,
)
from kube.api.helpers.resources import Amounts, add_amounts, merge_max_amounts
from kube.apimachinery.meta.accessor import controller_of, is_controlled_by
lazy from kube.api.types.core_v1 import Pod
lazy from kube.api.types.resource_v1 import DeviceClass, ResourceClaim

DEVICE_QUOTA_SUFFIX: Final = ".deviceclass.resource.k8s.io/devices"
_MAX_DEVICES_PER_CLAIM: Final = 32
"""The maximum number of devices per ResourceClaim. A request with allocationMode All is charged this many devices."""
_ONE_IN_NANO_UNITS: Final = 10**9


class ExtendedResourceInfo(Struct, frozen=True):
    """The information about extended resources that is needed to compute a ResourceClaim's quota usage."""

    resources: Mapping[str, str] = {}
    """Maps each DeviceClass name to its extended resource name, or to an empty string."""
    charged: Amounts = {}
    """The quota usage of the pod whose extended resources this claim provides, if any."""

    def quota_names(self) -> set[str]:
        """Returns the ``requests.*`` quota names for the extended resources of all DeviceClasses."""
        return {name for pair in self.resources.items() for name in _device_quota_resource_names(*pair)}


UNKNOWN: Final = ExtendedResourceInfo()


def _device_quota_resource_names(device_class: str, resource: str) -> tuple[str, ...]:
    own = f"{REQUESTS_PREFIX}{DEVICE_CLASS_PREFIX}{device_class}"
    return (own, REQUESTS_PREFIX + resource) if resource else (own,)


def extended_resources_by_class(classes: Iterable[DeviceClass]) -> dict[str, str]:
    return {each.metadata.name: each.spec.extended_resource_name or "" for each in classes}


def device_quota_usage(claim: ResourceClaim, extended: ExtendedResourceInfo) -> Amounts:
    """Returns the maximum number of devices that could be allocated to the ResourceClaim, keyed by quota
    resource name.
    """
    used: Amounts = {}
    for request in claim.spec.devices.requests:
        wanted = request.first_available or ((request.exactly,) if request.exactly is not None else ())
        most: Amounts = {}
        for each in wanted:
            count = _MAX_DEVICES_PER_CLAIM if each.allocation_mode == "All" else each.count
            merge_max_amounts(
                most, {f"{each.device_class_name}{DEVICE_QUOTA_SUFFIX}": count * _ONE_IN_NANO_UNITS}
            )
        add_amounts(used, most)
    more: Amounts = {}
    for device_class, resource in extended.resources.items():
        if devices := used.get(device_class + DEVICE_QUOTA_SUFFIX):
            add_amounts(more, dict.fromkeys(_device_quota_resource_names(device_class, resource), devices))
    for name, value in more.items():
        # Don't charge the claim for devices that were already charged to its pod.
        if (left := value - extended.charged.get(name, 0)) > 0:
            used[name] = left
    return used


def extended_resource_claim_pod_name(claim: ResourceClaim) -> str:
    """Returns the name of the pod whose extended resources this ResourceClaim was created for, or an empty string."""
    if claim.metadata.annotations.get(EXTENDED_RESOURCE_CLAIM_ANNOTATION) != "true":
        return ""
    owner = controller_of(claim.metadata)
    return owner.name if owner is not None and (owner.api_version, owner.kind) == ("v1", "Pod") else ""


def is_pod_extended_resource_claim(claim: ResourceClaim, pod: Pod, others: Iterable[ResourceClaim]) -> bool:
    """Returns whether ``claim`` provides the pod's extended resources."""
    if not is_controlled_by(claim, pod):
        return False
    status = pod.status.extended_resource_claim_status
    if status is not None:
        return status.resource_claim_name == claim.metadata.name
    # The pod's status names no claim yet, so the oldest candidate wins.
    return not any(
        is_controlled_by(each, pod) and _creation_order_key(each) < _creation_order_key(claim)
        for each in others
        if extended_resource_claim_pod_name(each)
    )


def _creation_order_key(claim: ResourceClaim) -> tuple[str, str]:
    return claim.metadata.creation_timestamp or "", claim.metadata.name
