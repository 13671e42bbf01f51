"""The value types used in simulated container scripts, with their parsers and their descriptions for error messages."""

import random
from collections.abc import Callable
from typing import Any, Final

from msgspec import Struct

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values, distributions, timelines, transcript
from kube.cri.simulated.distributions import drawn, duration
from kube.cri.simulated.timelines import Timeline

_SHOWN: Final = 100
"""The maximum number of characters of a value to quote in an error message."""


class Kind(Struct, frozen=True):
    """A value type. ``read`` parses a value, ``pick`` selects the value for one container start, and
    ``allowed`` describes the type in error messages.
    """

    read: Callable[[str], Any]
    pick: Callable[[Any, int, random.Random], Any]
    allowed: str

    def parse(self, text: str) -> Any:
        """Raises ValueError with a message for users."""
        try:
            return self.read(text)
        except ValueError:
            shown = text if len(text) <= _SHOWN else f"{text[:_SHOWN]}…"
            raise ValueError(f'"{shown}" is not {self.allowed}') from None


def _one(steps: tuple[Any, ...], attempt: int, chance: random.Random) -> object:
    return drawn(steps[min(attempt, len(steps) - 1)], chance)


def _same(value: object, _: int, __: random.Random) -> object:
    return value


@memoize(1024)
def _durations(text: str) -> tuple[Any, ...]:
    return tuple(distributions.parse(part, duration) for part in distributions.split(text.casefold()))


@memoize(1024)
def _exit_codes(text: str) -> tuple[Any, ...]:
    return tuple(distributions.parse(part, annotation_values.exit_code) for part in distributions.split(text))


def _timeline(plain: Callable[[str], float]) -> Callable[[str], Timeline]:
    return memoize(256)(lambda text: timelines.parse(text, plain))


_OVER_TIME: Final = "or such values over time, as in {0} for 30s, {1} for 1m, repeat"
DURATION: Final = Kind(
    _durations,
    _one,
    "a duration (500ms, 1m30s, 5 for seconds, forever), a range (1s..5s), a distribution (exponential(30s)) or a list of "
    "these, one for each start",
)
EXIT_CODE: Final = Kind(
    _exit_codes,
    _one,
    "a number from 0 to 255, a signal such as SIGKILL, weighted(0: 9, 1: 1) or a list of these, one for each start",
)
COUNT: Final = Kind(annotation_values.count, _same, "a number of times or forever")
OUTCOME: Final = Kind(
    _timeline(annotation_values.truth), _same, f"true or false, {_OVER_TIME.format('true', 'false')}"
)
TEXT: Final = Kind(str, _same, "a text")
PROCESSORS: Final = Kind(
    _timeline(annotation_values.nano_units),
    _same,
    f"a CPU quantity such as 250m or 1.5, {_OVER_TIME.format('100m', '100m..2')}",
)
BYTES: Final = Kind(
    _timeline(annotation_values.units),
    _same,
    f"an amount of memory such as 64Mi, {_OVER_TIME.format('64Mi', '64Mi..1Gi')}",
)

TRANSCRIPT: Final = Kind(
    transcript.parse,
    _same,
    "a transcript: lines with a $ and a command, each followed by the command's output and, where needed, "
    "[exit CODE], [sleep DURATION] or [stdin]",
)
