import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.apimachinery.fields import FieldRequirement, FieldSelector, FieldSelectorError, parse_field_selector


@pytest.mark.parametrize(
    ("text", "terms"),
    [
        ("", []),
        (",,", []),
        ("a=b", [("a", True, "b")]),
        ("a==b", [("a", True, "b")]),
        ("a!=b", [("a", False, "b")]),
        ("b=2,a=1", [("a", True, "1"), ("b", True, "2")]),
        (
            "status.phase!=Running,metadata.name=x",
            [("metadata.name", True, "x"), ("status.phase", False, "Running")],
        ),
        ("a=", [("a", True, "")]),
        (r"a=x\,y\=z\\", [("a", True, "x,y=z\\")]),
    ],
)
def test_field_selectors_are_parsed(text, terms):
    selector = parse_field_selector(text)
    assert selector.requirements == tuple(FieldRequirement(*term) for term in terms)
    assert parse_field_selector(str(selector)) == selector


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a", "invalid selector: 'a'; can't understand 'a'"),
        ("a=b,c", "invalid selector: 'a=b,c'; can't understand 'c'"),
        ("a===b", "invalid field selector: unescaped character in value: 61"),
        ("a=b\\x", "invalid field selector: invalid escape sequence: \\x"),
        ("a=b\\", "invalid field selector: invalid escape sequence: \\"),
        ("a=b," * 3_000, "invalid selector: may not be more than 10000 bytes"),
    ],
)
def test_a_malformed_selector_is_rejected_with_upstreams_message(text, message):
    with pytest.raises(FieldSelectorError, match=f"^{re.escape(message)}$"):
        parse_field_selector(text)


@pytest.mark.parametrize(
    ("text", "matched"),
    [
        ("", True),
        ("metadata.name=x", True),
        ("metadata.name!=x", False),
        ("spec.nodeName=", True),
        ("spec.nodeName!=", False),
        ("metadata.name=x,spec.nodeName=n", False),
    ],
)
def test_an_absent_field_is_empty(text, matched):
    assert (
        parse_field_selector(text).matches(lambda field: "x" if field == "metadata.name" else "") is matched
    )


def test_exact_match_can_be_asked_for():
    selector = parse_field_selector("a=1,b!=2")
    assert [selector.requires_exact_match(field) for field in "abc"] == ["1", None, None]


terms = st.builds(FieldRequirement, st.from_regex(r"\A[a-z.]{1,9}\Z"), st.booleans(), st.text(max_size=8))


@given(st.lists(terms, max_size=4))
def test_text_form_keeps_every_term(some):
    again = parse_field_selector(str(FieldSelector(tuple(some))))
    assert sorted(again.requirements, key=str) == sorted(some, key=str)
