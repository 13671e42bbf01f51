"""The types that schemas declare, and the lengths by which costs are estimated, as Kubernetes 1.37 has them."""

from typing import Any

import msgspec
import pytest

from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.cel.costs import estimate_expression_cost
from kube.cel.environment import CelEnvironment
from kube.cel.schema.names import escape_property_name
from kube.cel.schema.types import cel_type_for_schema
from kube.cel.types import Type


def type_of(schema: dict[str, Any], *, is_resource: bool = False) -> Type | None:
    props = msgspec.json.decode(msgspec.json.encode(schema), type=JSONSchemaProps)
    return cel_type_for_schema(props, "selfType", is_resource=is_resource)


def array_of(kind: str, **more: Any) -> dict[str, Any]:
    return {"type": "array", "items": {"type": kind, **more}}


TEXT = {"type": "string"}
PAIR = {"required": TEXT, "optional": TEXT}


@pytest.mark.parametrize(
    ("schema", "length"),
    [
        (array_of("boolean"), 629145),
        (array_of("integer"), 1572863),
        (array_of("string"), 1048575),
        (array_of("string", format="duration"), 786431),
        (array_of("string", format="date-time"), 142987),
        (array_of("string", format="date"), 241978),
        (array_of("object", properties=PAIR, required=["required"]), 185042),
        (array_of("object", properties={"a": {"type": "string", "default": "x"}}, required=["a"]), 1048575),
        ({**array_of("integer"), "maxItems": 10}, 10),
        ({"type": "object", "additionalProperties": TEXT}, 393215),
        ({"type": "object", "additionalProperties": TEXT, "maxProperties": 15}, 15),
        ({"type": "string", "maxLength": 20}, 80),
        ({"type": "string", "enum": ["a", "abc"]}, 3),
        ({"type": "string", "format": "byte", "maxLength": 20}, 20),
        ({"x-kubernetes-int-or-string": True}, 3145726),
    ],
)
def test_the_maximum_size_of_a_value_follows_from_its_schema(schema: dict[str, Any], length: int) -> None:
    declared = type_of(schema)
    assert declared is not None
    assert declared.max_elements == length


def test_fields_that_expressions_cannot_access_are_hidden() -> None:
    unknown = {"x-kubernetes-preserve-unknown-fields": True}
    assert type_of(unknown) is None
    assert type_of({"type": "array", "items": unknown}) is None
    declared = type_of(
        {"type": "object", "properties": {"a": unknown, "b-c": TEXT, "1": TEXT}}, is_resource=True
    )
    assert declared is not None
    assert set(declared.fields) == {"b__dash__c", "apiVersion", "kind", "metadata"}


@pytest.mark.parametrize(("declared", "lengths"), [(None, (253, 252)), (10, (10, 252)), (300, (253, 252))])
def test_the_names_of_a_resource_are_short(declared: int | None, lengths: tuple[int, int]) -> None:
    metadata = {"type": "object", "properties": {"name": {**TEXT, "maxLength": declared}}}
    resource = type_of({"type": "object", "properties": {"metadata": metadata}}, is_resource=True)
    assert resource is not None
    names = resource.fields["metadata"].type.fields
    assert (names["name"].type.max_elements / 4, names["generateName"].type.max_elements / 4) == lengths


def test_property_names_are_escaped() -> None:
    names = {"a": "a", "a__b": "a__underscores__b", "x.y/z-1": "x__dot__y__slash__z__dash__1", "in": "__in__"}
    assert {name: escape_property_name(name) for name in names} == names
    assert [escape_property_name(name) for name in ("", "1a", "a b", "\u00e4")] == [None] * 4


@pytest.mark.parametrize(
    ("source", "cost"),
    [
        ("self.a.all(x, x.matches('^a+$'))", (3, 329857577778)),
        ("self.b.all(x, x.startsWith('a'))", (3, 53)),
        ("self.b.map(x, x + 'a').exists(x, x == 'b')", (14, 244)),
        ("self.c == 1 && self.b.size() > 1", (2, 6)),
    ],
)
def test_estimates_depend_on_the_schema(source: str, cost: tuple[int, int]) -> None:
    short = {"type": "array", "maxItems": 10, "items": {"type": "string", "maxLength": 10}}
    declared = type_of(
        {"type": "object", "properties": {"a": array_of("string"), "b": short, "c": {"type": "integer"}}}
    )
    assert declared is not None
    assert estimate_expression_cost(CelEnvironment({"self": declared}).compile(source).tree, declared) == cost
