"""Objects that are converted to protobuf and back are the same."""

import json
from struct import unpack

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.api.protobuf import (
    encode_list_items,
    encode_list_prefix_and_suffix,
    encode_message,
    encode_watch_event,
    encode_watch_event_prefix_and_suffix,
    json_to_protobuf,
    protobuf_to_json,
    supports_protobuf,
    wrap_in_envelope,
)
from kube.api.protobuf.generator import ENCODERS
from kube.api.protobuf.messages import go_type_for_kind, struct_class_for_kind
from kube.api.resources import build_builtin_resource_table
from kube.api.schema import fields_of
from kube.api.types.core_v1 import Container, Pod
from kube.apimachinery.serializer import decode, encode
from kube.base.cache import clear_memoized_caches
from kube.base.wire.protowire import iter_fields
from tests.api.protobuf.test_decoder import POD

OBJECTS = [
    POD,
    {"kind": "Secret", "apiVersion": "v1", "data": {"a": "AAEC", "b": ""}, "immutable": True},
    {"kind": "Lease", "apiVersion": "coordination.k8s.io/v1", "spec": {"renewTime": "2027-01-15T08:00:00.123456Z"}},
    {"kind": "SubjectAccessReview", "apiVersion": "authorization.k8s.io/v1", "spec": {"extra": {"scopes": ["x", "y"]}}},
    {"kind": "ControllerRevision", "apiVersion": "apps/v1", "data": {"spec": {"a": [1, None]}}, "revision": -7},
    {
        "kind": "Deployment",
        "apiVersion": "apps/v1",
        "spec": {"replicas": 0, "strategy": {"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": -1}}},
    },
    {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": 404},
    {
        "kind": "CustomResourceDefinition",
        "apiVersion": "apiextensions.k8s.io/v1",
        "spec": {"versions": [{"name": "v1", "schema": {"openAPIV3Schema": {
            "type": "object", "maximum": 2.5, "items": {"type": "string"}, "additionalProperties": True, "enum": ["a", 1],
            "dependencies": {"a": ["b"], "c": {"type": "string"}}, "default": {"d": 1}, "additionalItems": {"type": "string"},
        }}}]},
    },
]  # fmt: skip


def assert_same(data, obj):
    """An absent field equals its zero value, so both sides pass through the kind's Struct."""
    cls = struct_class_for_kind(obj["apiVersion"], obj["kind"])
    assert json.loads(encode(decode(cls, data))) == json.loads(encode(decode(cls, json.dumps(obj).encode())))


@pytest.mark.parametrize("obj", OBJECTS, ids=lambda obj: obj["kind"])
def test_an_object_round_trips(obj):
    assert_same(protobuf_to_json(json_to_protobuf(json.dumps(obj).encode())), obj)


def test_a_list_has_the_messages_of_its_items():
    head = b'{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"7"},"items":[]}'
    items = b"".join(encode_list_items([encode_message(decode(Pod, json.dumps(POD).encode()))] * 2))
    before, after = encode_list_prefix_and_suffix(head, len(items))
    item = {key: value for key, value in POD.items() if key not in ("kind", "apiVersion")}
    assert_same(protobuf_to_json(before + items + after), json.loads(head) | {"items": [item] * 2})


def test_a_watch_frame_is_encoded():
    obj = json_to_protobuf(json.dumps(POD).encode())
    frame = encode_watch_event("ADDED", obj)
    assert unpack(">I", frame[:4]) == (len(frame) - 4,)
    event = dict(iter_fields(frame[4:]))
    assert event[1] == b"ADDED"
    assert dict(iter_fields(event[2])) == {1: obj}


@pytest.mark.parametrize("size", [0, 105, 127, 128, 16_370, 16_384])
def test_a_message_between_prefix_and_suffix_is_a_watch_frame(size):
    message = b"x" * size
    before, after = encode_watch_event_prefix_and_suffix("ADDED", "v1", "Pod", size)
    assert before + message + after == encode_watch_event("ADDED", wrap_in_envelope("v1", "Pod", message))


def test_fields_and_map_entries_round_trip_at_the_limits_of_their_length_prefixes():
    for length in (*range(120, 130), 4095, 4096, 16_384):
        ENCODERS.clear()  # an encoder changes at its first long field
        text = "x" * length
        metadata = {"name": text, "annotations": {"": text, text: "", "a": "é"}, "finalizers": [text] * 2}
        pod = POD | {"metadata": metadata, "spec": {"overhead": {text: "1"}}}
        assert_same(protobuf_to_json(json_to_protobuf(json.dumps(pod).encode())), pod)


def test_verbs_are_a_message():
    resource = {"name": "pods", "verbs": ["get", "list"]}
    listed = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "v1", "resources": [resource]}
    data = json_to_protobuf(json.dumps(listed).encode())
    assert b'"\x0b\x0a\x03get\x0a\x04list' in data
    assert json.loads(protobuf_to_json(data)) == listed


@pytest.mark.parametrize("ensure_ascii", [True, False])
@given(text=st.text(max_size=5), repeats=st.sampled_from([1, 200, 5000]))
def test_any_string_round_trips(ensure_ascii, text, repeats):
    metadata = {"name": text * repeats, "labels": {text: text}}
    obj = {
        "kind": "ControllerRevision",
        "apiVersion": "apps/v1",
        "metadata": metadata,
        "data": {text: [text]},
    }
    data = json.dumps(obj, ensure_ascii=ensure_ascii).encode()
    assert_same(protobuf_to_json(json_to_protobuf(data)), obj)


SAMPLES = {
    "string": "é", "bool": True, "int32": -3, "int64": 2**40, "float64": 0.5, "byte": "AAEC", "Quantity": "100m",
    "Time": "2027-01-15T08:00:00Z", "MicroTime": "2027-01-15T08:00:00.123456Z", "Duration": "1m30s", "IntOrString": "ü",
    "Raw": {"ä": 1}, "JSONSchemaPropsOrBool": True, "JSONSchemaPropsOrStringArray": ["ö"],
    "JSONSchemaPropsOrArray": {"type": "string"},
}  # fmt: skip
ZEROS = {"string": "", "bool": False, "int32": 0, "int64": 0, "float64": 0.0, "IntOrString": 0}


def filled(package, name, samples, outer=()):
    """The JSON of a type with a value in every field."""
    tree = {}
    for field in fields_of(package, name):
        kind = field.type
        if not field.proto or (kind.package, kind.name) in outer:
            continue
        value = samples.get(kind.name)
        if value is None:
            value = filled(kind.package, kind.name, samples, (*outer, (package, name)))
        for wrapper in reversed(kind.wrappers[:-1] if kind.name == "byte" else kind.wrappers):
            value = {"*": value, "[]": [value], "map": {"kéy": value}}[wrapper]
        tree[field.json] = value
    return tree


@pytest.mark.parametrize("samples", [SAMPLES, SAMPLES | ZEROS], ids=["values", "zeros"])
def test_every_field_of_every_served_kind_round_trips(samples):
    kinds = {
        (each.api_version, each.kind)
        for each in build_builtin_resource_table()
        if supports_protobuf(each.api_version, each.kind)
    }
    assert ("v1", "Pod") in kinds
    for api_version, kind in sorted(kinds):
        cls = struct_class_for_kind(api_version, kind)
        tree = {
            "apiVersion": api_version,
            "kind": kind,
            **filled(*go_type_for_kind(api_version, kind), samples),
        }
        obj = decode(cls, json.dumps(tree, separators=(",", ":"), ensure_ascii=False).encode())
        assert (
            decode(cls, protobuf_to_json(wrap_in_envelope(api_version, kind, encode_message(obj)))) == obj
        ), kind


def build_replica(number, image="web", node=""):
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": image, "uid": image}
    containers = [{"name": name, "image": image, "env": [{"name": "A", "value": "b"}]} for name in "ab"]
    metadata = {"name": f"pod-{number}", "ownerReferences": [owner]}
    return decode(Pod, encode({"metadata": metadata, "spec": {"nodeName": node, "containers": containers}}))


def test_a_pod_is_encoded_alike_whichever_pods_came_before_it():
    variants = [{}, {}, {"node": "a"}, {"node": "b"}, {"image": "x" * 5000}, {"image": "x" * 5000}, {}]
    pods = [build_replica(number, **variant) for number, variant in enumerate(variants)]
    alone = []
    for pod in pods:
        clear_memoized_caches()
        alone.append(encode_message(pod))
    assert [encode_message(pod) for pod in pods] == alone


def test_the_pods_of_one_template_share_the_encoding_of_their_spec(monkeypatch):
    encode_message(build_replica(0))
    monkeypatch.setitem(ENCODERS, Container, lambda _: pytest.fail("a container was encoded again"))
    assert b"pod-1" in encode_message(build_replica(1))
