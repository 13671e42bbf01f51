"""Annotations, scenarios and the test bench accept the same durations."""

import pytest

from kube.apimachinery.durations import parse_seconds
from kube.apiserver.testbench.spans import parse_positive_duration
from kube.simulation.scenario.inputs.values import to_seconds

PARSERS = pytest.mark.parametrize(
    "parse",
    [parse_seconds, to_seconds, lambda text: parse_positive_duration(text, "it")],
    ids=["core", "scenario", "bench"],
)


@PARSERS
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("90", 90),
        (" 1h 30 min ", 5400),
        (".5d", 43200),
        ("1 week", 604800),
        ("5 msec", 0.005),
        ("2\u00b5s", 2e-6),
    ],
)
def test_a_duration_means_the_same_everywhere(parse, text: str, expected: float) -> None:
    assert parse(text) == expected


@PARSERS
@pytest.mark.parametrize("text", ["", "h", "1h30", "1y", "1h-5m", "-1s"])
def test_anything_else_is_refused(parse, text: str) -> None:
    with pytest.raises(ValueError):
        parse(text)
