"""Custom resources have any fields, and are encoded like built-in objects."""

import pytest
from msgspec.structs import replace

from kube.api.apiextensions.custom_object import (
    build_custom_object,
    non_metadata_fields,
    to_json_tree,
    with_body,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import decode, encode


@pytest.mark.parametrize(
    "body",
    [
        {},
        {"spec": {"a": [1, None]}},
        {"api_version": 1, "class": 2, "_x": 3, "x-y": 4, "": 5, "metadata2": None, "replace": 6},
    ],
    ids=["nothing", "spec", "names that Python does not allow"],
)
def test_the_body_of_a_custom_object_round_trips(body):
    obj = build_custom_object("Widget", "example.com/v1", ObjectMeta(name="w"), body)
    assert non_metadata_fields(obj) == body
    assert to_json_tree(obj) == {
        "apiVersion": "example.com/v1",
        "kind": "Widget",
        "metadata": {"name": "w"},
        **body,
    }
    assert encode(obj).startswith(b'{"kind":"Widget","apiVersion":"example.com/v1","metadata":{"name":"w"}')
    assert decode(type(obj), encode(obj)) == obj
    renamed = replace(obj, metadata=ObjectMeta(name="v"))
    assert (renamed.metadata.name, non_metadata_fields(renamed)) == ("v", body)
    assert non_metadata_fields(with_body(obj, {"other": 1})) == {"other": 1}


def test_a_new_object_has_no_status_yet():
    made = build_custom_object("Widget", "example.com/v1", ObjectMeta(name="w"), {"spec": {}})
    assert (made.spec, made.status) == ({}, None)
