"""The merge of an applied tree into the present one, by the types of lists and maps."""

import pytest

from kube.apimachinery.managedfields.merge import FieldTrie, merge_applied_into_live, remove_fields
from kube.apimachinery.managedfields.schema import (
    DEDUCED,
    NUMERIC,
    SCALAR,
    STRING,
    ListSchema,
    MapSchema,
    SchemaNode,
)

ITEM = SchemaNode(map=MapSchema({"name": STRING, "value": NUMERIC, "protocol": STRING}))
ROOT = SchemaNode(
    map=MapSchema(
        {
            "text": STRING,
            "any": DEDUCED,
            "port": SCALAR,
            "labels": SchemaNode(map=MapSchema(element=STRING)),
            "selector": SchemaNode(map=MapSchema(element=STRING, atomic=True)),
            "set": SchemaNode(list=ListSchema(STRING, "set")),
            "list": SchemaNode(list=ListSchema(STRING)),
            "items": SchemaNode(list=ListSchema(ITEM, "map", (("name", None),))),
            "ports": SchemaNode(list=ListSchema(ITEM, "map", (("value", None), ("protocol", "TCP")))),
        }
    )
)


def items(names):
    return [{"name": name} for name in names]


@pytest.mark.parametrize(
    ("live", "applied", "merged"),
    [
        ({"text": "a"}, {"text": "b"}, {"text": "b"}),
        ({"text": "a"}, {"port": 1}, {"text": "a", "port": 1}),
        ({"text": "a"}, {"text": None}, {"text": None}),
        ({"labels": {"a": "1"}}, {"labels": {"b": "2"}}, {"labels": {"a": "1", "b": "2"}}),
        ({"labels": {"a": "1"}}, {"labels": None}, {"labels": {"a": "1"}}),
        ({"labels": {}}, {"labels": None}, {"labels": None}),
        ({"selector": {"a": "1"}}, {"selector": {"b": "2"}}, {"selector": {"b": "2"}}),
        ({"selector": {"a": "1"}}, {"selector": None}, {"selector": None}),
        ({"list": ["a", "b"]}, {"list": ["b"]}, {"list": ["b"]}),
        ({"set": ["a", "b"]}, {"set": ["c", "a"]}, {"set": ["c", "a", "b"]}),
        (
            {"items": [{"name": "a", "value": 1}]},
            {"items": [{"name": "b"}, {"name": "a", "protocol": "x"}]},
            {"items": [{"name": "b"}, {"name": "a", "value": 1, "protocol": "x"}]},
        ),
        (
            {"ports": [{"value": 1, "protocol": "TCP", "name": "n"}, {"value": 1, "protocol": "UDP"}]},
            {"ports": [{"value": 1}]},
            {"ports": [{"value": 1, "protocol": "TCP", "name": "n"}, {"value": 1, "protocol": "UDP"}]},
        ),
        ({"any": 1}, {"any": {"a": 1}}, {"any": {"a": 1}}),
        ({"any": {"a": 1}}, {"any": [1]}, {"any": [1]}),
        ({"any": 1}, {"any": True}, {"any": True}),
    ],
    ids=lambda value: None if len(str(value)) > 30 else str(value),
)
def test_a_configuration_is_merged_into_the_live_object(live, applied, merged):
    assert str(merge_applied_into_live(ROOT, live, applied)) == str(merged)


@pytest.mark.parametrize(
    ("live", "applied", "merged"),
    [
        ("abcd", "db", "acdb"),
        ("abc", "cba", "cba"),
        ("xayb", "ba", "xyba"),
        ("", "ab", "ab"),
        ("abc", "", "abc"),
        ("ab", "axb", "axb"),
        ("abcde", "ec", "abdec"),
    ],
)
def test_a_merge_keeps_the_expected_order_of_items(live, applied, merged):
    """Applied items have the applied order. The others stay where they are among them."""
    result = merge_applied_into_live(ROOT, {"items": items(live)}, {"items": items(applied)})
    assert "".join(item["name"] for item in result["items"]) == merged


@pytest.mark.parametrize(
    "applied", [{}, {"text": "a"}, {"set": ["b"]}, {"items": [{"name": "a"}]}, {"labels": {}}]
)
def test_a_merge_that_changes_nothing_returns_the_same_tree(applied):
    live = {"text": "a", "set": ["a", "b"], "items": [{"name": "a", "value": 1}], "labels": {"a": "b"}}
    assert merge_applied_into_live(ROOT, live, applied) is live


def test_an_item_that_a_list_has_twice_is_replaced_once():
    live = {"set": ["a", "b", "a"]}
    assert merge_applied_into_live(ROOT, live, {"set": ["a"]}) == {"set": ["a", "b"]}
    assert merge_applied_into_live(ROOT, live, {"set": ["c"]}) == {"set": ["a", "b", "a", "c"]}


def test_a_field_set_is_removed_from_an_object():
    tree = {
        "text": "a",
        "labels": {"a": "1"},
        "items": [{"name": "a", "value": 1}, {"name": "b"}],
        "list": ["x"],
    }
    fields = [
        ("f:text",),
        ("f:labels", "f:a"),
        ("f:items", 'k:{"name":"a"}', "f:value"),
        ("f:items", 'k:{"name":"b"}'),
    ]
    assert remove_fields(ROOT, tree, FieldTrie(fields)) == {
        "labels": None,
        "items": [{"name": "a"}],
        "list": ["x"],
    }
