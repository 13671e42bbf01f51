"""Parses the durations that users write in annotations, scenarios and tests: ``90``, ``1h30m``, ``2 days 3
hours``.

API fields and upstream-compatible flags use Go's stricter syntax, which ``time.duration_nanoseconds`` parses.
"""

import re
from typing import Final

_UNITS: Final = {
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
