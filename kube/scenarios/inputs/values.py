"""Parses the scenario values that have their own syntax, such as ``1h30m``, ``40/min`` and ``80%``. Does no I/O."""

import re
from collections.abc import Callable
from math import inf, isfinite
from typing import Any, Final, Self

from kube.cri.simulated import annotation_values

_RATE_PATTERN: Final = re.compile(r"(.+?)(?:/| per )(?:an? )?(.+)")
_COUNT_OR_PERCENTAGE: Final = re.compile(r"([0-9]+(?:\.[0-9]+)?)%|[0-9]+")


def to_seconds(text: str) -> float:
    """Parses a duration. Raises ValueError if it is invalid, a range, or infinite."""
    ((low, high),) = annotation_values.parse_durations(text)
    if low != high or not isfinite(high):
        raise ValueError(text)
    return high


class Seconds(float):
    """A duration: ``90``, ``90s``, ``1h30m``."""

    ALLOWED: Final = "a duration such as 90s, 20m or 1h30m"

    @classmethod
    def read(cls, given: object) -> Self:
        return cls(to_seconds(str(given)))


class SecondsWithUnit(float):
    """A duration where a bare number could be meant as milliseconds."""

    ALLOWED: Final = "a duration with its unit, such as 500ms or 5s"

    @classmethod
    def read(cls, given: object) -> Self:
        if not str(given).strip()[-1:].isalpha():
            raise ValueError(given)
        return cls(to_seconds(str(given)))


class RatePerSecond(float):
    """A rate in events per second, written as ``40/min`` or ``40 per minute``."""

    ALLOWED: Final = "a rate above 0 such as 40/min, 2/s or 500 per hour"

    @classmethod
    def read(cls, given: object) -> Self:
        written = _RATE_PATTERN.fullmatch(str(given).strip())
        if written is None:
            raise ValueError(given)
        rate = float(written[1]) / to_seconds(f"1 {written[2]}")
        if not 0 < rate < inf:
            raise ValueError(given)
        return cls(rate)


class _CountOrPercentage(str):
    __slots__ = ()

    @classmethod
    def read(cls, given: object) -> Self:
        written = _COUNT_OR_PERCENTAGE.fullmatch(str(given).replace(" ", "").replace(",", "."))
        if written is None or float(written[1] or 0) > 100:
            raise ValueError(given)
        return cls(written[0])


class NodeCount(_CountOrPercentage):
    """A number of nodes, as a count (``2``) or as a percentage of their pool (``25%``)."""

    __slots__ = ()
    ALLOWED: Final = "a number of nodes such as 2, or a share up to 100% such as 25%"

    def share_of(self, size: int) -> float:
        return float(self[:-1]) * size / 100 if self.endswith("%") else min(float(self), size)


class ReadyThreshold(_CountOrPercentage):
    """A minimum number of ready replicas, as a count (``2``) or as a percentage of the desired replicas (``80%``)."""

    __slots__ = ()
    ALLOWED: Final = "a number of replicas such as 2, or a share up to 100% such as 80%"

    def is_met(self, fewest: int, lowest: float) -> bool:
        """Returns whether a workload met the threshold. ``fewest`` is its lowest ready count, and ``lowest``
        its lowest ready/desired ratio.
        """
        if self.endswith("%"):
            return 100 * lowest >= float(self[:-1]) - 1e-9
        return fewest >= int(self)


class Share(float):
    """A fraction, written as a percentage."""

    ALLOWED: Final = "0, or a share up to 100% such as 5%"

    @classmethod
    def read(cls, given: object) -> Self:
        text = _CountOrPercentage.read(given)
        if text != "0" and not text.endswith("%"):
            raise ValueError(given)
        return cls(float(text.removesuffix("%")) / 100)


_PARSER_AND_HELP_BY_TYPE: Final[dict[Any, tuple[Callable[[object], Any], str]]] = {
    each: (each.read, each.ALLOWED)
    for each in (Seconds, SecondsWithUnit, RatePerSecond, NodeCount, ReadyThreshold, Share)
}


def decode_custom_value(form: type, given: object) -> Any:
    """The ``dec_hook`` for msgspec. Raises a ValueError that describes the allowed format."""
    read, allowed = _PARSER_AND_HELP_BY_TYPE[form]
    try:
        return read(given)
    except ValueError:
        raise ValueError(f"{given} is not {allowed}") from None
