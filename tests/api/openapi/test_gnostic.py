"""Schemas as gnostic's protobuf."""

from kube.api.openapi.gnostic import encode


def test_extreme_values_are_encoded():
    limits = {"maximum": 1.5, "exclusiveMaximum": True, "minLength": 300}
    schema = bytes.fromhex("39 000000000000f83f 40 01 60 ac02")
    entry = b"\x0a\x01X\x12" + bytes([len(schema)]) + schema
    definitions = b"\x0a" + bytes([len(entry)]) + entry
    assert encode({"definitions": {"X": limits}}) == b"\x4a" + bytes([len(definitions)]) + definitions
