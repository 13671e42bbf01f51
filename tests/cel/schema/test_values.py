"""Lists that a schema declares as sets or maps, as Kubernetes 1.37 compares and joins them."""

import pytest

from kube.cel.environment import CelEnvironment
from kube.cel.errors import EvaluationError
from tests.cel.schema.test_types import TEXT, type_of


def listed(kind, items, **more):
    return {"type": "array", "items": items, "x-kubernetes-list-type": kind, **more}


ENTRY = {"type": "object", "properties": {"k": TEXT, "v": TEXT}}
KEYED = listed("map", ENTRY, **{"x-kubernetes-list-map-keys": ["k"]})
FIELDS = {"set": listed("set", TEXT), "map": KEYED, "objects": listed("set", ENTRY)}
VALUE = {"set": ["a", "b"], "map": [{"k": "a", "v": "1"}, {"k": "b", "v": "2"}], "objects": [{"k": "a"}]}


def evaluate(source):
    declared = type_of({"type": "object", "properties": FIELDS})
    return CelEnvironment({"self": declared}).compile(source).evaluate({"self": VALUE})[0]


@pytest.mark.parametrize(
    "source",
    [
        "self.set == ['b', 'a']",
        "['b', 'a'] != self.set",
        "self.set != ['a', 'a']",
        "self.set + ['c', 'a', 'c'] + ['b'] == ['c', 'b', 'a']",
        "self.map == [self.map[1], self.map[0]]",
        "self.map != [self.map[0], self.map[0]]",
        "self.map + [self.map[0]] + [self.map[1]] == self.map",
        "self.map != dyn([1, 2])",
    ],
)
def test_set_equality_ignores_order_but_not_duplicates(source):
    assert evaluate(source) is True


@pytest.mark.parametrize("source", ["self.objects == [self.objects[0]]", "self.objects + self.objects"])
def test_a_set_of_objects_is_an_error(source):
    with pytest.raises(EvaluationError, match="only supported on lists of scalar values"):
        evaluate(source)
