"""Values are validated with upstream's messages."""

import pytest

from kube.api.apiextensions.correlation import OldNewValuePair
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.apiextensions.validation import SchemaErrors, validate
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.serializer import decode, encode

INT_OR_STRING = {"x-kubernetes-int-or-string": True}
TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def errors(schema, new, *old):
    found, compiled = SchemaErrors(), StructuralSchema(decode(JSONSchemaProps, encode(schema)))
    before = OldNewValuePair(new, old[0], compiled) if old else None
    validate(new, compiled, "", found, before)
    return [str(error) for error in found.values()]


def of_a(schema, value, *old):
    return errors(
        {"type": "object", "properties": {"a": schema}}, {"a": value}, *({"a": each} for each in old)
    )


CASES = {
    "text": (TEXT, "x", None),
    "a wrong type": (NUMBER, "x", 'a: Invalid value: "string": a in body must be of type integer: "string"'),
    "null": (NUMBER, None, 'a: Invalid value: "null": a in body must be of type integer: "null"'),
    "a nullable null": ({**NUMBER, "nullable": True}, None, None),
    "a fraction where an integer belongs": (
        NUMBER,
        2.5,
        'a: Invalid value: "number": a in body must be of type integer: "number"',
    ),
    "a multiple of a fraction": ({"type": "number", "multipleOf": 0.1}, 0.7, None),
    "not a multiple of a fraction": (
        {"type": "number", "multipleOf": 0.1},
        0.75,
        "a: Invalid value: 0.75: a in body should be a multiple of 0.1",
    ),
    "an integer as number": ({"type": "number"}, 1, None),
    "int or string": (INT_OR_STRING, "10%", None),
    "neither int nor string": (
        INT_OR_STRING, True, 'a: Invalid value: "boolean": a in body must be of type integer,string: "boolean"',
    ),
    "too large for its format": (
        {**NUMBER, "format": "int32"}, 2**31,
        '<nil>: Invalid value: "": Checked value must be of type integer with format int32 in a',
    ),
    "too small": ({**NUMBER, "minimum": 1}, 0, "a: Invalid value: 0: a in body should be greater than or equal to 1"),
    "too large": ({**NUMBER, "maximum": 1, "exclusiveMaximum": True}, 1, "a: Invalid value: 1: a in body should be less than 1"),
    "no multiple": ({**NUMBER, "multipleOf": 2}, 3, "a: Invalid value: 3: a in body should be a multiple of 2"),
    "too long": ({**TEXT, "maxLength": 1}, "xy", "a: Too long: may not be more than 1 byte"),
    "too short": ({**TEXT, "minLength": 2}, "x", 'a: Invalid value: "x": a in body should be at least 2 chars long'),
    "no match": ({**TEXT, "pattern": "^b"}, "ab", "a: Invalid value: \"ab\": a in body should match '^b'"),
    "a wrong format": ({**TEXT, "format": "date"}, "x", 'a: Invalid value: "x": a in body must be of type date: "x"'),
    "an unknown format": ({**TEXT, "format": "colour"}, "x", None),
    "not in the enum": ({**TEXT, "enum": ["x", "y"]}, "z", 'a: Unsupported value: "z": supported values: "x", "y"'),
    "too many items": ({"type": "array", "items": TEXT, "maxItems": 1}, ["x", "y"], "a: Too many: 2: must have at most 1 item"),
    "a wrong item": (
        {"type": "array", "items": TEXT}, ["x", 1],
        'a[1]: Invalid value: "integer": a[1] in body must be of type string: "integer"',
    ),
    "a missing field": ({"type": "object", "required": ["b"]}, {}, "a.b: Required value"),
    "too few properties": (
        {"type": "object", "minProperties": 1}, {}, "a: Invalid value: 0: a in body should have at least 1 properties",
    ),
    "a wrong entry of a map": (
        {"type": "object", "additionalProperties": NUMBER}, {"k": "x"},
        'a.k: Invalid value: "string": a.k in body must be of type integer: "string"',
    ),
    "no alternative": (
        {**TEXT, "anyOf": [{"pattern": "x"}, {"minLength": 9}]}, "y",
        '<nil>: Invalid value: "": "a" must validate at least one schema (anyOf)',
    ),
    "two alternatives of which one may hold": (
        {**TEXT, "oneOf": [{"pattern": "x"}, {"minLength": 1}]}, "x",
        '<nil>: Invalid value: "": "a" must validate one and only one schema (oneOf). Found 2 valid alternatives',
    ),
    "not": ({**TEXT, "not": {"pattern": "x"}}, "x", '<nil>: Invalid value: "": "a" must not validate the schema (not)'),
}  # fmt: skip


@pytest.mark.parametrize(("schema", "value", "expected"), CASES.values(), ids=CASES)
def test_validation_reports_the_first_error_of_a_value(schema, value, expected):
    assert next(iter(of_a(schema, value)), None) == expected


def test_ratcheting_allows_unchanged_invalid_values():
    entries = {"type": "array", "items": {"type": "object", "properties": {"n": TEXT, "v": NUMBER}}}
    assert of_a(NUMBER, "x", "x") == []
    assert of_a(NUMBER, "y", "x") != []
    assert of_a(NUMBER, 1, True) == []
    assert of_a({"type": "boolean"}, 1, True) != []
    assert of_a(entries, [{"n": "a", "v": "x"}, {"n": "b"}], [{"n": "a", "v": "x"}]) != []
    keyed = {**entries, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["n"]}
    assert of_a(keyed, [{"n": "b"}, {"n": "a", "v": "x"}], [{"n": "a", "v": "x"}]) == []
