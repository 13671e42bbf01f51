"""Durations in a short form: ``5m30s``, ``3d4h``, ``2y``.

The format follows ``HumanDuration`` in k8s.io/apimachinery/pkg/util/duration: short durations such as
``3d4h`` get a second unit, and longer ones such as ``20d`` don't.
"""

from typing import Final

MINUTE: Final = 60
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
YEAR: Final = 365 * DAY

_UNITS_BY_DURATION: Final = (
    (2 * MINUTE, 1, "s", 0, ""),
    (10 * MINUTE, MINUTE, "m", 1, "s"),
    (3 * HOUR, MINUTE, "m", 0, ""),
    (8 * HOUR, HOUR, "h", MINUTE, "m"),
    (2 * DAY, HOUR, "h", 0, ""),
    (8 * DAY, DAY, "d", HOUR, "h"),
    (2 * YEAR, DAY, "d", 0, ""),
    (8 * YEAR, YEAR, "y", DAY, "d"),
)
"""Each entry is (upper bound in seconds, main unit, main suffix, smaller unit, smaller suffix). A smaller
unit of 0 means that only the main unit is shown.
"""


def human_duration(seconds: float) -> str:
    """Formats a duration with at most two units. A negative duration of under 2 seconds is shown as zero, to
    allow for clock skew.
    """
    whole = int(seconds)
    if whole < 0:
        return "<invalid>" if whole < -1 else "0s"
    for below, unit, name, rest_unit, rest_name in _UNITS_BY_DURATION:
        if whole < below:
            rest = whole % unit // rest_unit if rest_unit else 0
            return f"{whole // unit}{name}{rest}{rest_name}" if rest else f"{whole // unit}{name}"
    return f"{whole // YEAR}y"
