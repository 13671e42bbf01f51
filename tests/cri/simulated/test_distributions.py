"""Random values of scripts."""

import random
from statistics import median

import pytest

from kube.cri.simulated.distributions import (
    Exponential,
    LogNormal,
    Normal,
    Uniform,
    Weighted,
    draw_if_distribution,
    parse_distribution,
    parse_duration_range,
)

FORMS = [
    ("1s..5s", Uniform(1, 5)),
    ("uniform(1s, 5s)", Uniform(1, 5)),
    ("normal(10s, 500ms)", Normal(10, 0.5)),
    ("exponential(1m)", Exponential(60)),
    ("log-normal(10s, 0.5)", LogNormal(10, 0.5)),
    ("weighted(1s: 9, exponential(1m): 1)", Weighted({1.0: 9, Exponential(60): 1})),
]


@pytest.mark.parametrize(("text", "expected"), FORMS, ids=str)
def test_string_and_object_forms_are_equivalent(text, expected):
    assert parse_distribution(text, parse_duration_range) == expected
    assert parse_distribution(str(expected), parse_duration_range) == expected


@pytest.mark.parametrize(
    ("distribution", "middle"),
    [(Uniform(1, 5), 3), (Normal(10, 1), 10), (Exponential(10), 6.93), (LogNormal(10, 1), 10), (Weighted({1: 3, 9: 1}), 1)],
    ids=str,
)  # fmt: skip
def test_the_median_of_many_samples_matches_the_distribution(distribution, middle):
    chance = random.Random(3)
    values = [draw_if_distribution(distribution, chance) for _ in range(4000)]
    assert min(values) >= 0
    assert median(values) == pytest.approx(middle, rel=0.1)


@pytest.mark.parametrize(
    "text",
    ["normal(1s)", "exponential(0)", "weighted()", "weighted(1s: -1)", "poisson(3)", "normal(1s..2s, 1s)", "lognormal(1s)"],
)  # fmt: skip
def test_an_invalid_distribution_is_rejected(text):
    with pytest.raises(ValueError):  # the callers write the message
        parse_distribution(text, parse_duration_range)
