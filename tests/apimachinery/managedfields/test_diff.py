"""The quick comparison of two objects, and the changes that it leaves to the general algorithm."""

from collections import OrderedDict

import pytest

from kube.api.types.core_v1 import ContainerPort
from kube.apimachinery.managedfields.diff import UnusualChangeError, diff_objects
from kube.apimachinery.managedfields.fieldsets import LEAF
from kube.apimachinery.managedfields.schema import DEDUCED, STRING, UNTYPED, ListSchema, MapSchema, SchemaNode

SET = SchemaNode(list=ListSchema(STRING, "set"))
MAP = SchemaNode(map=MapSchema(element=STRING))
PORTS = SchemaNode(list=ListSchema(DEDUCED, "map", (("containerPort", None), ("protocol", "TCP"))))
EITHER = SchemaNode(map=MAP.map, list=PORTS.list)
PORT, KEY = ContainerPort(container_port=80), 'k:{"containerPort":80,"protocol":"TCP"}'
NAN = float("nan")


@pytest.mark.parametrize(
    ("node", "old", "new", "added"),
    [
        (DEDUCED, {"a": {}}, {"a": {"b": [1]}}, {"f:a": {"f:b": {}}}),
        (SET, ("a",), ["a", "b"], {'v:"b"': {}}),
        (MAP, {"a": NAN}, OrderedDict(a=NAN, b=1), {"f:b": {}}),
        (PORTS, (), (PORT,), {KEY: {".": {}, "f:containerPort": {}}}),
        (EITHER, [], [{"containerPort": 80}], {KEY: {".": {}, "f:containerPort": {}}}),
    ],
)
def test_what_one_direction_adds_the_other_removes(node, old, new, added):
    assert diff_objects(node, old, new) == (added, {})
    assert diff_objects(node, new, old) == ({}, added)


def test_the_siblings_of_an_ignored_field_are_compared():
    changed, _ = diff_objects(DEDUCED, {"a": {}}, {"a": {"b": 1, "c": 1}}, {"f:a": {"f:b": LEAF}})
    assert changed == {"f:a": {"f:c": {}}}


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("node", "values"),
    [
        (MAP, [PORT, None]),
        (MAP, [{}, []]),
        (SET, [[], {}]),
        (SET, [[], ["a", "a"]]),
        (SET, [[], [PORT]]),
        (SET, [PORT, ContainerPort()]),
        (EITHER, [{}, []]),
        (UNTYPED, [{}, {"a": 1}]),
        (UNTYPED, [[], [1]]),
    ],
)
def test_duplicates_atomic_values_and_changes_of_shape_are_unusual(node, values, order):
    with pytest.raises(UnusualChangeError):
        diff_objects(node, *values[::order])
