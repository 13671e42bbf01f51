"""The device pools that a node can access, and their devices in allocation order."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field

from kube.api.types.resource_v1 import Device, ResourceSlice

PoolId = tuple[str, str]
"""Identifies a device pool as (driver name, pool name)."""
DeviceId = tuple[str, str, str]
"""The names that identify a DRA device: (driver, pool, device)."""
Counters = dict[tuple[str, str], int]
"""Maps each (counter set, counter) to its amount."""

INCOMPLETE: Final = "is currently being updated"
INVALID: Final = "is currently invalid"


class PooledDevice(Struct, frozen=True, eq=False):
    id: DeviceId
    device: Device
    slice: ResourceSlice
    pool: Pool
    counters: Counters
    """The amounts of its pool's counters that the device consumes."""


class Pool(Struct, eq=False):
    """The devices of one DRA resource pool that a node can use. If the pool is unusable, ``fault`` gives the
    reason and ``devices`` is empty.
    """

    id: PoolId
    fault: str = ""
    devices: list[PooledDevice] = field(default_factory=list)
    others: list[tuple[DeviceId, Counters]] = field(default_factory=list)
    """The pool's devices that this node can't access. They are tracked because they may consume the pool's
    shared counters.
    """
    counters: Counters = field(default_factory=dict)
    attributes: dict[str, dict[str, tuple[str, Any] | None]] = field(default_factory=dict)
    """Caches attribute lookups for constraints, as ``attributes[attribute][device name] = (type, value)``."""
    binds_late: bool = False
    """Whether a device in the pool has ``bindingConditions``, meaning that it becomes ready only after it is
    allocated. Such pools are tried last.
    """

    def get_attribute(self, attribute: str, device: PooledDevice) -> tuple[str, Any] | None:
        """Returns the (type, value) of a fully qualified attribute, or None if the device lacks it."""
        values = self.attributes.setdefault(attribute, {})
        name = device.id[2]
        if name not in values:
            values[name] = _lookup_attribute(attribute, device)
        return values[name]


class NodeDeviceInventory:
    """The device pools that a node can access. Nodes with the same pools can share one instance."""

    def __init__(self, pools: Iterable[Pool], number: int = 0) -> None:
        self.number = number
        """The ID of a shared instance, or 0 if this one is not shared."""
        self.pools = sorted(pools, key=lambda pool: (pool.binds_late, pool.id))
        self.devices = [device for pool in self.pools for device in pool.devices]
        self.has_invalid = any(pool.fault == INVALID for pool in self.pools)
        self.unallocated = bytearray()
        self.unallocated_at: int | None = None
        """The position in the log of ``AllocatedDevices`` at which it last updated the ``unallocated`` flags."""
        self._by_id: dict[PoolId, tuple[Pool, int]] = {}
        """Maps each pool ID to the pool and the index of its first device in ``devices``."""
        self._alike: dict[str, Mapping[Any, Sequence[int]]] = {}

    def device_indexes_with_attribute(self, attribute: str, value: tuple[str, Any]) -> Sequence[int]:
        found = self._alike.get(attribute)
        if found is None:
            positions = defaultdict[Any, list[int]](list)
            for position, device in enumerate(self.devices):
                positions[device.pool.get_attribute(attribute, device)].append(position)
            found = self._alike[attribute] = dict(positions)
        return found.get(value, ())

    def find_affected_device_indexes(self, device: DeviceId) -> range:
        """Returns the positions of the devices whose availability may change when ``device`` is allocated or
        released.
        """
        if not self._by_id:
            start = 0
            for pool in self.pools:
                self._by_id[pool.id] = pool, start
                start += len(pool.devices)
        if device[:2] not in self._by_id:
            return range(0)
        pool, start = self._by_id[device[:2]]
        if pool.counters:
            return range(start, start + len(pool.devices))
        position = next((i for i, each in enumerate(pool.devices, start) if each.id == device), None)
        return range(0) if position is None else range(position, position + 1)


class CandidateDevices:
    """Caches, for one request, which of a node's devices can satisfy it. Devices chosen for the pod's other
    requests are not taken into account.
    """

    def __init__(self, devices: int) -> None:
        self.open = bytearray(b"\1" * devices)
        """A flag per device that is 0 if the device has been ruled out."""
        self.certain = bytearray(devices)
        """A flag per device that is 1 once the device has been checked and can satisfy the request."""

    def mark_devices_unchecked(self, positions: range) -> None:
        """Resets the flags of the devices at these indexes, so that they are neither ruled out nor confirmed
        as candidates.
        """
        part = slice(positions.start, positions.stop)
        self.open[part] = b"\1" * len(positions)
        self.certain[part] = bytes(len(positions))


def _lookup_attribute(attribute: str, device: PooledDevice) -> tuple[str, Any] | None:
    domain, _, name = attribute.partition("/")
    found = device.device.attributes.get(attribute)
    if found is None and domain == device.id[0]:
        found = device.device.attributes.get(name)
    if found is None:
        return None
    values = {"string": found.string, "int": found.int, "bool": found.bool_, "version": found.version}
    return next(((kind, value) for kind, value in values.items() if value is not None), None)
