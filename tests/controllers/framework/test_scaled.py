import pytest

from kube.controllers.framework.scaled import resolve_int_or_percent


@pytest.mark.parametrize(
    ("value", "whole", "up", "down"),
    [
        pytest.param(3, 10, 3, 3, id="number"),
        pytest.param("25%", 10, 3, 2, id="percent"),
        pytest.param("50%", 10, 5, 5, id="exact"),
        pytest.param("100%", 7, 7, 7, id="all"),
        pytest.param("0%", 7, 0, 0, id="none"),
        pytest.param("1%", 1, 1, 0, id="little"),
    ],
)
def test_a_percentage_is_scaled_to_a_value(value, whole, up, down):
    assert resolve_int_or_percent(value, whole, round_up=True) == up
    assert resolve_int_or_percent(value, whole, round_up=False) == down


@pytest.mark.parametrize(("value", "message"), [("5", "not a percentage"), ("abc%", 'invalid value "abc%"')])
def test_a_string_that_is_no_percentage_is_rejected(value, message):
    with pytest.raises(ValueError, match=message):
        resolve_int_or_percent(value, 10, round_up=True)
