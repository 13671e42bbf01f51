"""Objects that are converted to protobuf and back are the same."""

import json
from struct import unpack

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.api.protobuf import (
    around_items,
    json_to_protobuf,
    list_item,
    message,
    protobuf_to_json,
    watch_event,
)
from kube.api.protobuf.generator import ENCODERS
from kube.api.schema import _types
from kube.base.wire.protowire import fields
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


@pytest.mark.parametrize("obj", OBJECTS, ids=lambda obj: obj["kind"])
def test_an_object_comes_back(obj):
    data = json.dumps(obj).encode()
    assert json.loads(protobuf_to_json(json_to_protobuf(data))) == obj


def test_a_list_has_the_messages_of_its_items():
    head = b'{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"7"},"items":[]}'
    items = list_item(message(json.dumps(POD).encode())) * 2
    before, after = around_items(head, len(items))
    found = json.loads(protobuf_to_json(before + items + after))
    item = {key: value for key, value in POD.items() if key not in ("kind", "apiVersion")}
    assert found == {
        "kind": "PodList",
        "apiVersion": "v1",
        "metadata": {"resourceVersion": "7"},
        "items": [item] * 2,
    }


def test_a_frame_of_a_watch():
    obj = json_to_protobuf(json.dumps(POD).encode())
    frame = watch_event("ADDED", obj)
    assert unpack(">I", frame[:4]) == (len(frame) - 4,)
    event = dict(fields(frame[4:]))
    assert event[1] == b"ADDED"
    assert dict(fields(event[2])) == {1: obj}


def test_verbs_are_a_message():
    resource = {"name": "pods", "verbs": ["get", "list"]}
    listed = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "v1", "resources": [resource]}
    data = json_to_protobuf(json.dumps(listed).encode())
    assert b'"\x0b\x0a\x03get\x0a\x04list' in data
    assert json.loads(protobuf_to_json(data)) == listed


@pytest.mark.parametrize("ensure_ascii", [True, False])
@given(text=st.text(max_size=5), repeats=st.sampled_from([1, 200, 5000]))
def test_any_text_comes_back(ensure_ascii, text, repeats):
    metadata = {"name": text * repeats, "labels": {text: text}}
    obj = {
        "kind": "ControllerRevision",
        "apiVersion": "apps/v1",
        "metadata": metadata,
        "data": {text: [text]},
    }
    data = json.dumps(obj, ensure_ascii=ensure_ascii).encode()
    assert json.loads(protobuf_to_json(json_to_protobuf(data))) == obj


def test_the_encoder_of_every_type_can_be_generated():
    names = [f"{package}.{name}" for package, name in _types()]
    assert "core/v1.Pod" in names
    assert {ENCODERS[name]({}) for name in names if "JSONSchemaPropsOr" not in name} == {""}
