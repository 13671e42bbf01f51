"""Stored objects that have more or less than their class."""

import pytest
from msgspec import inspect

from kube import ApiError
from kube.client.classes.merge import merge_changes


def merge(stored, new):
    """Each word is an item. Its letter is the field that the class has, and its digit one that it lacks."""

    def parse(words):
        return [dict(zip(("path", "hidden"), word, strict=False)) for word in words.split()]

    seen = [{"path": each["path"]} for each in parse(stored)]
    merged = merge_changes(parse(stored), seen, parse(new), inspect.AnyType(), ".routes")
    return " ".join(each["path"] + each.get("hidden", "") for each in merged)


@pytest.mark.parametrize(
    ("stored", "new", "merged"),
    [
        ("a1 b2", "b c a", "b2 c a1"),
        ("a1 b2", "b", "b2"),
        ("a1 b2", "a c", "a1 c2"),
        ("a1 a1", "a", "a1"),
        ("a1 a2", "b a a", "b a1 a2"),
        ("a1 b", "c d a", "c d a1"),
    ],
)
def test_the_items_of_a_list_keep_the_fields_that_the_class_lacks(stored, new, merged):
    assert merge(stored, new) == merged


@pytest.mark.parametrize(
    ("stored", "new"), [("a1 a2", "a"), ("a1 b2", "c d"), ("a1 b2", "c a"), ("a1 b2", "b c")]
)
def test_a_list_is_refused_if_it_is_unclear_whose_fields_they_are(stored, new):
    with pytest.raises(ApiError, match=r"^routes: .*unclear which"):
        merge(stored, new)
