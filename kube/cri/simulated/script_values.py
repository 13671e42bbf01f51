"""The types of the values that configure a simulated container. Each has a parser, and a description for
error messages.
"""

import random
from collections.abc import Callable
from typing import Any, Final

from msgspec import Struct

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values, distributions, timelines, transcript
from kube.cri.simulated.distributions import draw_if_distribution, parse_duration_range
from kube.cri.simulated.timelines import NumericTimeline

_MAX_QUOTED_LENGTH: Final = 100
"""The maximum number of characters of a value to quote in an error message."""


class AnnotationValueType(Struct, frozen=True):
    """Describes the values of an annotation that controls a simulated container.

    - ``read`` parses the annotation's text.
    - ``pick`` selects the value for one container start.
    - ``allowed`` describes the valid values in error messages.
    """

    read: Callable[[str], Any]
    pick: Callable[[Any, int, random.Random], Any]
    allowed: str

    def parse(self, text: str) -> Any:
        """Raises ValueError with a message for users."""
        try:
            return self.read(text)
        except ValueError:
            shown = text if len(text) <= _MAX_QUOTED_LENGTH else f"{text[:_MAX_QUOTED_LENGTH]}…"
            raise ValueError(f'"{shown}" is not {self.allowed}') from None


def _pick_value_for_attempt(steps: tuple[Any, ...], attempt: int, rng: random.Random) -> object:
    return draw_if_distribution(steps[min(attempt, len(steps) - 1)], rng)


def _return_value_unchanged(value: object, _: int, __: random.Random) -> object:
    return value


@memoize(1024)
def _parse_durations(text: str) -> tuple[Any, ...]:
    return tuple(
        distributions.parse_distribution(part, parse_duration_range)
        for part in distributions.split_top_level_commas(text.casefold())
    )


@memoize(1024)
def _parse_exit_codes(text: str) -> tuple[Any, ...]:
    return tuple(
        distributions.parse_distribution(part, annotation_values.parse_exit_code)
        for part in distributions.split_top_level_commas(text)
    )


def _make_timeline_parser(plain: Callable[[str], float]) -> Callable[[str], NumericTimeline]:
    return memoize(256)(lambda text: timelines.parse_timeline(text, plain))


_TIMELINE_SYNTAX_HELP: Final = "or such values over time, as in {0} for 30s, {1} for 1m, repeat"
DURATION: Final = AnnotationValueType(
    _parse_durations,
    _pick_value_for_attempt,
    "a duration (500ms, 1m30s, 5 for seconds, forever), a range (1s..5s), a distribution (exponential(30s)) or a list of "
    "these, one for each start",
)
EXIT_CODE: Final = AnnotationValueType(
    _parse_exit_codes,
    _pick_value_for_attempt,
    "a number from 0 to 255, a signal such as SIGKILL, weighted(0: 9, 1: 1) or a list of these, one for each start",
)
COUNT: Final = AnnotationValueType(
    annotation_values.parse_count, _return_value_unchanged, "a number of times or forever"
)
PROBE_OUTCOME: Final = AnnotationValueType(
    _make_timeline_parser(annotation_values.parse_bool),
    _return_value_unchanged,
    f"true or false, {_TIMELINE_SYNTAX_HELP.format('true', 'false')}",
)
TEXT: Final = AnnotationValueType(str, _return_value_unchanged, "a text")
CPU_USAGE: Final = AnnotationValueType(
    _make_timeline_parser(annotation_values.parse_quantity_in_nanounits),
    _return_value_unchanged,
    f"a CPU quantity such as 250m or 1.5, {_TIMELINE_SYNTAX_HELP.format('100m', '100m..2')}",
)
BYTES: Final = AnnotationValueType(
    _make_timeline_parser(annotation_values.parse_quantity_as_integer),
    _return_value_unchanged,
    f"an amount of memory such as 64Mi, {_TIMELINE_SYNTAX_HELP.format('64Mi', '64Mi..1Gi')}",
)

TRANSCRIPT: Final = AnnotationValueType(
    transcript.parse_transcript,
    _return_value_unchanged,
    "a transcript: lines with a $ and a command, each followed by the command's output and, where needed, "
    "[exit CODE], [sleep DURATION] or [stdin]",
)
