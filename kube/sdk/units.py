"""Turns quantities and durations, which are strings in API objects, into values to compute with."""

from datetime import timedelta
from decimal import Decimal

from kube.apimachinery import quantity, time


def parse_quantity(value: str | float) -> Decimal:
    """Returns the exact amount of a quantity such as ``"512Mi"`` or ``"250m"``. Raises ValueError."""
    nano = quantity.parse_quantity(quantity.Quantity(value))
    # Decimal's arithmetic would round to 28 digits, but its constructor is exact.
    fixed_point = format(Decimal(f"{nano}e-9"), "f")
    return Decimal(fixed_point.rstrip("0"))


def parse_duration(value: str) -> timedelta:
    """Returns the length of a duration in Go's format, such as ``"1h30m"``. Raises ValueError."""
    return timedelta(microseconds=time.duration_nanoseconds(value) // 1000)
