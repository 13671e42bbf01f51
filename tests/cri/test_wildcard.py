"""``*`` stands for any text, and no pattern takes long."""

import re

from hypothesis import given
from hypothesis import strategies as st

from kube.cri.wildcard import matches_wildcard


@given(st.text("ab*", max_size=8), st.text("ab", max_size=12))
def test_wildcards_match_like_the_equivalent_regular_expression(pattern, text):
    expression = ".*".join(re.escape(part) for part in pattern.split("*"))
    assert matches_wildcard(pattern, text) is bool(re.fullmatch(expression, text))


def test_a_pattern_with_catastrophic_backtracking_is_fast():
    assert not matches_wildcard("*a" * 1000 + "b", "a" * 100_000)
