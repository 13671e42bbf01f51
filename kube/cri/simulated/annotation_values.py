"""Parses annotation values such as ``5s``, ``5 Seconds``, ``1m 30s``, ``Forever``, ``1..5s`` and ``1, 1, 0``.
Does no I/O.

Each function parses the whole string, and raises ValueError if any part is invalid. This way, all mistakes
are reported at the container's first start, even in values that apply only to later restarts.
"""

import re
from typing import Final

from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.base.cache import memoize
from kube.base.durations import NUMBER, NUMBER_AND_UNIT_RE, parse_seconds

FOREVER: Final = float("inf")
MAX_EXIT_CODE: Final = 255

Span = tuple[float, float]
"""The minimum and maximum of a duration in seconds. The actual value is chosen at random in this range."""

_EXIT_CODE_PATTERN: Final = re.compile(r"[0-9]{1,3}")
_COUNT_PATTERN: Final = re.compile(r"[0-9]{1,18}")
_SIGNAL_NAMES: Final = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM"
_SIGNALS: Final = frozendict({name: number for number, name in enumerate(_SIGNAL_NAMES.split(), 1)})
_BOOLEAN_WORDS: Final = frozendict(
    {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
)


@memoize(1024)
def parse_durations(text: str) -> tuple[Span, ...]:
    """Parses a comma-separated list of durations, one for each start of a container."""
    return tuple(_parse_span(step) for step in text.casefold().split(","))


def _parse_span(text: str) -> Span:
    low, dots, high = text.partition("..")
    if not dots:
        seconds = _parse_seconds_or_forever(text)
        return seconds, seconds
    last = _parse_seconds_or_forever(high)
    if NUMBER.fullmatch(low.strip()) and (unit := NUMBER_AND_UNIT_RE.fullmatch(high.strip())):
        low = f"{low}{unit[2]}"
    first = _parse_seconds_or_forever(low)
    if not first <= last < FOREVER:
        raise ValueError(text)
    return first, last


def _parse_seconds_or_forever(text: str) -> float:
    return FOREVER if text.strip() in ("forever", "never") else parse_seconds(text)


def parse_exit_code(text: str) -> int:
    """Parses an exit code such as ``3``, or a signal name such as ``SIGKILL`` (137)."""
    text = text.strip()
    if (number := _SIGNALS.get(text.upper().removeprefix("SIG"))) is not None:
        return 128 + number
    if not (_EXIT_CODE_PATTERN.fullmatch(text) and int(text) <= MAX_EXIT_CODE):
        raise ValueError(text)
    return int(text)


def parse_count(text: str) -> float:
    """Parses a count. Returns infinity for ``forever``."""
    text = text.strip().casefold()
    if text == "forever":
        return FOREVER
    if not _COUNT_PATTERN.fullmatch(text):
        raise ValueError(text)
    return int(text)


def parse_quantity_in_nanounits(text: str) -> int:
    """Parses a non-negative quantity in billionths, so ``250m`` is 250000000."""
    amount = parse_quantity(Quantity(text.strip()))
    if amount < 0:
        raise ValueError(text)
    return amount


def parse_quantity_as_integer(text: str) -> int:
    return parse_quantity_in_nanounits(text) // 10**9


def parse_bool(text: str) -> bool:
    found = _BOOLEAN_WORDS.get(text.strip().casefold())
    if found is None:
        raise ValueError(text)
    return found
