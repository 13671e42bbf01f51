"""The matchAttribute and distinctAttribute constraints of a ResourceClaim."""

from collections.abc import Sequence
from typing import Any

from kube.api.types.resource_v1 import DeviceConstraint
from kube.scheduler.devices.inventory import NodeDeviceInventory, PooledDevice


class DeviceClaimConstraint:
    def __init__(self, constraint: DeviceConstraint) -> None:
        self._requests = frozenset(constraint.requests)
        self._is_distinct = constraint.match_attribute is None
        self._attribute = constraint.match_attribute or constraint.distinct_attribute or ""
        self._values: list[Any] = []
        """The attribute's (type, value) for each chosen device."""

    def applies_to(self, request: str) -> bool:
        """Returns whether the constraint applies to a request, or to a subrequest named ``request/subrequest``."""
        return not self._requests or not self._requests.isdisjoint((request, request.partition("/")[0]))

    def find_matching_device_indexes(self, inventory: NodeDeviceInventory) -> Sequence[int] | None:
        """Returns the inventory positions of the devices that have the same attribute value as the devices
        already chosen. Returns None if no particular value is required.
        """
        if self._is_distinct or not self._values:
            return None
        return inventory.device_indexes_with_attribute(self._attribute, self._values[0])

    def allows(self, device: PooledDevice) -> bool:
        """Returns whether the device satisfies the constraint, given the devices already chosen."""
        value = self._attribute_value(device)
        if value is None:
            return False
        if not self._values:
            return True
        return value not in self._values if self._is_distinct else value == self._values[0]

    def add(self, device: PooledDevice) -> bool:
        """Adds the device, or returns False without changing anything if it violates the constraint."""
        if not self.allows(device):
            return False
        self._values.append(self._attribute_value(device))
        return True

    def remove_last_device(self) -> None:
        self._values.pop()

    def _attribute_value(self, device: PooledDevice) -> tuple[str, Any] | None:
        return device.pool.get_attribute(self._attribute, device)
