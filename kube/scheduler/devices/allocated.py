"""Tracks the devices allocated to ResourceClaims, including the shares of devices that several claims use."""

from collections.abc import Mapping

from msgspec import Struct

from kube.api.types.resource_v1 import AllocationResult, ResourceClaim
from kube.apimachinery.quantity import parse_quantity
from kube.scheduler.devices.change_log import MAX_ENTRIES, DeviceChangeLog
from kube.scheduler.devices.inventory import DeviceId, NodeDeviceInventory


class _InFlightAllocation(Struct, eq=False):
    allocation: AllocationResult
    group: str
    """The ``namespace/name`` of the PodGroup that the allocation was made for. The group's pods may use the
    allocation before it is written to the ResourceClaim.
    """
    holders: int = 1


class AllocatedDevices:
    """Tracks the allocations in ResourceClaims, plus the in-flight allocations that the scheduler has not
    written yet.
    """

    def __init__(self) -> None:
        self._owners: dict[DeviceId, int] = {}
        """The number of claims that own each device exclusively. More than one indicates an error."""
        self._shares: dict[DeviceId, list[Mapping[str, int]]] = {}
        self._written: dict[str, AllocationResult] = {}
        """The allocations stored in the API, by claim UID."""
        self._decided: dict[str, _InFlightAllocation] = {}
        self.changes: DeviceChangeLog[DeviceId] = DeviceChangeLog()
        """A log of the devices that were allocated or released."""

    def on_claim_changed(self, old: ResourceClaim | None, new: ResourceClaim | None) -> None:
        claim = old if new is None else new
        assert claim is not None
        uid = claim.metadata.uid
        allocation = None if new is None else new.status.allocation
        if allocation is not None:
            self._remove_in_flight_allocation(uid)
        before = self._written.pop(uid, None)
        if before is not None:
            self._update_device_usage(before, -1)
        if allocation is not None:
            self._written[uid] = allocation
            self._update_device_usage(allocation, 1)

    def add_in_flight_allocation(self, uid: str, allocation: AllocationResult, group: str = "") -> None:
        self._decided[uid] = _InFlightAllocation(allocation, group)
        self._update_device_usage(allocation, 1)

    def get_in_flight_allocation(self, uid: str) -> AllocationResult | None:
        """Returns the allocation that the scheduler has chosen for a claim but that the informer cache does
        not show yet, if any.
        """
        found = self._decided.get(uid)
        return None if found is None else found.allocation

    def is_in_flight_for_same_pod_group(self, uid: str, group: str | None) -> bool:
        """Returns whether the in-flight allocation was made for a pod of the same PodGroup."""
        return bool(group) and self._decided[uid].group == group

    def retain_in_flight_allocation(self, uid: str) -> None:
        """Increments the reference count of an allocation that is not yet written to its ResourceClaim. The
        caller must later call ``release_in_flight_allocation``.
        """
        if uid in self._decided:
            self._decided[uid].holders += 1

    def release_in_flight_allocation(self, uid: str) -> None:
        """Drops a reference to an in-flight allocation that was written or abandoned."""
        found = self._decided.get(uid)
        if found is not None:
            found.holders -= 1
            if not found.holders:
                self._remove_in_flight_allocation(uid)

    def _remove_in_flight_allocation(self, uid: str) -> None:
        before = self._decided.pop(uid, None)
        if before is not None:
            self._update_device_usage(before.allocation, -1)

    def _update_device_usage(self, allocation: AllocationResult, sign: int) -> None:
        for result in allocation.devices.results:
            key = result.driver, result.pool, result.device
            if result.admin_access:
                continue
            self.changes.record_changed_key(key)
            if result.share_id is None:
                self._owners[key] = self._owners.get(key, 0) + sign
                if not self._owners[key]:
                    del self._owners[key]
                continue
            share = {name: parse_quantity(amount) for name, amount in result.consumed_capacity.items()}
            shares = self._shares.setdefault(key, [])
            if sign > 0:
                shares.append(share)
            else:
                shares.remove(share)
                if not shares:
                    del self._shares[key]

    def is_device_allocated(self, key: DeviceId) -> bool:
        return key in self._owners

    def flag_unallocated_devices(self, inventory: NodeDeviceInventory) -> bytearray:
        """Returns a flag per device of the inventory, which is 0 if a claim owns it."""
        since = inventory.unallocated_at
        if since is None or self.changes.position - since > min(len(inventory.devices), MAX_ENTRIES):
            inventory.unallocated = bytearray([each.id not in self._owners for each in inventory.devices])
        else:
            for changed in self.changes.keys_changed_since(since):
                for index in inventory.find_affected_device_indexes(changed):
                    inventory.unallocated[index] = inventory.devices[index].id not in self._owners
        inventory.unallocated_at = self.changes.position
        return inventory.unallocated.copy()

    def is_device_shared(self, key: DeviceId) -> bool:
        return key in self._shares

    def is_used(self, key: DeviceId) -> bool:
        return key in self._owners or key in self._shares

    def consumed_capacity(self, key: DeviceId) -> dict[str, int]:
        found: dict[str, int] = {}
        for share in self._shares.get(key, ()):
            for name, amount in share.items():
                found[name] = found.get(name, 0) + amount
        return found
