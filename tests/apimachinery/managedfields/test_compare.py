"""The fields in which two trees differ, and those that a tree sets."""

import pytest

from kube.apimachinery.managedfields.compare import applied_field_set, compare_objects
from kube.apimachinery.managedfields.fieldsets import format_path
from tests.apimachinery.managedfields.test_merge import ROOT


def shown(fields):
    return " ".join(sorted(map(format_path, fields)))


@pytest.mark.parametrize(
    ("old", "new", "added", "modified", "removed"),
    [
        ({"text": "a"}, {"text": "b"}, "", ".text", ""),
        ({}, {"text": "a"}, ".text", "", ""),
        ({"text": "a"}, {}, "", "", ".text"),
        ({}, {"labels": {"a": "1"}}, ".labels .labels.a", "", ""),
        ({"labels": {"a": "1"}}, {"labels": {"b": "1"}}, ".labels.b", "", ".labels.a"),
        ({"labels": {"a": "1"}}, {"labels": {}}, "", "", ".labels.a"),
        ({"labels": None}, {"labels": {}}, "", ".labels", ""),
        ({"selector": {"a": "1"}}, {"selector": {"b": "1"}}, "", ".selector", ""),
        ({"list": ["a"]}, {"list": ["a", "b"]}, "", ".list", ""),
        ({"set": ["a", "b"]}, {"set": ["b", "c"]}, '.set[="c"]', "", '.set[="a"]'),
        (
            {"items": [{"name": "a", "value": 1}]},
            {"items": [{"name": "a", "value": 2}, {"name": "b"}]},
            '.items[name="b"] .items[name="b"].name',
            '.items[name="a"].value',
            "",
        ),
        ({"set": ["a"]}, {"set": ["a", "a"]}, '.set[="a"]', "", '.set[="a"]'),
        ({"set": ["a", "a"]}, {"set": ["a", "a", "a"]}, "", '.set[="a"]', ""),
        ({"any": 1}, {"any": True}, "", ".any", ""),
        ({"any": 1}, {"any": 1.0}, "", "", ""),
        ({"any": {"a": 1}}, {"any": "x"}, "", ".any", ".any.a"),
    ],
)
def test_comparing_objects_yields_the_changed_fields(old, new, added, modified, removed):
    found = compare_objects(ROOT, old, new)
    assert (shown(found.added), shown(found.modified), shown(found.removed)) == (added, modified, removed)


@pytest.mark.parametrize(
    ("tree", "fields"),
    [
        ({"text": "a", "port": None}, ".port .text"),
        ({"labels": {"a": "1"}, "selector": {"a": "1"}}, ".labels.a .selector"),
        ({"labels": {}, "list": [], "set": []}, ".labels .list"),
        ({"set": ["a"], "list": ["a"]}, '.list .set[="a"]'),
        ({"items": [{"name": "a"}]}, '.items[name="a"] .items[name="a"].name'),
        ({"ports": [{"value": 1}]}, '.ports[protocol="TCP",value=1] .ports[protocol="TCP",value=1].value'),
    ],
)
def test_the_fields_that_a_configuration_sets(tree, fields):
    """Maps and lists belong to no manager, only their keys and items do."""
    assert shown(applied_field_set(ROOT, tree)) == fields
