"""The changes that follow from a schema."""

from typing import Any

import pytest

from kube.shake.core.changes import SampleCustomResource, SampleFieldChange, generate_single_field_changes
from kube.shake.core.records import ObjectRef

STRING = {"type": "string"}
NAMED = {"type": "object", "properties": {"name": STRING}, "required": ["name"]}


def changes(schema: dict[str, Any], value: Any) -> list[SampleFieldChange]:
    """Those of the field ``a``, which is required if it has a value."""
    spec = {"type": "object", "properties": {"a": schema}, "required": [] if value is None else ["a"]}
    manifest = {} if value is None else {"spec": {"a": value}}
    return generate_single_field_changes(
        SampleCustomResource(
            ObjectRef("Thing", "", "x"), manifest, {"properties": {"spec": spec, "status": NAMED}}
        )
    )


@pytest.mark.parametrize(
    ("schema", "value", "expected"),
    [
        ({"type": "integer"}, 3, [4, 2]),
        ({"type": "integer"}, 0, [1]),
        ({"type": "integer", "minimum": 3, "multipleOf": 3}, 3, [6]),
        ({"type": "integer", "maximum": 3}, 3, [2]),
        ({"type": "boolean"}, False, [True]),
        ({"type": "string", "enum": ["x", "y", "z"]}, "y", ["x", "z"]),
        (STRING, "100Mi", ["200Mi", "50Mi"]),
        (STRING, "x", ["x-shake"]),
        ({"type": "array", "items": STRING}, ["x"], [["x-shake"], [], ["x", "x-shake"]]),
        ({"type": "array", "items": STRING, "minItems": 1, "maxItems": 1}, ["x"], [["x-shake"]]),
        (
            {"type": "array", "items": NAMED},
            [{"name": "x"}],
            [[{"name": "x-shake"}], [], [{"name": "x"}, {"name": "x-shake"}]],
        ),
        (
            {"type": "object", "additionalProperties": STRING},
            {"k": "v"},
            [{"k": "v-shake"}, {"k": None}, {"shake": "shake"}],
        ),
        (
            {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
            {"k": True},
            [{"k": False}, {"k": None}],
        ),
        ({"type": "boolean", "default": True}, None, [False]),
        ({"type": "array", "items": NAMED}, None, [[{"name": "shake"}]]),
        (
            {"type": "object", "properties": {"enabled": {"type": "boolean"}, "z": STRING}},
            None,
            [{"enabled": True}],
        ),
    ],
)
def test_a_field_is_changed_as_its_schema_allows(
    schema: dict[str, Any], value: Any, expected: list[Any]
) -> None:
    assert [each.patch for each in changes(schema, value)] == [{"spec": {"a": each}} for each in expected]


@pytest.mark.parametrize(
    ("declared", "is_immutable"),
    [
        ({"x-kubernetes-validations": [{"rule": "self == oldSelf"}]}, True),
        ({"x-kubernetes-validations": [{"rule": "self >= oldSelf"}]}, False),
        ({"description": "The zone. Cannot be updated."}, True),
        ({"description": "This field is immutable."}, True),
        ({"description": "The name of an immutable Secret."}, False),
    ],
)
def test_immutable_fields_are_recognized(declared: dict[str, Any], is_immutable: bool) -> None:
    assert [each.is_immutable for each in changes(STRING | declared, "x")] == [is_immutable]


@pytest.mark.parametrize(
    ("name", "values"),
    [("data", STRING), ("keys", {"type": "string", "format": "byte"})],
    ids=["name", "format"],
)
def test_base64_stays_base64(name: str, values: dict[str, Any]) -> None:
    schema = {"properties": {name: {"additionalProperties": values}}, "required": [name]}
    patches = [each.patch["spec"]["a"][name] for each in changes(schema, {name: {"k": "Yg=="}})]
    assert patches == [{"k": "YnNoYWtl"}, {"k": None}, {"shake": "c2hha2U="}]
