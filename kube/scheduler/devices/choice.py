"""The devices chosen so far for a pod's claims, and the capacity that remains for the next request."""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from kube.api.types.resource_v1 import ResourceClaim
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.capacity import compute_consumed_capacity, has_free_capacity
from kube.scheduler.devices.constraints import DeviceClaimConstraint
from kube.scheduler.devices.inventory import Counters, DeviceId, Pool, PooledDevice, PoolId
from kube.scheduler.devices.requests import DeviceAllocationError, ResolvedRequest, describe_request


class ChosenDevice(Struct, frozen=True, eq=False):
    request: ResolvedRequest
    device: PooledDevice
    capacity: dict[str, Quantity]
    """The capacity consumed from a shareable device."""
    counters: Counters

    @property
    def is_shared(self) -> bool:
        return bool(self.device.device.allow_multiple_allocations)


class PartialAllocation:
    """A partial allocation during the search. Claims are identified by their index in the pod."""

    def __init__(self, claims: Sequence[ResourceClaim], allocated: AllocatedDevices) -> None:
        self._claims = claims
        self._allocated = allocated
        self._constraints = [
            list(map(DeviceClaimConstraint, claim.spec.devices.constraints)) for claim in claims
        ]
        self._free: dict[PoolId, Counters] = {}
        """The free amounts of each device pool's shared counters, before this allocation chose any device."""
        self._counters: dict[PoolId, Counters] = {}
        """What is left of each device pool's DRA shared counters, given the devices chosen so far."""
        self.chosen: list[list[ChosenDevice]] = [[] for _ in claims]

    def constraints_for_request(self, claim: int, request: ResolvedRequest) -> list[DeviceClaimConstraint]:
        return [each for each in self._constraints[claim] if each.applies_to(request.name)]

    def is_already_chosen(self, claim: int, request: ResolvedRequest, key: DeviceId) -> bool:
        """Returns whether the device has already been chosen for exclusive use. For a request with admin
        access, only devices chosen for the same claim count.
        """
        found = self.chosen[claim] if request.has_admin_access else self._all_chosen_devices()
        return any(chosen.device.id == key and not chosen.is_shared for chosen in found)

    def _all_chosen_devices(self) -> Iterator[ChosenDevice]:
        return (chosen for of_claim in self.chosen for chosen in of_claim)

    def reserve_device(self, claim: int, request: ResolvedRequest, pooled: PooledDevice) -> bool:
        """Reserves a device for a request. Returns False without changing anything if the device doesn't fit.
        Raises AllocationError.
        """
        device = pooled.device
        share = self.compute_device_capacity_to_consume(request, pooled)
        if share is None:
            return False
        is_shared = bool(device.allow_multiple_allocations)
        is_counted = is_shared and (
            self._allocated.is_device_shared(pooled.id)
            or any(each.device.id == pooled.id for each in self._all_chosen_devices())
        )
        counters = {} if is_counted else pooled.counters
        left = self._remaining_counters(pooled.pool) if counters else {}
        if any(left[name] < amount for name, amount in counters.items()):
            return False
        if not self._try_add_device_to_constraints(claim, request, pooled):
            return False
        for name, amount in counters.items():
            left[name] -= amount
        self.chosen[claim].append(ChosenDevice(request, pooled, share if is_shared else {}, counters))
        return True

    def unreserve_last_device(self, claim: int) -> None:
        chosen = self.chosen[claim].pop()
        for name, amount in chosen.counters.items():
            self._counters[chosen.device.pool.id][name] += amount
        for constraint in self.constraints_for_request(claim, chosen.request):
            constraint.remove_last_device()

    def compute_device_capacity_to_consume(
        self, request: ResolvedRequest, pooled: PooledDevice, *, alone: bool = False
    ) -> dict[str, Quantity] | None:
        """Returns how much of the device's capacity the request would consume, or None if too little is left.
        With ``alone``, capacity taken by earlier choices in this allocation counts as free.
        """
        if not request.capacity and not pooled.device.allow_multiple_allocations:
            return {}
        share = compute_consumed_capacity(pooled.device, request.capacity)
        if share is None:
            return None
        taken = self._allocated.consumed_capacity(pooled.id)
        if not alone:
            for chosen in self._all_chosen_devices():
                if chosen.device.id == pooled.id:
                    for name, amount in chosen.capacity.items():
                        taken[name] = taken.get(name, 0) + parse_quantity(amount)
        return share if has_free_capacity(pooled.device, share, taken) else None

    def has_free_counters(self, pooled: PooledDevice) -> bool:
        """Returns whether the device's pool has enough shared counters left to allocate the device."""
        if not pooled.counters or pooled.device.allow_multiple_allocations:
            return True
        self._remaining_counters(pooled.pool)
        # ``_free`` subtracts only existing allocations, not the devices chosen so far for this pod.
        free = self._free[pooled.pool.id]
        return all(free[name] >= amount for name, amount in pooled.counters.items())

    def _remaining_counters(self, pool: Pool) -> Counters:
        left = self._counters.get(pool.id)
        if left is None:
            free = self._free[pool.id] = dict(pool.counters)
            for key, counters in (*((each.id, each.counters) for each in pool.devices), *pool.others):
                if counters and self._allocated.is_used(key):
                    for name, amount in counters.items():
                        free[name] -= amount
            left = self._counters[pool.id] = dict(free)
        return left

    def _try_add_device_to_constraints(
        self, claim: int, request: ResolvedRequest, pooled: PooledDevice
    ) -> bool:
        added: list[DeviceClaimConstraint] = []
        for constraint in self.constraints_for_request(claim, request):
            if not constraint.add(pooled):
                for each in added:
                    each.remove_last_device()
                if not request.count:
                    which = f"{describe_request(self._claims[claim], request.name)}: cannot add device"
                    why = "because a claim constraint would not be satisfied"
                    raise DeviceAllocationError(f"{which} {'/'.join(pooled.id)} {why}")
                return False
            added.append(constraint)
        return True


def has_enough_capacity(request: ResolvedRequest, pooled: PooledDevice) -> bool:
    """Returns whether the device would have enough capacity for the request if no other claim used it."""
    share = compute_consumed_capacity(pooled.device, request.capacity)
    return share is not None and has_free_capacity(pooled.device, share, {})
