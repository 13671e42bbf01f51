"""Estimates the change between two sets of samples, with Student's t distribution. Does no I/O."""

from math import atan, cos, log, pi, sin, sqrt
from statistics import fmean, variance
from typing import NamedTuple


class Estimate(NamedTuple):
    """A change as the logarithm of a ratio, with its standard error and degrees of freedom."""

    change: float
    error: float
    freedom: int

    def p_above(self, limit: float) -> float:
        """Returns the one-sided p-value for the claim that the true change is above ``limit``."""
        if not self.error:
            return float(self.change <= limit)
        return t_tail((self.change - limit) / self.error, self.freedom)

    def p_beyond(self, factor: float) -> float:
        """Returns the p-value for the claim that the sides differ by more than ``factor``, either way."""
        return 2 * self._replace(change=abs(self.change)).p_above(log(factor))


def t_tail(t: float, freedom: int) -> float:
    """Returns the probability of a value above ``t``, from the finite series for whole degrees of freedom."""
    angle = atan(t / sqrt(freedom))
    is_odd = freedom % 2
    term = cos(angle) if is_odd else 1.0
    total = 0.0
    for power in range(is_odd, freedom - 1, 2):
        total += term
        term *= cos(angle) ** 2 * (power + 1) / (power + 2)
    within = total * sin(angle)
    if is_odd:
        within = (within + angle) * 2 / pi
    return (1 - within) / 2


def estimate_paired(before: list[float], after: list[float]) -> Estimate:
    """Compares the runs of each turn with each other, which cancels slow drift.

    This is Tukey and McLaughlin's test of a trimmed mean, so a few disturbed turns don't hide a change.
    """
    changes = sorted(new - old for old, new in zip(*_to_relative_scale(before, after), strict=True))
    count = len(changes)
    cut = count // 5 if count >= 10 else 0
    kept = changes[cut : count - cut]
    winsorized = [min(max(each, kept[0]), kept[-1]) for each in changes]
    error = sqrt(variance(winsorized) * (count - 1) / (len(kept) * (len(kept) - 1)))
    return Estimate(fmean(kept), error, len(kept) - 1)


def estimate_unpaired(before: list[float], after: list[float]) -> Estimate:
    old, new = _to_relative_scale(before, after)
    error = sqrt(variance(old) / len(old) + variance(new) / len(new))
    return Estimate(fmean(new) - fmean(old), error, 2 * min(len(old), len(new)) - 2)


def _to_relative_scale(*sides: list[float]) -> list[list[float]]:
    """Takes logarithms. If a value has none, all values are divided by their mean size instead."""
    values = [value for side in sides for value in side]
    if min(values) > 0:
        return [[log(value) for value in side] for side in sides]
    size = fmean(map(abs, values)) or 1.0
    return [[value / size for value in side] for side in sides]
