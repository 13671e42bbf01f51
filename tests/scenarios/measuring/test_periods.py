"""Measurements keep their size, and the means and quantiles are right."""

import random

import pytest

from kube.scenarios.measuring.periods import (
    PERIODS,
    DurationHistogram,
    PeriodCounter,
    TimeWeightedGauge,
)


def test_a_level_has_the_mean_of_each_period() -> None:
    level = TimeWeightedGauge(10.0)
    level.add(5.0, 4)
    level.add(15.0, -2)
    level.set(32.0, 0)
    assert level.period_means(45.0) == pytest.approx([2.0, 3.0, 2.0, 0.4, 0.0])
    assert (level.highest, level.value) == (4, 0)


def test_the_mean_over_a_run_does_not_depend_on_the_periods() -> None:
    chance = random.Random(3)
    level, end, area, value, since = TimeWeightedGauge(0.7), 0.7 * PERIODS, 0.0, 0.0, 0.0
    for now in sorted(chance.uniform(0, end) for _ in range(500)):
        area, since = area + value * (now - since), now
        value = float(chance.randrange(9))
        level.set(now, value)
    means = level.period_means(end)
    assert len(means) == PERIODS
    assert sum(means) / PERIODS * end == pytest.approx(area + value * (end - since))


def test_counts_are_rates_also_in_an_incomplete_period() -> None:
    counts = PeriodCounter(10.0)
    for now in (1.0, 2.0, 11.0):
        counts.add(now)
    assert counts.rates(15.0) == pytest.approx([0.2, 0.2])


def test_quantiles_are_exact_to_a_twentieth() -> None:
    chance = random.Random(4)
    spread, values = DurationHistogram(), sorted(chance.expovariate(1 / 60) for _ in range(999))
    for value in values:
        spread.add(value)
    for share in (0.1, 0.5, 0.95):
        assert values[int(share * 999)] == pytest.approx(spread.quantile(share), rel=0.06)
    assert spread.quantile(1.0) == spread.longest == values[-1]
    assert DurationHistogram().quantile(0.5) == 0
