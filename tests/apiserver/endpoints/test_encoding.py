"""Lists are assembled from the bytes of their objects.

Tables, metadata, YAML and indentation use them too.
"""

import json

import msgspec
import pytest
import yaml
from msgspec.structs import replace

from kube.api import protobuf
from kube.api.resources import build_builtin_resource_table
from kube.api.types import autoscaling_v1, events_v1
from kube.api.types.autoscaling_v1 import Scale
from kube.api.types.core_v1 import Container, Pod, PodList, PodSpec
from kube.api.types.flowcontrol_v1 import FlowSchema, FlowSchemaSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta, Status
from kube.apimachinery.serializer import decode, encode
from kube.apimachinery.yaml import writer as yaml_writer
from kube.apiserver.endpoints.encoding import PIECE, encode_result, encode_status, to_yaml
from kube.apiserver.endpoints.negotiation import PLAIN_JSON, ResponseRepresentation
from kube.apiserver.endpoints.tables import TableBuilder, parse_include_object, sort_for_table
from kube.apiserver.http.messages import parse_query
from kube.apiserver.registry.rest import ObjectResult, StatusResult
from kube.apiserver.storage.interface import ListResult, StoredObjectVersion
from tests.work import record_calls

TABLE_OF_RESOURCES = build_builtin_resource_table()
PODS = TABLE_OF_RESOURCES.get("", "v1", "pods")
NOW = 1_800_000_000.0


def pod(name, **annotations):
    return Pod(
        metadata=ObjectMeta(
            name=name,
            namespace="ns",
            labels={"b": "2", "a": "1"},
            annotations=annotations,
            creation_timestamp="2027-01-15T07:59:00Z",
        ),
        spec=PodSpec(containers=(Container(name="c", image="i: [é]"),), node_name="n1"),
    )


def entry(name, revision=7, **annotations):
    """An entry as the store returns it. The stored bytes have no resourceVersion."""
    obj = pod(name, **annotations)
    stored = StoredObjectVersion(name.encode(), 0, obj, encode(obj))
    stored.set_revision(revision)
    return stored


def whole(body):
    return body if isinstance(body, bytes) else b"".join(map(made, body))


def made(piece):
    return piece if isinstance(piece, bytes) else piece()


def encoded(result, form=PLAIN_JSON, include="Metadata"):
    return whole(encode_result(result, PODS, form, include, NOW))


def listed(*names, **more):
    return ListResult(entries=[entry(name) for name in names], resource_version="9", **more)


def test_an_object_is_served_from_its_shared_encoding():
    one = entry("a")
    body = encoded(ObjectResult(one.object, one))
    assert body == one.encoded + b"\n"
    assert json.loads(body)["metadata"]["resourceVersion"] == "7"


def test_a_list_holds_its_objects_without_their_kind():
    body = encoded(listed("a", "b", continue_="tok", remaining=3))
    assert body.startswith(
        b'{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"9","continue":"tok","remainingItemCount":3},"items":[{"metadata":'
    )
    found = json.loads(body)
    assert [item["metadata"]["name"] for item in found["items"]] == ["a", "b"]
    assert not any("kind" in item or "apiVersion" in item for item in found["items"])
    typed = decode(PodList, body)
    assert typed.items == tuple(entry(name).object for name in ("a", "b"))


def test_an_empty_list():
    assert (
        encoded(listed())
        == b'{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"9"},"items":[]}\n'
    )


@pytest.mark.parametrize(
    ("group", "plural", "rows"),
    [("", "pods", []), ("", "limitranges", None), ("rbac.authorization.k8s.io", "roles", None)],
)
def test_an_empty_table_has_null_instead_of_rows_where_upstream_does(group, plural, rows):
    resource = TABLE_OF_RESOURCES.get(group, "v1", plural)
    assert json.loads(whole(encode_result(listed(), resource, TABLE, "Metadata", NOW)))["rows"] == rows


@pytest.mark.parametrize("transform", ["", "Table"])
def test_long_lists_are_indented_and_converted_to_yaml_in_chunks(transform):
    items = listed(*(f"p{number}" for number in range(5)))
    items = replace(
        items, entries=[*items.entries, *(entry(f"q{number}", a="x" * 150_000) for number in range(3))]
    )
    plain = encoded(items, ResponseRepresentation(transform=transform))
    indented = encode_result(
        items, PODS, ResponseRepresentation(transform=transform, pretty=True), "Metadata", NOW
    )
    pieces = list(map(made, indented))
    assert len(pieces) > 3
    assert b"".join(pieces) == msgspec.json.format(plain, indent=2) + b"\n"
    as_yaml = encode_result(items, PODS, ResponseRepresentation("yaml", transform), "Metadata", NOW)
    assert yaml.safe_load(whole(as_yaml)) == json.loads(plain)


def test_a_large_object_is_the_same_in_yaml():
    names = [f"{number}{end}" for number in range(600) for end in ("", "a b", "\n", "é", ": x")]
    tree = {
        "a": {name: name for name in names},
        "b": list(names),
        "c": [{"x": name, "y": [name]} for name in names],
        "d": {"e": {}},
        "f" * 200: list(names),
    }
    assert to_yaml(msgspec.json.encode(tree)) == yaml_writer.write(tree).encode()


def test_strings_that_look_like_other_values_are_quoted_in_yaml():
    assert to_yaml(b'{"data":{"a":"y","b":"1e3"}}') == b'data:\n  a: "y"\n  b: "1e3"\n'


def test_a_long_list_is_the_same_when_sent_in_chunks():
    entries = [entry(f"p{i}", big="x" * 3000) for i in range(300)]
    body = encode_result(ListResult(entries=entries, resource_version="9"), PODS, PLAIN_JSON, "Metadata", NOW)
    pieces = list(body)
    assert len(pieces) > 2
    assert all(len(piece) < PIECE + 10_000 for piece in pieces)
    assert [item["metadata"]["name"] for item in json.loads(b"".join(pieces))["items"]] == [
        f"p{i}" for i in range(300)
    ]


TABLE = ResponseRepresentation(transform="Table")


def test_a_table_of_a_list():
    found = json.loads(encoded(listed("a", "b"), TABLE))
    assert (found["kind"], found["apiVersion"], found["metadata"]) == (
        "Table",
        "meta.k8s.io/v1",
        {"resourceVersion": "9"},
    )
    assert [column["name"] for column in found["columnDefinitions"]][:5] == [
        "Name",
        "Ready",
        "Status",
        "Restarts",
        "Age",
    ]
    first = found["rows"][0]
    assert first["cells"][0] == "a"
    assert first["object"]["kind"] == "PartialObjectMetadata"
    assert set(first["object"]) == {"kind", "apiVersion", "metadata"}


async def test_flow_schemas_are_shown_in_the_order_in_which_they_match():
    resource = TABLE_OF_RESOURCES.get("flowcontrol.apiserver.k8s.io", "v1", "flowschemas")
    entries = [
        StoredObjectVersion(
            name.encode(),
            1,
            FlowSchema(metadata=ObjectMeta(name=name), spec=FlowSchemaSpec(matching_precedence=precedence)),
        )
        for name, precedence in (("a", 900), ("b", 1), ("c", 900))
    ]
    result = ListResult(entries=entries, resource_version="1")
    ordered = await sort_for_table(resource.printer, result)
    table = json.loads(
        whole(encode_result(ordered, resource, ResponseRepresentation(transform="Table"), "None", NOW))
    )
    assert [row["cells"][0] for row in table["rows"]] == ["b", "a", "c"]
    plain = json.loads(whole(encode_result(result, resource, PLAIN_JSON, "None", NOW)))
    assert [item["metadata"]["name"] for item in plain["items"]] == ["a", "b", "c"]


def test_a_table_of_one_object_has_its_version():
    one = entry("a")
    found = json.loads(
        encoded(ObjectResult(one.object, one), ResponseRepresentation(transform="Table", version="v1beta1"))
    )
    assert (found["apiVersion"], found["metadata"], len(found["rows"])) == (
        "meta.k8s.io/v1beta1",
        {"resourceVersion": "7"},
        1,
    )
    assert found["rows"][0]["object"]["apiVersion"] == "meta.k8s.io/v1beta1"


@pytest.mark.parametrize(
    ("include", "kind"), [("Object", "Pod"), ("None", None), ("Metadata", "PartialObjectMetadata")]
)
def test_table_rows_include_the_requested_object(include, kind):
    row = json.loads(encoded(listed("a"), TABLE, include))["rows"][0]
    assert (row["object"] and row["object"]["kind"]) == kind


def test_include_object_is_a_parameter():
    assert parse_include_object({}) == "Metadata"
    assert parse_include_object(parse_query("includeObject=Object")) == "Object"
    with pytest.raises(ApiError) as caught:
        parse_include_object(parse_query("includeObject=Some"))
    assert caught.value.code == 400


def test_the_table_of_another_kind_follows_the_object():
    scale = Scale(metadata=ObjectMeta(name="web", namespace="ns"))
    assert json.loads(encoded(ObjectResult(scale), TABLE))["rows"][0]["cells"][0] == "web"


@pytest.mark.parametrize(
    ("obj", "cells"),
    [
        (
            autoscaling_v1.HorizontalPodAutoscaler(
                metadata=ObjectMeta(name="h"),
                spec=autoscaling_v1.HorizontalPodAutoscalerSpec(
                    scale_target_ref=autoscaling_v1.CrossVersionObjectReference(
                        kind="Deployment", name="web"
                    ),
                    max_replicas=3,
                    target_cpu_utilization_percentage=50,
                ),
            ),
            ["h", "Deployment/web", "cpu: <unknown>/50%"],
        ),
        (
            events_v1.Event(metadata=ObjectMeta(name="e"), type="Normal", note="hello"),
            ["<unknown>", "Normal", ""],
        ),
    ],
    ids=["autoscaling/v1", "events.k8s.io/v1"],
)
def test_tables_of_versions_that_are_not_stored(obj, cells):
    row = json.loads(encoded(ObjectResult(obj), TABLE))["rows"][0]
    assert row["cells"][:3] == cells


def test_every_kind_prints_even_when_it_is_empty():
    """The bookmark of a watch of tables has such an object."""
    for resource in TABLE_OF_RESOURCES:
        if "watch" in resource.verbs:
            found = TableBuilder(resource.printer, "Metadata", "v1").build_for_object(
                resource.type(), None, NOW
            )
            assert len(found.rows[0].cells) == len(found.column_definitions), resource.kind


def test_partial_object_metadata_is_served():
    one = entry("a")
    found = json.loads(
        encoded(ObjectResult(one.object, one), ResponseRepresentation(transform="PartialObjectMetadata"))
    )
    assert set(found) == {"kind", "apiVersion", "metadata"}
    assert (found["kind"], found["metadata"]["labels"]) == ("PartialObjectMetadata", {"a": "1", "b": "2"})
    found = json.loads(
        encoded(listed("a", "b"), ResponseRepresentation(transform="PartialObjectMetadataList"))
    )
    assert found["kind"] == "PartialObjectMetadataList"
    assert [item["metadata"]["name"] for item in found["items"]] == ["a", "b"]


@pytest.mark.parametrize(
    ("result", "transform"),
    [(listed("a"), "PartialObjectMetadata"), (ObjectResult(pod("a")), "PartialObjectMetadataList")],
    ids=["list", "object"],
)  # fmt: skip
def test_partial_metadata_that_mismatches_list_or_object_is_406(result, transform):
    with pytest.raises(ApiError) as caught:
        encoded(result, ResponseRepresentation(transform=transform))
    assert caught.value.code == 406


@pytest.mark.parametrize("transform", ["", "Table", "PartialObjectMetadataList"])
@pytest.mark.parametrize("names", [(), ("a",), ("a", "b", "c")], ids=len)
def test_yaml_and_indented_lists_say_the_same(transform, names):
    plain = json.loads(encoded(listed(*names), ResponseRepresentation(transform=transform)))
    assert yaml.safe_load(encoded(listed(*names), ResponseRepresentation("yaml", transform))) == plain
    indented = encoded(listed(*names), ResponseRepresentation("json", transform, pretty=True))
    assert json.loads(indented) == plain
    assert indented.startswith(b'{\n  "kind": ')


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
def test_metadata_in_protobuf_is_encoded_once_for_each_version_of_an_object(version):
    as_json = ResponseRepresentation(transform="PartialObjectMetadataList", version=version)
    form, kept = replace(as_json, media="protobuf"), entry("a")
    for revision in (8, 9):
        result = ListResult(entries=[kept, entry("b", revision, note=str(revision))], resource_version="9")
        encoded(result, ResponseRepresentation("protobuf"))
        with record_calls() as calls:
            body = encoded(result, form)
        assert body == protobuf.json_to_protobuf(encoded(result, as_json))
    assert calls.count("partial_metadata") == 1


def test_yaml_of_an_object_has_sorted_keys():
    text = encoded(ObjectResult(pod("a")), ResponseRepresentation("yaml")).decode()
    assert text.startswith("apiVersion: v1\nkind: Pod\nmetadata:\n  creationTimestamp:")
    assert decode(Pod, msgspec.json.encode(yaml.load(text, yaml.BaseLoader))) == pod("a")


def test_a_status_is_never_a_table():
    status = Status(status="Success", code=201)
    assert json.loads(encoded(StatusResult(status), TABLE))["kind"] == "Status"
    assert encode_status(status, ResponseRepresentation("yaml")).startswith(b"apiVersion: v1\n")
