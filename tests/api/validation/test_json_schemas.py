"""Schemas that upstream refuses are refused, with its messages."""

import pytest

from kube.api.types.apiextensions_v1 import CustomResourceDefinition

TEXT, OPEN = {"type": "string"}, {"x-kubernetes-preserve-unknown-fields": True}
A = "properties[a]"


def of(**a):
    return {"type": "object", "properties": {"a": a}}


CASES = {
    "sound": (of(type="string"), []),
    "no type": (of(), [f"{A}.type: Required value: must not be empty for specified object fields"]),
    "no type at the root": ({}, ["type: Required value: must not be empty at the root"]),
    "an unknown type": (
        of(type="text"),
        [f'{A}.type: Unsupported value: "text": supported values: "array", "boolean", "integer", "number", "object", "string"'],
    ),
    "no items": (of(type="array"), [f"{A}.items: Required value: must be specified"]),
    "a type only inside of anyOf": (
        of(anyOf=[TEXT]),
        [
            f"{A}.anyOf[0].type: Forbidden: must be empty to be structural",
            f"{A}.type: Required value: must not be empty for specified object fields",
        ],
    ),
    "int or string may say so": (of(**{"x-kubernetes-int-or-string": True, "anyOf": [{"type": "integer"}, TEXT]}), []),
    "a field only inside of allOf": (
        {"type": "object", "allOf": [{"properties": {"b": {"minLength": 1}}}]},
        ["properties[b]: Required value: because it is defined in spec.validation.openAPIV3Schema.allOf[0].properties[b]"],
    ),
    "entries and fields": (
        of(type="object", additionalProperties=TEXT, properties={"b": TEXT}),
        [f"{A}.additionalProperties: Forbidden: additionalProperties and properties are mutual exclusive"],
    ),
    "metadata": (
        {"type": "object", "properties": {"metadata": {"type": "object", "properties": {"labels": {"type": "object"}}}}},
        ["properties[metadata]: Forbidden: must not specify anything other than name and generateName, but metadata is implicitly specified"],
    ),
    "a wrong default": (
        of(type="integer", default="x"),
        [f'{A}.default: Invalid value: "string":  in body must be of type integer: "string"'],
    ),
    "a wrong default of map entries": (
        of(type="object", additionalProperties=of(type="integer", default="x")),
        [],
    ),
    "a default that breaks a rule": (
        of(type="integer", default=1, **{"x-kubernetes-validations": [{"rule": "self > 1", "message": "too small"}]}),
        [f"{A}.default: Invalid value: 1: too small"],
    ),
    "a default with unknown fields": (
        of(type="object", properties={}, default={"b": 1}),
        [f'{A}.default: Invalid value: {{"b":1}}: must not have unknown fields'],
    ),
    "unsupported keywords": (
        of(type="string", **{"$ref": "#/x", "uniqueItems": True}),
        [
            f"{A}.$ref: Forbidden: $ref is not supported",
            f"{A}.uniqueItems: Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
        ],
    ),
    "a list map without keys": (
        of(type="array", items=of(type="string"), **{"x-kubernetes-list-type": "map"}),
        [f"{A}.x-kubernetes-list-map-keys: Required value: must not be empty if x-kubernetes-list-type is map"],
    ),
    "a key that may be absent": (
        of(type="array", items=of(type="string"), **{"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["a"]}),
        [
            (f"{A}.items.properties[a].default: Required value: this property is in x-kubernetes-list-map-keys, so it must "
            "have a default or be a required property")
        ],
    ),
    "a broken pattern": (
        of(type="string", pattern="("),
        [f'{A}.pattern: Invalid value: "(": must be a valid regular expression, but isn\'t: error parsing regexp: missing closing ): `(`'],
    ),
    "a rule about a field that is not there": (
        {**of(type="string"), "x-kubernetes-validations": [{"rule": "self.b"}]},
        [
            (
                'x-kubernetes-validations[0].rule: Invalid value: {"Rule":"self.b","Message":"","MessageExpression":"","Reason":null,'
                '"FieldPath":"","OptionalOldSelf":null}: compilation failed: ERROR: <input>:1:5: undefined field \'b\'\n | self.b\n | ....^'
            ),
        ],
    ),
    "a closed object": (of(type="object", **{"x-kubernetes-preserve-unknown-fields": False}), [
        f"{A}.x-kubernetes-preserve-unknown-fields: Invalid value: false: must be true or undefined",
    ]),
}  # fmt: skip


@pytest.mark.parametrize(("schema", "expected"), CASES.values(), ids=CASES)
def test_json_schemas_are_validated(schema, expected, faults):
    names = {"plural": "widgets", "kind": "Widget"}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    whole = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    found = faults(CustomResourceDefinition, {"metadata": {"name": "widgets.example.com"}, "spec": whole}, {})
    assert [each.removeprefix("spec.validation.openAPIV3Schema.") for each in found] == expected


def test_zero_and_false_count_as_fields_at_the_root_of_a_schema_with_status(faults):
    schema = {"type": "object", "minProperties": 0}
    names = {"plural": "widgets", "kind": "Widget"}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    definition = {"metadata": {"name": "widgets.example.com"}, "spec": spec}
    assert faults(CustomResourceDefinition, definition, {}) == []
    version["subresources"] = {"status": {}}
    (fault,) = faults(CustomResourceDefinition, definition, {})
    assert "are allowed at the root of the schema" in fault
