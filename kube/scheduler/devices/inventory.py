"""The pools that a node reaches, and their devices in the order in which they are tried."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field

from kube.api.types.resource_v1 import Device, ResourceSlice

PoolId = tuple[str, str]
"""Driver and pool."""
DeviceId = tuple[str, str, str]
"""Driver, pool and device."""
Counters = dict[tuple[str, str], int]
"""Amounts by counter set and counter."""

INCOMPLETE: Final = "is currently being updated"
INVALID: Final = "is currently invalid"


class PooledDevice(Struct, frozen=True, eq=False):
    id: DeviceId
    device: Device
    slice: ResourceSlice
    pool: "Pool"
    counters: Counters
    """What the device uses up of its pool's counters."""


class Pool(Struct, eq=False):
    """The devices of one pool that a node can use. If the pool has a ``fault``, ``devices`` is empty."""

    id: PoolId
    fault: str = ""
    devices: list[PooledDevice] = field(default_factory=list)
    others: list[tuple[DeviceId, Counters]] = field(default_factory=list)
    """The devices that only other nodes reach. They may use the same counters."""
    counters: Counters = field(default_factory=dict)
    attributes: dict[str, dict[str, tuple[str, Any] | None]] = field(default_factory=dict)
    """What constraints have asked: by attribute and device, the value with its type."""
    binds_late: bool = False
    """Whether a device is only ready for pods some time after it was chosen. Such pools come last."""

    def value(self, attribute: str, device: PooledDevice) -> tuple[str, Any] | None:
        """The device's value of an attribute with a domain. None if it has none."""
        values = self.attributes.setdefault(attribute, {})
        name = device.id[2]
        if name not in values:
            values[name] = _value(attribute, device)
        return values[name]


class Inventory:
    """``number`` is positive if several nodes may reach exactly these pools. They share the inventory then."""

    def __init__(self, pools: Iterable[Pool], number: int = 0) -> None:
        self.number = number
        self.pools = sorted(pools, key=lambda pool: (pool.binds_late, pool.id))
        self.devices = [device for pool in self.pools for device in pool.devices]
        self.has_invalid = any(pool.fault == INVALID for pool in self.pools)
        self._by_id: dict[PoolId, tuple[Pool, int]] = {}
        """Each pool with the position of its first device."""
        self._alike: dict[str, Mapping[Any, Sequence[int]]] = {}

    def having(self, attribute: str, value: tuple[str, Any]) -> Sequence[int]:
        found = self._alike.get(attribute)
        if found is None:
            positions = defaultdict[Any, list[int]](list)
            for position, device in enumerate(self.devices):
                positions[device.pool.value(attribute, device)].append(position)
            found = self._alike[attribute] = dict(positions)
        return found.get(value, ())

    def beside(self, device: DeviceId) -> range:
        """The positions of the devices that may become free or unavailable when this one is allocated or given back."""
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


class Candidates:
    """Which devices of an inventory a request could have if nothing else was chosen."""

    def __init__(self, devices: int) -> None:
        self.open = bytearray(b"\1" * devices)
        """0 for those that it can't have."""
        self.certain = bytearray(devices)
        """1 for those that it can have."""

    def ask_again(self, positions: range) -> None:
        """Something has changed for these devices."""
        part = slice(positions.start, positions.stop)
        self.open[part] = b"\1" * len(positions)
        self.certain[part] = bytes(len(positions))


def _value(attribute: str, device: PooledDevice) -> tuple[str, Any] | None:
    domain, _, name = attribute.partition("/")
    found = device.device.attributes.get(attribute)
    if found is None and domain == device.id[0]:
        found = device.device.attributes.get(name)
    if found is None:
        return None
    values = {"string": found.string, "int": found.int, "bool": found.bool_, "version": found.version}
    return next(((kind, value) for kind, value in values.items() if value is not None), None)
