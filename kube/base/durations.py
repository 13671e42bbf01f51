"""Parses the durations that users write in annotations, scenarios and tests: ``90``, ``1h30m``, ``2 days 3
hours``.

API fields and upstream-compatible flags use Go's stricter syntax, which ``apimachinery.time.duration_nanoseconds`` parses.
"""

import re
from datetime import timedelta
from math import ceil
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct
from msgspec.structs import force_setattr

Span = float | str | timedelta
"""A duration: a number of seconds, a timedelta, or a string such as ``500ms`` or ``1h30m``."""

# A field of these types takes a Span and holds a number. A Struct can't have two types for one field.
if TYPE_CHECKING:
    Seconds = float | Any
    WholeSeconds = int | Any
else:
    Seconds = float
    WholeSeconds = int

_MAX_DURATION_SECONDS: Final = 1e9
_UNITS: Final = frozendict(
    {
        spelling: seconds
        for seconds, spellings in (
            (1e-9, "ns"),
            (1e-6, "us \u00b5s \u03bcs"),
            (1e-3, "ms msec msecs millisecond milliseconds"),
            (1.0, "s sec secs second seconds"),
            (60.0, "m min mins minute minutes"),
            (3600.0, "h hr hrs hour hours"),
            (86400.0, "d day days"),
            (7 * 86400.0, "w week weeks"),
        )
        for spelling in spellings.split()
    }
)
NUMBER: Final = re.compile(r"[0-9]+(?:\.[0-9]*)?|\.[0-9]+")
NUMBER_AND_UNIT_RE: Final = re.compile(rf"({NUMBER.pattern})\s*([a-z\u00b5\u03bc]+)\s*")
"""A number and its unit."""


def parse_seconds(text: str) -> float:
    """Parses an unsigned duration into seconds. A bare number means seconds. Raises ValueError."""
    text = text.strip()
    if NUMBER.fullmatch(text):
        return float(text)
    total, position = 0.0, 0
    while (term := NUMBER_AND_UNIT_RE.match(text, position)) and term[2] in _UNITS:
        total += float(term[1]) * _UNITS[term[2]]
        position = term.end()
    if not text or position < len(text):
        raise ValueError(text)
    return round(total, 9)


def parse_positive_duration(given: object, what: str, *, is_jump: bool = False) -> float:
    """Converts a duration to a positive number of seconds. Raises ValueError.

    Set ``is_jump`` if the duration is for advancing the clock. Zero is then allowed too.
    """
    seconds = _try_parse_duration(given)
    if is_jump and seconds is not None and seconds < 0:
        raise ValueError(f"time does not go back: give a positive duration, not {given!r}")
    if seconds is None or not 0 <= seconds < _MAX_DURATION_SECONDS or not (seconds or is_jump):
        raise ValueError(
            f"{what} must be a positive number of seconds or a string such as 500ms, 1h30m or 7d, "
            f"up to 30 years, not {given!r}"
        )
    return seconds


def to_seconds(given: Any, what: str) -> Any:
    """Converts a string or a timedelta, and leaves any other value to the caller's checks. Raises ValueError."""
    if not isinstance(given, str | timedelta):
        return given
    seconds = _try_parse_duration(given)
    if seconds is None or not abs(seconds) < _MAX_DURATION_SECONDS:
        raise ValueError(f"{what} is a number of seconds or a string such as 500ms or 1h30m, not {given!r}")
    return seconds


def unwrap_timedelta(given: Any) -> Any:
    """Converts only a timedelta, for a field whose strings have a syntax of their own."""
    return given.total_seconds() if isinstance(given, timedelta) else given


def to_whole_seconds(given: Any, what: str) -> Any:
    """Like ``to_seconds``, but rounds up."""
    return ceil(to_seconds(given, what)) if isinstance(given, str | timedelta) else given


def convert_duration_fields(options: Struct, *names: str, whole: tuple[str, ...] = ()) -> None:
    """Converts fields of the types ``Seconds`` and ``WholeSeconds``. Raises ValueError."""
    for name in (*names, *whole):
        if isinstance(given := getattr(options, name), (str, timedelta)) and given != "":
            force_setattr(options, name, (to_whole_seconds if name in whole else to_seconds)(given, name))


def _try_parse_duration(given: object) -> float | None:
    """Returns the duration in seconds, or None if the value is not a duration."""
    if isinstance(given, timedelta):
        return given.total_seconds()
    if isinstance(given, bool) or not isinstance(given, int | float | str):
        return None
    try:
        return float(given)
    except OverflowError:
        return None
    except ValueError:
        text = str(given).strip()
    try:
        return -parse_seconds(text[1:]) if text.startswith("-") else parse_seconds(text.removeprefix("+"))
    except ValueError:
        return None
