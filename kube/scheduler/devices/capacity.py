"""Computes how much of a shareable device's capacity a request consumes (KEP-5075).

Amounts are in nano-units, as returned by ``parse_quantity``.
"""

from collections.abc import Mapping

from kube.api.types.resource_v1 import CapacityRequestPolicy, Device, DeviceCapacity
from kube.apimachinery.quantity import Quantity, QuantityFormat, from_nano, parse_quantity

Amounts = Mapping[str, int]


def compute_consumed_capacity(device: Device, wanted: Mapping[str, Quantity]) -> dict[str, Quantity] | None:
    """Returns the capacity that the request consumes, rounded up by the device's request policy, or None if
    the device can't provide it.
    """
    if not wanted.keys() <= device.capacity.keys():
        return None
    found = {}
    for name, capacity in device.capacity.items():
        amount = _round_up_request(wanted.get(name), capacity)
        if parse_quantity(amount) < 0:  # a negative amount would increase the capacity left for other claims
            return None
        if capacity.request_policy is not None and _violates_policy(amount, capacity.request_policy):
            return None
        found[name] = amount
    return found


def has_free_capacity(device: Device, wanted: Mapping[str, Quantity], taken: Amounts) -> bool:
    return all(
        taken.get(name, 0) + parse_quantity(amount) <= parse_quantity(device.capacity[name].value)
        for name, amount in wanted.items()
    )


def _round_up_request(wanted: Quantity | None, capacity: DeviceCapacity) -> Quantity:
    policy = capacity.request_policy
    if wanted is None:
        return capacity.value if policy is None or policy.default is None else policy.default
    if policy is None:
        return wanted
    amount = parse_quantity(wanted)
    limits = policy.valid_range
    if limits is not None and limits.min is not None:
        least = parse_quantity(limits.min)
        if amount < least:
            return limits.min
        step = 0 if limits.step is None else parse_quantity(limits.step)
        return from_nano(amount + (least - amount) % step, QuantityFormat.BINARY_SI) if step else wanted
    return next((each for each in policy.valid_values if amount <= parse_quantity(each)), wanted)


def _violates_policy(amount: Quantity, policy: CapacityRequestPolicy) -> bool:
    if amount == policy.default:
        return False
    limits = policy.valid_range
    if limits is not None:
        return limits.max is not None and parse_quantity(amount) > parse_quantity(limits.max)
    options = policy.valid_values
    return bool(options) and parse_quantity(amount) not in map(parse_quantity, options)
