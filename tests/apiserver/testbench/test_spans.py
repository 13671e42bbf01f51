from datetime import timedelta

import pytest

from kube.apiserver.testbench.spans import parse_positive_duration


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
def test_anything_else_is_refused_with_examples(given: object) -> None:
    with pytest.raises(ValueError, match="it must be a positive number of seconds or a string such as 500ms"):
        parse_positive_duration(given, "it")


@pytest.mark.parametrize("given", [-1, "-2h", timedelta(days=-1)])
def test_time_does_not_go_back(given: object) -> None:
    with pytest.raises(ValueError, match="time does not go back"):
        parse_positive_duration(given, "it", is_jump=True)
