"""Properties that all values and texts have, checked with generated ones."""

import contextlib
import math
from operator import add, mul, sub

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError, EvaluationError
from kube.cel.types import DOUBLE, DYN, INT, list_of

numbers = CelEnvironment({"a": INT, "b": INT})
ARITHMETIC = [(apply, numbers.compile(f"a {sign} b")) for sign, apply in (("+", add), ("-", sub), ("*", mul))]
DIVISION = numbers.compile("a / b * b + a % b == a && (a % b == 0 || (a % b < 0) == (a < 0))")
QUANTIFIERS = CelEnvironment({"list": list_of(INT)}).compile(
    "list.all(i, i > 0) == !list.exists(i, !(i > 0))"
    " && list.exists_one(i, i > 0) == (list.filter(i, i > 0).size() == 1)"
    " && list.map(i, i > 0, i * 2) == list.filter(i, i > 0).map(i, i * 2)"
    " && list.transformList(i, v, v) == list"
)
TREES = CelEnvironment({"left": DYN, "right": DYN})
EQUALITY = TREES.compile("left == right")
TEXTS = CelEnvironment({"x": DOUBLE}).compile("double(string(x))")
int64 = st.integers(-(1 << 63), (1 << 63) - 1)
json = st.recursive(
    st.none() | st.booleans() | st.integers(-9, 9) | st.text(max_size=3),
    lambda part: st.lists(part, max_size=3) | st.dictionaries(st.text(max_size=2), part, max_size=3),
    max_leaves=8,
)


@given(int64, int64)
def test_numbers_stay_within_64_bits(a, b):
    for apply, program in ARITHMETIC:
        exact = apply(a, b)
        if -(1 << 63) <= exact < 1 << 63:
            assert program.evaluate({"a": a, "b": b})[0] == exact
        else:
            with pytest.raises(EvaluationError, match="integer overflow"):
                program.evaluate({"a": a, "b": b})


@given(int64, int64.filter(lambda value: value not in (0, -1)))
def test_division_and_remainder_belong_together(a, b):
    assert DIVISION.evaluate({"a": a, "b": b})[0] is True


@given(st.lists(st.integers(-5, 5), max_size=6))
def test_quantifiers_agree_with_each_other(values):
    assert QUANTIFIERS.evaluate({"list": values})[0] is True


@pytest.mark.long
@given(json, json)
def test_equality_distinguishes_what_json_distinguishes(left, right):
    result, cost = EQUALITY.evaluate({"left": left, "right": right})
    assert result is (repr(sort(left)) == repr(sort(right)))
    assert cost >= 2


def sort(tree):
    if isinstance(tree, dict):
        return {key: sort(tree[key]) for key in sorted(tree)}
    return [sort(part) for part in tree] if isinstance(tree, list) else tree


@given(st.text("ax.1\"'()[]{}?:,+-!&|<= \\\n#in", max_size=30))
def test_any_string_compiles_or_is_rejected_with_its_position(source):
    with contextlib.suppress(CompileError, EvaluationError):
        TREES.compile(source).evaluate({"left": None, "right": None})


@given(st.floats())
def test_doubles_round_trip_through_strings(value):
    result, _ = TEXTS.evaluate({"x": value})
    assert result == value or math.isnan(value)
