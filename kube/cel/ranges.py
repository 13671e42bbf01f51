"""Ranges of costs and sizes, used for static cost estimation."""

import math
from typing import Final, NamedTuple, Self

UNLIMITED: Final = (1 << 64) - 1
"""Sums and products saturate at this number."""


class EstimateRange(NamedTuple):
    """The lower and upper bounds of a cost or a length."""

    least: int
    most: int

    def plus(self, other: Self) -> EstimateRange:
        return EstimateRange(min(self.least + other.least, UNLIMITED), min(self.most + other.most, UNLIMITED))

    def times(self, other: Self) -> EstimateRange:
        return EstimateRange(min(self.least * other.least, UNLIMITED), min(self.most * other.most, UNLIMITED))

    def scaled(self, factor: float) -> EstimateRange:
        return EstimateRange(_scale_saturating(self.least, factor), _scale_saturating(self.most, factor))

    def union(self, other: Self) -> EstimateRange:
        return EstimateRange(min(self.least, other.least), max(self.most, other.most))


def _scale_saturating(length: int, factor: float) -> int:
    return min(math.ceil(float(length) * factor), UNLIMITED)


def exact_range(number: int) -> EstimateRange:
    return EstimateRange(number, number)


ONE: Final = exact_range(1)
UNKNOWN: Final = EstimateRange(0, UNLIMITED)
COST_PER_CHARACTER: Final = 0.1
"""The cost of reading one character."""
COST_PER_REGEX_CHARACTER: Final = 0.25
"""The cost factor per character of a regular expression. It is multiplied by the cost of traversing the input."""


Estimate = tuple[EstimateRange, EstimateRange | None]
"""The cost of a call, excluding its arguments, and the size of its result if known."""
