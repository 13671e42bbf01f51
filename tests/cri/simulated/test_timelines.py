"""The use of resources and the results of probes over time."""

from math import inf

import pytest

from kube.cri.simulated.annotation_values import parse_quantity_as_integer
from kube.cri.simulated.timelines import NumericTimeline, Phase, parse_timeline

RAMP = parse_timeline("10 for 10s, 10..30 for 10s, 5", parse_quantity_as_integer)
SQUARE = parse_timeline("1 for 2s, 3 for 1s, repeat", parse_quantity_as_integer)


@pytest.mark.parametrize(
    ("timeline", "age", "value", "total"),
    [
        (RAMP, 0, 10, 0),
        (RAMP, 10, 10, 100),
        (RAMP, 15, 20, 175),
        (RAMP, 20, 5, 300),
        (RAMP, 30, 5, 350),
        (SQUARE, 2.5, 3, 3.5),
        (SQUARE, 3, 1, 5),
        (SQUARE, 3001, 1, 5001),
        (parse_timeline("1..3 for 2s", parse_quantity_as_integer), 4, 3, 10),
    ],
)
def test_values_and_their_sums(timeline, age, value, total):
    assert timeline.value_at(age) == pytest.approx(value)
    assert timeline.integral(age) == pytest.approx(total)


@pytest.mark.parametrize(("limit", "age"), [(9, 0), (10, 10), (20, 15), (30, inf)])
def test_when_a_value_exceeds_a_limit(limit, age):
    assert RAMP.first_time_above(limit) == age


def test_phases_are_formatted_as_parsable_timelines():
    assert parse_timeline(
        f"{Phase('64Mi', 30)}, {Phase('64Mi', 60, to='1Gi')}, repeat", parse_quantity_as_integer
    ) == NumericTimeline((Phase(64 << 20, 30), Phase(64 << 20, 60, to=1 << 30)), repeats=True)


@pytest.mark.parametrize(
    "text", ["", "1, 2", "1..2", "1 for 5s, 2, repeat", "1 for 0s", "1 for 1s..2s", "repeat"]
)
def test_an_invalid_timeline_is_rejected(text):
    with pytest.raises(ValueError):  # the callers write the message
        parse_timeline(text, parse_quantity_as_integer)
