"""Parses eviction thresholds. Semantics: ``parseThresholdStatement`` of pkg/kubelet/eviction."""

from contextlib import suppress
from typing import Final

from kube.apimachinery.quantity import NANO, Quantity, QuantityError, parse_quantity

DEFAULT_EVICTION_HARD: Final = {
    "memory.available": "100Mi",
    "nodefs.available": "10%",
    "nodefs.inodesFree": "5%",
    "imagefs.available": "15%",
    "imagefs.inodesFree": "5%",
    "pid.available": "0%",
}
"""All signals that are measured."""


def resolve_threshold(threshold: str, capacity: int) -> int | None:
    """Returns the amount that must stay available, or None if the threshold is invalid. ``100%`` turns it off."""
    if threshold == "100%":
        return 0
    with suppress(ValueError, QuantityError):
        if not threshold.endswith("%"):
            return parse_quantity(Quantity(threshold)) // NANO
        if abs(percent := float(threshold[:-1])) <= 100:
            return int(capacity * percent / 100)
    return None
