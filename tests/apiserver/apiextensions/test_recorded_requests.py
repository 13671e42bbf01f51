"""Definitions and their objects get the answers that kube-apiserver 1.34 gave, which ``recorded_requests.tsv`` has.

A request is ``operation@version/subresource``, and ``try`` is a dry run of a creation. The answer is the object with its
generation, the fields and types of its errors, or another message. The texts of errors differ between releases.
"""

import csv
import json
from itertools import groupby
from operator import itemgetter
from pathlib import Path

import pytest

from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import encode
from kube.client.interface import ApiRequest, Patch, RequestOptions
from tests.apiserver.apiextensions.conftest import definition
from tests.apiserver.conftest import ADMIN

with Path(__file__).with_name("recorded_requests.tsv").open(encoding="utf-8", newline="") as file:
    RECORDS = csv.DictReader(file, delimiter="\t", quoting=csv.QUOTE_NONE)
    CASES = {name: list(records) for name, records in groupby(RECORDS, itemgetter("case"))}


async def define(custom, operation, versions):
    if operation == "redefine":
        await custom.typed.patch(
            CustomResourceDefinition, "widgets.example.com", {"spec": {"versions": versions}}
        )
        return 200, None
    tree = definition()
    tree["spec"] |= {"scope": "Cluster", "versions": versions}
    await custom.create_definition(tree)
    return 201, None


async def send(custom, line, body, warnings):
    line, _, subresource = line.partition("/")
    operation, _, version = line.partition("@")
    if operation in ("define", "redefine"):
        return await define(custom, operation, body)
    row = custom.api.table.get("example.com", version or "v1", "widgets")
    tree = {"apiVersion": row.api_version, "kind": "Widget", **(body or {})}
    tree["metadata"] = {"name": "one", **tree.get("metadata", {})}
    verb, content, options = "patch", None, RequestOptions(field_manager="m", dry_run=operation == "try")
    if operation == "get":
        verb = "get"
    elif operation == "merge":
        content = Patch("application/merge-patch+json", encode(body))
    elif operation in ("apply", "force"):
        content = Patch("application/apply-patch+yaml", encode(tree))
        options = RequestOptions(field_manager="a", force=operation == "force")
    else:
        verb = "update" if operation == "replace" else "create"
        if verb == "update":
            present = await custom.call("get", "one")
            tree["metadata"]["resourceVersion"] = present["metadata"]["resourceVersion"]
        content = row.objects.decode_strict(encode(tree)).object
    name = "" if verb == "create" else "one"
    request = ApiRequest(
        verb=verb, resource=row, name=name, subresource=subresource, body=content, options=options
    )
    result = await custom.api.verbs.call(request, ADMIN, warnings)
    answer = json.loads(encode(result.object))
    if generation := answer["metadata"].get("generation"):
        answer["generation"] = generation
    del answer["apiVersion"], answer["kind"], answer["metadata"]
    return 201 if result.created else 200, answer


def refusal(error):
    if error.code != 422:
        return error.code, error.message
    return 422, sorted(f"{cause.field}: {cause.message.partition(':')[0]}" for cause in error.details.causes)


@pytest.mark.parametrize("case", CASES)
async def test_recorded_requests_get_upstreams_responses(custom, case):
    for record in CASES[case]:
        warnings = []
        try:
            outcome = await send(custom, record["request"], json.loads(record["body"]), warnings)
        except ApiError as error:
            outcome = refusal(error)
        assert outcome == (int(record["code"]), json.loads(record["answer"])), record
        assert len(warnings) == int(record["warnings"]), (record, warnings)
