"""Objects inside of custom resources."""

import pytest

from kube.api.apiextensions.custom_object import to_json_tree
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.serializer import DecodeError, decode, encode
from kube.base.concurrency.cost import ON_LOOP, EventLoopWorkBudget, TooSlowForLoopError

OBJECT = {
    "type": "object",
    "x-kubernetes-embedded-resource": True,
    "x-kubernetes-preserve-unknown-fields": True,
}
SCHEMA = {"type": "object", "properties": {"all": {"type": "array", "items": OBJECT}}}


def decoded(inner, mode="Strict"):
    objects = CustomObjectHandler("example.com/v1", "Widget", decode(JSONSchemaProps, encode(SCHEMA)))
    tree = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}, "all": [inner]}
    found = objects.decode_strict(encode(tree), mode)
    return to_json_tree(found.object)["all"][0], found.problems


def test_metadata_has_only_its_own_fields():
    inner = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x", "colour": 1}, "other": 1}
    assert decoded(inner) == (
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "other": 1},
        ('unknown field "all[0].metadata.colour"',),
    )
    assert decoded(inner, "Ignore")[1] == ()


@pytest.mark.parametrize(
    ("inner", "message"),
    [
        ({"apiVersion": 1}, "all[0].apiVersion: Invalid value: 1: must be a string"),
        (
            {"metadata": {"labels": {"a": 1}}},
            'all[0].metadata: Invalid value: {"labels":{"a":1}}: json: cannot unmarshal number into Go struct field ObjectMeta.labels of type string',
        ),
    ],
)
def test_wrong_types_cannot_be_decoded(inner, message):
    with pytest.raises(DecodeError) as error:
        decoded(inner)
    assert str(error.value) == message


def test_the_first_object_of_a_large_schema_is_checked_outside_of_the_event_loop():
    fields = {f"f{number}": {"type": "string"} for number in range(4_000)}
    objects = CustomObjectHandler(
        "example.com/v1", "Widget", decode(JSONSchemaProps, encode({"properties": fields}))
    )
    for begin in (lambda: objects.decode_strict(b"{}"), lambda: objects.merge_schema):
        token = ON_LOOP.set(EventLoopWorkBudget())
        try:
            with pytest.raises(TooSlowForLoopError):
                begin()
        finally:
            ON_LOOP.reset(token)
        begin()
