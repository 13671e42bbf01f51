"""Paths of printer columns find what kubectl's do."""

from contextlib import suppress
from random import Random

import pytest

from kube.apimachinery.jsonpath import JSONPathError, parse_jsonpath
from kube.apimachinery.serializer import encode

TREE = {
    "spec": {"n": 3, "a.b": "dotted", "flag": False, "list": ["x", "y", "z"], "none": None},
    "status": {
        "conditions": [
            {"type": "Ready", "status": "True", "count": 2},
            {"type": "Synced", "status": "False", "count": 5},
        ]
    },
}


@pytest.mark.parametrize(
    ("path", "found"),
    [
        (".spec.n", [3]),
        ("$.spec.n", [3]),
        (".spec.missing.n", []),
        (r".spec.a\.b", ["dotted"]),
        (".spec['n']", [3]),
        (".spec.none", [None]),
        (".spec.list[0]", ["x"]),
        (".spec.list[-1]", ["z"]),
        (".spec.list[1:]", ["y", "z"]),
        (".spec.list[0:3:2]", ["x", "z"]),
        (".spec.list[*]", ["x", "y", "z"]),
        (".spec.list[0,2]", ["x", "z"]),
        ('.status.conditions[?(@.type=="Ready")].status', ["True"]),
        (".status.conditions[?(@.type=='Nope')].status", []),
        (".status.conditions[?(@.count > 2)].type", ["Synced"]),
        (".status.conditions[?(@.count)].type", ["Ready", "Synced"]),
        (".status.conditions[*].type", ["Ready", "Synced"]),
        (".status..count", [2, 5]),
    ],
)
def test_a_path_finds_values(path, found):
    assert parse_jsonpath(path).find(TREE) == found


@pytest.mark.parametrize(
    "path",
    [".a[", ".a[b]", ".a[?(@.b]", ".a[?(@.b)", ".a[?(@.b=='c)]", ".a[?(@.b=~'c')]", ".a#[0]]", ".a 'b", "()"],
)
def test_an_invalid_path_is_rejected(path):
    with pytest.raises(JSONPathError):
        parse_jsonpath(path)


@pytest.mark.parametrize(
    "path", [".spec.list[3]", ".spec[0]", ".spec[?(@.a==1)]", ".status.conditions[?(@.type==1)]"]
)
def test_a_path_that_does_not_fit_the_object_is_reported(path):
    with pytest.raises(JSONPathError):
        parse_jsonpath(path).find(TREE)


PARTS = [".", "..", ".spec", ".list", ".status", ".conditions", ".*", "[", "]", "[?(", ")]", "@", ".count", "==", "<", "=", "-", ":", ",", "0", "1", "9" * 5000, "1.", "'", '"', "\\", "\\ud800", "true", "a", "²", " ", "}", "\n"]  # fmt: skip


@pytest.mark.long
def test_no_path_raises_another_error():
    rng = Random(32)
    for _ in range(20_000):
        opening, closing = rng.choice([("", ""), (".spec.list[", "]"), (".status.conditions[?(", ")]")])
        with suppress(JSONPathError):
            encode(
                parse_jsonpath(opening + "".join(rng.choices(PARTS, k=rng.randint(1, 5))) + closing).find(
                    TREE
                )
            )


def test_a_path_can_not_multiply_values_without_limit():
    nested = 1
    for _ in range(40):
        nested = [nested]
    with pytest.raises(JSONPathError, match="more than"):
        parse_jsonpath("[0,0]" * 40).find(nested)


def test_a_deep_object_is_searched_without_recursion():
    nested = {"found": 1}
    for _ in range(5000):
        nested = {"a": nested}
    assert parse_jsonpath("..found").find(nested) == [1]
