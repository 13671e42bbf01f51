"""Checks the durations that programs pass to the runtime."""

from math import isnan
from numbers import Real

from kube.base.durations import to_seconds


def check_seconds(given: object, what: str) -> float:
    """Converts a duration. It may be infinite, or negative like the rest of a deadline that has passed."""
    if type(given) is int:
        return given
    seconds = given if type(given) is float else to_seconds(given, what)
    if not isinstance(seconds, (float, Real)):
        raise TypeError(f"{what} must be a number of seconds, not {given!r}")
    if isnan(seconds):  # it would disorder all other timers
        raise ValueError(f"{what} must be a number of seconds, not nan")
    return float(seconds)
