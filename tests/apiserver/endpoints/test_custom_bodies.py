"""Bodies of custom resources are read as their definition says."""

import json

import pytest
from msgspec.structs import replace

from kube.api.apiextensions.conditions import compute_crd_status
from kube.api.apiextensions.served_resources import iter_served_custom_resources
from kube.api.resources import ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import decode
from kube.apiserver.endpoints.body import BodyReader
from tests.apiserver.apiextensions.conftest import definition

MADE = decode(CustomResourceDefinition, json.dumps(definition(subresources={"status": {}})).encode())
(WIDGETS,) = iter_served_custom_resources(replace(MADE, status=compute_crd_status(MADE, (), 0.0)))
READER = BodyReader(ResourceTable((WIDGETS,)))


async def read(data, expected=WIDGETS, content_type="application/json"):
    return await READER.read_object(data, content_type, expected, "", [])


async def test_the_body_of_an_updated_status_is_a_whole_object():
    data = b'{"kind":"Widget","apiVersion":"example.com/v1","metadata":{"name":"a"},"status":{"ready":true}}'
    widget = await read(data, WIDGETS.subresource("status"))
    assert (widget.metadata.name, widget.status) == ("a", {"ready": True})


@pytest.mark.parametrize(
    ("data", "content_type", "message"),
    [
        (
            '{"apiVersion":"example.com/v1"}', "application/json",
            "the object provided is unrecognized (must be of type Widget): Object 'Kind' is missing in '{\"apiVersion\":\"example.com/v1\"}' ({\"apiVersion\":\"example.com/v1\" ...)",
        ),
        (
            "kind: null", "application/yaml",
            "the object provided is unrecognized (must be of type Widget): Object 'Kind' is missing in 'kind: null' (6b696e643a206e756c6c)",
        ),
        (
            '{"apiVersion":"a/b/c"}', "application/json",
            'the object provided is unrecognized (must be of type Widget): unexpected GroupVersion string: a/b/c ({"apiVersion":"a/b/c"})',
        ),
        (
            '{"kind":"Widget"}', "application/json",
            "the API version in the data () does not match the expected API version (example.com/v1)",
        ),
        (
            '{"kind":"X","apiVersion":"example.com/v1","metadata":{"name":"a"}}', "application/json",
            'X.example.com "a" is invalid: kind: Invalid value: "X": must be Widget',
        ),
    ],
    ids=["no kind", "no kind in YAML", "no such version", "no version", "another kind"],
)  # fmt: skip
async def test_custom_resources_name_their_kind_and_version(data, content_type, message):
    with pytest.raises(ApiError) as refused:
        await read(data.encode(), content_type=content_type)
    assert refused.value.message == message
