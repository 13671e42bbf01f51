"""Computes when a pod must be evicted because of device taints. Modelled on pkg/controller/devicetainteviction."""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from kube.api.helpers.device_claims import is_selected, tolerates
from kube.api.types.resource_v1 import (
    DeviceRequestAllocationResult,
    DeviceTaint,
    DeviceTaintRule,
    ResourceClaim,
    ResourceSlice,
)
from kube.apimachinery.time import to_seconds

EVICTS = "NoExecute"


class Reason(Struct, frozen=True):
    """A taint that a pod tolerates until ``time`` (seconds since the epoch), and the DeviceTaintRule that
    applied it, if any.
    """

    time: float
    rule: DeviceTaintRule | None


def pool_keys(claim: ResourceClaim) -> set[str]:
    return {f"{result.driver}/{result.pool}" for result in results_of(claim)}


def results_of(claim: ResourceClaim) -> tuple[DeviceRequestAllocationResult, ...]:
    return () if claim.status.allocation is None else claim.status.allocation.devices.results


def latest(slices: Iterable[ResourceSlice]) -> list[ResourceSlice]:
    found = list(slices)
    generation = max((each.spec.pool.generation for each in found), default=0)
    return [each for each in found if each.spec.pool.generation == generation]


def reasons(
    result: DeviceRequestAllocationResult, slices: Iterable[ResourceSlice], rules: Iterable[DeviceTaintRule]
) -> Iterator[Reason]:
    """Yields the NoExecute taints of an allocated device that are not tolerated forever. ``slices`` are the
    ResourceSlices of its pool.
    """
    own = (
        (None, taint)
        for each in latest(slices)
        for device in each.spec.devices
        if device.name == result.device
        for taint in device.taints
    )
    of_rules = (
        (rule, rule.spec.taint)
        for rule in rules
        if is_selected(rule, result.driver, result.pool, result.device)
    )
    for rule, taint in (*own, *of_rules):
        if taint.effect == EVICTS and (time := _tolerated_until(result, taint)) is not None:
            yield Reason(time, rule)


def _tolerated_until(result: DeviceRequestAllocationResult, taint: DeviceTaint) -> float | None:
    """Returns the time at which the toleration expires, or None if the taint is tolerated forever."""
    found = [each for each in result.tolerations if each.effect == EVICTS and tolerates(each, taint)]
    if any(each.toleration_seconds is None for each in found):
        return None
    added = 0.0 if taint.time_added is None else to_seconds(taint.time_added)
    return added + min((max(each.toleration_seconds or 0, 0) for each in found), default=0)
