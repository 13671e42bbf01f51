"""Values that change over time, such as ``64Mi for 30s, 64Mi..1Gi for 1m, repeat``. Does no I/O."""

import re
from collections.abc import Callable
from math import inf
from typing import Any, Final

from msgspec import Struct

from kube.base.durations import Seconds, convert_duration_fields
from kube.base.settings import check_fields, warn_if_negative
from kube.cri.simulated import annotation_values

REPEAT: Final = "repeat"
"""The keyword at the end of a timeline that makes it start over."""
_PHASE: Final = re.compile(r"(.+?)(?:\.\.(.+?))?(?:\s+for\s+(.+))?", re.IGNORECASE | re.DOTALL)


class Phase(Struct, frozen=True):
    """One phase in the timeline that defines a simulated container's resource usage or probe results."""

    value: Any
    """The value during this phase. If the ``to`` field is set, this is only the starting value."""
    seconds: Seconds = inf
    """The duration of the phase, in seconds."""
    to: Any = None
    """If set, the value changes linearly from ``value`` to ``to`` during the phase."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "seconds")
        check_fields(self)
        warn_if_negative(self, "seconds")

    def __str__(self) -> str:
        value = str(self.value).lower() if isinstance(self.value, bool) else str(self.value)
        ramp = "" if self.to is None else f"..{self.to}"
        return f"{value}{ramp}" if self.seconds == inf else f"{value}{ramp} for {self.seconds!r}s"


class NumericTimeline(Struct, frozen=True):
    """A numeric value over time. The last value holds forever, unless the timeline ``repeats``."""

    phases: tuple[Phase, ...]
    repeats: bool = False

    def value_at(self, age: float) -> float:
        """Returns the value after ``age`` seconds."""
        if self.repeats:
            age %= self._period
        for phase in self.phases:
            if age < phase.seconds:
                return _phase_value_at(phase, age)
            age -= phase.seconds
        return _phase_value_at(self.phases[-1], self.phases[-1].seconds)

    def integral(self, age: float) -> float:
        """Returns the integral of the timeline's value from time 0 to ``age`` seconds."""
        found = 0.0
        if self.repeats:
            rounds, age = divmod(age, self._period)
            found = rounds * sum(_integrate_phase_usage(phase, phase.seconds) for phase in self.phases)
        for phase in self.phases:
            spent = min(age, phase.seconds)
            found += _integrate_phase_usage(phase, spent)
            age -= spent
        return found + age * _phase_value_at(self.phases[-1], self.phases[-1].seconds) if age > 0 else found

    def first_time_above(self, limit: float) -> float:
        """Returns the seconds from the timeline's start until the value first exceeds ``limit``, or infinity
        if it never does.
        """
        begin = 0.0
        for phase in self.phases:
            if phase.value > limit:
                return begin
            if phase.to is not None and phase.to > limit:
                return begin + phase.seconds * float((limit - phase.value) / (phase.to - phase.value))
            begin += phase.seconds
        return inf

    @property
    def _period(self) -> float:
        return sum(phase.seconds for phase in self.phases)


def _phase_value_at(phase: Phase, age: float) -> float:
    if phase.to is None:
        value: float = phase.value
        return value
    return float(phase.value + (phase.to - phase.value) * age / phase.seconds)


def _integrate_phase_usage(phase: Phase, age: float) -> float:
    return (phase.value + _phase_value_at(phase, age)) / 2 * age if age else 0.0


def constant_timeline(value: float) -> NumericTimeline:
    return NumericTimeline((Phase(value),))


def parse_timeline(text: str, plain: Callable[[str], float]) -> NumericTimeline:
    """Parses values over time, such as ``64Mi for 30s, 1Gi``. The function ``plain`` parses each single
    value. Raises ValueError.
    """
    parts = [part.strip() for part in text.split(",")]
    repeats = len(parts) > 1 and parts[-1].casefold() == REPEAT
    if repeats:
        parts.pop()
    phases = [_parse_timeline_phase(part, plain) for part in parts]
    endless = [phase.seconds == inf for phase in phases]
    if any(endless[:-1]) or (repeats and endless[-1]) or any(phase.seconds <= 0 for phase in phases):
        raise ValueError(text)
    return NumericTimeline(tuple(phases), repeats)


def _parse_timeline_phase(text: str, plain: Callable[[str], float]) -> Phase:
    found = _PHASE.fullmatch(text)
    if found is None:
        raise ValueError(text)
    seconds = inf
    if found[3] is not None:
        ((seconds, longest),) = annotation_values.parse_durations(found[3])
        if seconds != longest:
            raise ValueError(text)
    if found[2] is not None and seconds == inf:
        raise ValueError(text)
    return Phase(plain(found[1]), seconds, None if found[2] is None else plain(found[2]))
