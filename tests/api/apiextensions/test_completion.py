"""Objects lose unknown fields and get defaults, as upstream's pruning and defaulting do it."""

import copy

import pytest

from kube.api.apiextensions.completion import iter_unknown_field_paths, prune_and_default
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.serializer import decode, encode

OPEN = {"x-kubernetes-preserve-unknown-fields": True}
TEXT = {"type": "string"}


def schema(**tree):
    return StructuralSchema(decode(JSONSchemaProps, encode({"type": "object", **tree})), is_embedded=True)


def fields(**properties):
    return {"type": "object", "properties": properties}


CASES = {
    "known": (fields(a=TEXT), {"a": "x"}, {"a": "x"}, []),
    "unknown": (fields(a=TEXT), {"a": "x", "b": {"c": 1}}, {"a": "x"}, ["b"]),
    "unknown inside": (fields(a=fields(b=TEXT)), {"a": {"c": 1, "b": "x"}}, {"a": {"b": "x"}}, ["a.c"]),
    "unknown in a list": (
        fields(a={"type": "array", "items": fields(b=TEXT)}),
        {"a": [{"b": "x"}, {"c": 1}]},
        {"a": [{"b": "x"}, {}]},
        ["a[1].c"],
    ),
    "a map": (
        fields(a={"type": "object", "additionalProperties": fields(b=TEXT)}),
        {"a": {"k": {"b": "x", "c": 1}}},
        {"a": {"k": {"b": "x"}}},
        ["a.k.c"],
    ),
    "a map of anything": (
        fields(a={"type": "object", "additionalProperties": True}),
        {"a": {"k": {"b": "x"}, "l": 1}},
        {"a": {"k": {}, "l": 1}},
        ["a.k.b"],
    ),
    "preserved": (fields(a={**fields(b=fields()), **OPEN}), {"a": {"b": {"c": 1}, "d": {"e": 1}}}, {"a": {"b": {}, "d": {"e": 1}}}, ["a.b.c"]),
    "a preserved list": (fields(a=OPEN), {"a": [{"b": 1}]}, {"a": [{"b": 1}]}, []),
    "a default": (fields(a={**TEXT, "default": "x"}), {}, {"a": "x"}, []),
    "defaults inside a default": (
        fields(a={**fields(b={**TEXT, "default": "x"}), "default": {}}),
        {},
        {"a": {"b": "x"}},
        [],
    ),
    "no default inside of what is absent": (fields(a=fields(b={**TEXT, "default": "x"})), {}, {}, []),
    "null becomes the default": (fields(a={**TEXT, "default": "x"}), {"a": None}, {"a": "x"}, []),
    "null without a default": (fields(a=TEXT), {"a": None}, {}, []),
    "a nullable null": (fields(a={**TEXT, "default": "x", "nullable": True}), {"a": None}, {"a": None}, []),
    "null in a list": (fields(a={"type": "array", "items": TEXT}), {"a": [None]}, {"a": [None]}, []),
}  # fmt: skip


@pytest.mark.parametrize(("tree", "value", "expected", "unknown"), CASES.values(), ids=CASES)
def test_objects_are_completed(tree, value, expected, unknown):
    before, whole = copy.deepcopy(value), schema(**tree)
    assert list(iter_unknown_field_paths(value, whole)) == unknown
    completed = prune_and_default(value, whole)
    assert completed == expected
    assert value == before
    assert prune_and_default(completed, whole) is completed
