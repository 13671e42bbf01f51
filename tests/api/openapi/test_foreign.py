"""The types of extension servers in the v2 document."""

import json
from typing import Any

import pytest

from kube.api.descriptions import OpenAPITypeDescriptions
from kube.api.openapi.documents import OpenAPIDocumentBuilder
from kube.api.openapi.foreign import ExtensionServerDocument
from kube.api.releases.features import LATEST
from kube.api.resources import Resource, ResourceTable, build_builtin_resource_table
from tests.api.openapi.test_documents import widget

PATH = "/apis/example.com/v1/widgets"
NAME = "com.example.v1.Widget"


def swagger(definition: str = NAME) -> dict[str, Any]:
    """Widgets have a colour."""
    answer = {"description": "OK", "schema": {"$ref": f"#/definitions/{definition}"}}
    shared = {"name": "watch", "in": "query", "type": "boolean", "uniqueItems": True}
    operation = {
        "operationId": "list",
        "parameters": [{"$ref": "#/parameters/watch"}],
        "responses": {"200": answer},
    }
    return {
        "paths": {PATH: {"get": operation}, "/version/": {}},
        "definitions": {
            definition: {"type": "object", "properties": {"colour": {"type": "string"}}},
            "Unused": {"type": "object"},
        },
        "parameters": {"watch": shared},
    }


def merged(row: Resource, foreign: bytes) -> Any:
    pods = build_builtin_resource_table().get("", "v1", "pods")
    assert pods is not None
    table = ResourceTable([pods, row])
    documents = OpenAPIDocumentBuilder(table, LATEST, texts=lambda: OpenAPITypeDescriptions("", {}))
    others = [ExtensionServerDocument("example.com", "v1", foreign, "1")]
    assert documents.make_v2_document_builder("protobuf", others)().body
    return json.loads(documents.make_v2_document_builder("json", others)().body)


def test_the_types_of_the_server_replace_those_that_discovery_gives() -> None:
    document = merged(widget(), json.dumps(swagger()).encode())
    assert document["definitions"][NAME]["properties"] == {"colour": {"type": "string"}}
    assert document["paths"][PATH]["get"]["parameters"][0]["name"] == "watch"
    assert "Unused" not in document["definitions"]
    assert "io.k8s.api.core.v1.Pod" in document["definitions"]


def test_a_definition_whose_name_is_taken_gets_another_one() -> None:
    document = merged(widget(), json.dumps(swagger("io.k8s.api.core.v1.Pod")).encode())
    schema = document["paths"][PATH]["get"]["responses"]["200"]["schema"]
    assert schema == {"$ref": "#/definitions/io.k8s.api.core.v1.Pod_v2"}
    assert "spec" in document["definitions"]["io.k8s.api.core.v1.Pod"]["properties"]


@pytest.mark.parametrize(
    "foreign", [b"{", b'{"paths": []}', b"null", json.dumps({**swagger(), "definitions": {}}).encode()]
)
def test_an_unusable_document_changes_nothing(foreign: bytes) -> None:
    assert merged(widget(), foreign)["definitions"][NAME]["x-kubernetes-preserve-unknown-fields"]
