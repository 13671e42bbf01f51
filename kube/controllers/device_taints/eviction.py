"""Computes when a pod must be evicted because of device taints. Modelled on pkg/controller/devicetainteviction."""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from kube.api.helpers.device_claims import rule_selects_device, tolerates
from kube.api.types.resource_v1 import (
    DeviceRequestAllocationResult,
    DeviceTaint,
    DeviceTaintRule,
    ResourceClaim,
    ResourceSlice,
)
from kube.apimachinery.time import to_seconds

NO_EXECUTE_EFFECT = "NoExecute"


class PodEvictionReason(Struct, frozen=True):
    """When a device taint evicts a pod: ``time`` is the end of the pod's toleration, in seconds since the
    epoch. ``rule`` is the DeviceTaintRule that set the taint, if any.
    """

    time: float
    rule: DeviceTaintRule | None


def allocated_device_pool_keys(claim: ResourceClaim) -> set[str]:
    return {f"{result.driver}/{result.pool}" for result in get_device_allocation_results(claim)}


def get_device_allocation_results(claim: ResourceClaim) -> tuple[DeviceRequestAllocationResult, ...]:
    return () if claim.status.allocation is None else claim.status.allocation.devices.results


def keep_latest_generation_slices(slices: Iterable[ResourceSlice]) -> list[ResourceSlice]:
    found = list(slices)
    generation = max((each.spec.pool.generation for each in found), default=0)
    return [each for each in found if each.spec.pool.generation == generation]


def find_eviction_reasons(
    result: DeviceRequestAllocationResult, slices: Iterable[ResourceSlice], rules: Iterable[DeviceTaintRule]
) -> Iterator[PodEvictionReason]:
    """Yields the NoExecute taints of an allocated device that are not tolerated forever. ``slices`` are the
    ResourceSlices of its pool.
    """
    own = (
        (None, taint)
        for each in keep_latest_generation_slices(slices)
        for device in each.spec.devices
        if device.name == result.device
        for taint in device.taints
    )
    of_rules = (
        (rule, rule.spec.taint)
        for rule in rules
        if rule_selects_device(rule, result.driver, result.pool, result.device)
    )
    for rule, taint in (*own, *of_rules):
        if taint.effect == NO_EXECUTE_EFFECT and (time := _toleration_expiry(result, taint)) is not None:
            yield PodEvictionReason(time, rule)


def _toleration_expiry(result: DeviceRequestAllocationResult, taint: DeviceTaint) -> float | None:
    """Returns the time at which the toleration expires, or None if the taint is tolerated forever."""
    found = [
        each for each in result.tolerations if each.effect == NO_EXECUTE_EFFECT and tolerates(each, taint)
    ]
    if any(each.toleration_seconds is None for each in found):
        return None
    added = 0.0 if taint.time_added is None else to_seconds(taint.time_added)
    return added + min((max(each.toleration_seconds or 0, 0) for each in found), default=0)
