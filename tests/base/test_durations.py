"""Annotations, scenarios and the test bench accept the same durations."""

from datetime import timedelta

import pytest
from msgspec import Struct

from kube.base import durations
from kube.base.durations import parse_positive_duration, parse_seconds
from kube.scenarios.inputs.values import to_seconds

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
def test_an_invalid_duration_is_rejected(parse, text: str) -> None:
    with pytest.raises(ValueError):
        parse(text)


@pytest.mark.parametrize(
    "given",
    [5400, 5400.0, "5400", "90m", "1.5h", "+1h30m", " 1 hour 30 min ", "0.0625d", timedelta(minutes=90)],
)
def test_a_duration_can_be_written_in_many_ways(given: object) -> None:
    assert parse_positive_duration(given, "it") == 5400


@pytest.mark.parametrize(
    "given",
    ["", "h", "1h30", "1M", "1y", "1h-5m", "1,5h", "nan", "inf", 10**400, True, None, 0, "-1s"],
    ids=lambda given: repr(given)[:9],
)
def test_an_invalid_duration_is_rejected_with_examples(given: object) -> None:
    with pytest.raises(ValueError, match="it must be a positive number of seconds or a string such as 500ms"):
        parse_positive_duration(given, "it")


@pytest.mark.parametrize("given", [-1, "-2h", timedelta(days=-1)])
def test_a_negative_duration_is_rejected(given: object) -> None:
    with pytest.raises(ValueError, match="time does not go back"):
        parse_positive_duration(given, "it", is_jump=True)


def test_a_jump_may_be_zero_but_must_be_a_duration() -> None:
    assert parse_positive_duration(0, "it", is_jump=True) == 0
    with pytest.raises(ValueError, match="such as 500ms"):
        parse_positive_duration("soon", "it", is_jump=True)


@pytest.mark.parametrize("given", ["soon", "99999d"])
def test_an_option_may_be_unset_but_not_invalid_or_too_long(given: str) -> None:
    assert durations.to_seconds(None, "timeout") is None
    with pytest.raises(ValueError, match="timeout"):
        durations.to_seconds(given, "timeout")


def test_an_empty_field_stays_unset() -> None:
    class Options(Struct):
        timeout: object

    durations.convert_duration_fields(options := Options(""), "timeout")
    assert options.timeout == ""
