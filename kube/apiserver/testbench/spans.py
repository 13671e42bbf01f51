"""Parses the durations that tests pass in: seconds, a timedelta, or a string such as 500ms, 1h30m or 2 days."""

from datetime import timedelta
from typing import Final

from kube.apimachinery.durations import parse_seconds

Span = float | str | timedelta
"""A duration: a number of seconds, a timedelta, or a string such as ``500ms`` or ``1h30m``."""

_MAX_DURATION_SECONDS: Final = 1e9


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
