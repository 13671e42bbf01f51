"""Applies, patches and writes of status in the order of ``applies.tsv``, which has the outcomes of kube-apiserver 1.34.

1.37 has these outcomes too. Only 1.36 left a map that an apply had emptied as it was, and not as null.

An outcome is a message, or the managers with their fields, and what is left of the spec.
"""

import csv
import json
from pathlib import Path

import pytest

from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import encode
from kube.client.interface import ApiRequest, Patch, RequestOptions
from tests.apiserver.apiextensions.conftest import definition

RECORDS = Path(__file__).with_name("applies.tsv")

TEXT = {"type": "string"}
ITEM = {
    "type": "object",
    "required": ["k"],
    "properties": {"k": TEXT, "v": TEXT, "n": {"type": "integer", "default": 3}},
}
SPEC = {
    "size": {"type": "integer"},
    "items": {
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["k"],
        "items": ITEM,
    },
    "set": {"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "integer"}},
    "atom": {"type": "object", "x-kubernetes-map-type": "atomic", "additionalProperties": TEXT},
    "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    "port": {"x-kubernetes-int-or-string": True},
}
SCHEMA = {
    "type": "object",
    "properties": {
        "spec": {"type": "object", "properties": SPEC},
        "status": {"type": "object", "properties": {"phase": TEXT}},
    },
}
ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def two_versions():
    tree = definition(SCHEMA, subresources={"status": {}})
    second = {"name": "v2", "served": True, "storage": False, "schema": {"openAPIV3Schema": ANYTHING}}
    tree["spec"]["versions"].append({**second, "subresources": {"status": {}}})
    return tree


def request(api, record):
    group, plural = {"Deployment": ("apps", "deployments"), "Widget": ("example.com", "widgets")}[
        record["kind"]
    ]
    row = api.table.get(group, record["version"], plural)
    body, options = json.loads(record["body"]), RequestOptions(field_manager=record["manager"])
    kind = "application/merge-patch+json"
    if record["operation"] != "merge":
        kind, metadata = "application/apply-patch+yaml", {**body["metadata"], "name": record["name"]}
        body = {"apiVersion": row.api_version, "kind": row.kind, **body, "metadata": metadata}
        options = RequestOptions(field_manager=record["manager"], force=record["operation"] == "force")
    return ApiRequest(
        verb="patch",
        resource=row,
        namespace="default",
        name=record["name"],
        subresource=record["subresource"],
        body=Patch(kind, json.dumps(body).encode()),
        options=options,
    )


async def outcome(api, record):
    try:
        tree = json.loads(encode(await api.client.call(request(api, record))))
    except ApiError as error:
        return error.message
    managers = [
        [
            entry["manager"],
            entry["operation"],
            entry["apiVersion"].split("/")[1],
            entry.get("subresource", ""),
            entry["fieldsV1"],
        ]
        for entry in tree["metadata"]["managedFields"]
    ]
    spec = tree["spec"]
    left = spec if record["kind"] == "Widget" else len(spec["template"]["spec"]["containers"])
    return [sorted(managers, key=lambda each: each[:4]), left]


@pytest.mark.parametrize("kind", ["Deployment", "Widget"])
async def test_applies_have_upstreams_outcome(api, custom, kind):
    await custom.create_definition(two_versions())
    with RECORDS.open(encoding="utf-8", newline="") as file:
        records = [
            each
            for each in csv.DictReader(file, delimiter="\t", quoting=csv.QUOTE_NONE)
            if each["kind"] == kind
        ]
    for number, record in enumerate(records):
        expected = (
            record["outcome"].replace("\\n", "\n")
            if record["outcome"][0] != "["
            else json.loads(record["outcome"])
        )
        assert await outcome(api, record) == expected, (number, record)
    assert len(records) > 25
