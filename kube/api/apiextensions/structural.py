"""Checks that a CRD's schema is structural: every value's type is known without looking into allOf, anyOf,
oneOf or not.

Source of the semantics: apiextensions-apiserver's pkg/apiserver/schema (validation.go, complete.go).
"""

from typing import Final, Literal

from msgspec.structs import replace

from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import Field
from kube.apimachinery.meta.struct import EMPTY_MAP, NO_RAW
from kube.apimachinery.regexp import RegexpError, compile_regexp
from kube.base.concurrency.cost import charge_loop_work_budget

Level = Literal["root", "item", "field"]

_EMPTY: Final = JSONSchemaProps()
_INT_OR_STRING: Final = (JSONSchemaProps(type="integer"), JSONSchemaProps(type="string"))
_MISSING_TYPE_MESSAGES: Final = frozendict(
    {
        "root": "must not be empty at the root",
        "item": "must not be empty for specified array items",
        "field": "must not be empty for specified object fields",
    }
)
_FORBIDDEN_IN_COMBINATORS: Final = frozendict(
    {
        "empty": ("type", "title", "description", "x_kubernetes_list_map_keys", "x_kubernetes_validations"),
        "undefined": ("additional_properties", "default", "x_kubernetes_list_type", "x_kubernetes_map_type"),
        "false": (
            "nullable",
            "x_kubernetes_preserve_unknown_fields",
            "x_kubernetes_embedded_resource",
            "x_kubernetes_int_or_string",
        ),
    }
)
"""The schema attributes that are forbidden inside ``allOf``, ``anyOf``, ``oneOf`` and ``not``, grouped by the
word in "must be <word> to be structural".
"""

_COST_PER_SCHEMA: Final = 150
"""The cost of all CRD checks on one subschema, in `kube.base.concurrency.cost` units."""


def validate_structural(schema: JSONSchemaProps, field: Field) -> bool:
    """Reports all errors, sorted by message, and returns whether the schema is structural."""
    before = len(field.errors)
    _validate_structural_invariants(schema, "root", field)
    _require_combinator_fields_declared(schema, schema, field, field)
    field.errors[before:] = sorted(field.errors[before:], key=str)
    return len(field.errors) == before


def _validate_structural_invariants(schema: JSONSchemaProps, level: Level, field: Field) -> None:
    """Checks that a schema follows the rules for structural schemas. Not used for schemas inside ``allOf``,
    ``anyOf``, ``oneOf`` or ``not``.
    """
    charge_loop_work_budget(_COST_PER_SCHEMA)
    if schema.type == "array" and schema.items is None:
        field.child("items").required("must be specified")
    if isinstance(schema.items, JSONSchemaProps):
        _validate_structural_invariants(schema.items, "item", field.child("items"))
    for name, part in schema.properties.items():
        _validate_structural_invariants(part, "field", field.child("properties").key(name))
    additional = schema.additional_properties
    if additional is not None and level == "root":
        field.child("additionalProperties").forbidden("must not be used at the root")
    if isinstance(additional, JSONSchemaProps):
        _validate_structural_invariants(additional, "field", field.child("additionalProperties"))
    if schema.x_kubernetes_int_or_string:
        detail = "must be false if x-kubernetes-int-or-string is true"
        if schema.x_kubernetes_preserve_unknown_fields:
            field.child("x-kubernetes-preserve-unknown-fields").report_invalid(True, detail)
        if schema.x_kubernetes_embedded_resource:
            field.child("x-kubernetes-embedded-resource").report_invalid(True, detail)
    _validate_value_constraints(schema, field, may_say_int_or_string=True)
    _validate_type(schema, level, field)
    if schema.properties and (level == "root" or schema.x_kubernetes_embedded_resource):
        _validate_type_meta(schema, level, field.child("properties"))


def _validate_type(schema: JSONSchemaProps, level: Level, field: Field) -> None:
    if schema.x_kubernetes_embedded_resource:
        detail = "must be object if x-kubernetes-embedded-resource is true"
        if not schema.type:
            field.child("type").required(detail)
        elif schema.type != "object":
            field.child("type").report_invalid(schema.type, detail)
        if schema.additional_properties is not None:
            detail = "must not be used if x-kubernetes-embedded-resource is set"
            field.child("additionalProperties").forbidden(detail)
        if not schema.properties and not schema.x_kubernetes_preserve_unknown_fields:
            field.child("properties").required(
                "must not be empty if x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields"
            )
    elif not (
        schema.type or schema.x_kubernetes_int_or_string or schema.x_kubernetes_preserve_unknown_fields
    ):
        field.child("type").required(_MISSING_TYPE_MESSAGES[level])
    if level == "root" and schema.type not in ("", "object"):
        field.child("type").report_invalid(schema.type, "must be object at the root")


def _validate_type_meta(schema: JSONSchemaProps, level: Level, field: Field) -> None:
    """Checks that kind, apiVersion and metadata, if declared, have their standard types."""
    for name in ("kind", "apiVersion"):
        part = schema.properties.get(name)
        if part is not None and part.type != "string":
            field.key(name).child("type").report_invalid(part.type, "must be string")
    metadata = schema.properties.get("metadata")
    if metadata is None:
        return
    if metadata.type != "object":
        field.key("metadata").child("type").report_invalid(metadata.type, "must be object")
    if level == "root":
        named = metadata.properties.keys() <= {"name", "generateName"}
        properties = EMPTY_MAP if named else metadata.properties
        if replace(metadata, type="", default=NO_RAW, properties=properties) != _EMPTY:
            field.key("metadata").forbidden(
                "must not specify anything other than name and generateName, but metadata is implicitly specified"
            )


def _validate_value_constraints(
    schema: JSONSchemaProps, field: Field, *, may_say_int_or_string: bool = False
) -> None:
    """Validates a schema's ``allOf``, ``anyOf``, ``oneOf``, ``not`` and ``pattern`` keywords.
    ``may_say_int_or_string`` also allows ``anyOf: [{type: integer}, {type: string}]``.
    """
    if schema.any_of and not (may_say_int_or_string and schema.any_of == _INT_OR_STRING):
        field.child("anyOf").validate_each(schema.any_of, _validate_composed_subschema)
    for i, (at, part) in enumerate(field.child("allOf").iter_items(schema.all_of)):
        says = may_say_int_or_string and i == 0 and part.any_of == _INT_OR_STRING
        _validate_composed_subschema(part, at, may_say_int_or_string=says)
    field.child("oneOf").validate_each(schema.one_of, _validate_composed_subschema)
    if schema.not_ is not None:
        _validate_composed_subschema(schema.not_, field.child("not"))
    if schema.pattern:
        try:
            compile_regexp(schema.pattern)
        except RegexpError as error:
            detail = f"must be a valid regular expression, but isn't: {error}"
            field.child("pattern").report_invalid(schema.pattern, detail)


def _validate_composed_subschema(
    schema: JSONSchemaProps, field: Field, *, may_say_int_or_string: bool = False
) -> None:
    """Validates a schema nested in allOf, anyOf, oneOf or not."""
    _validate_value_constraints(schema, field, may_say_int_or_string=may_say_int_or_string)
    if isinstance(schema.items, JSONSchemaProps):
        _validate_composed_subschema(schema.items, field.child("items"))
    for name, part in schema.properties.items():
        _validate_composed_subschema(part, field.child("properties").key(name))
    for word, attributes in _FORBIDDEN_IN_COMBINATORS.items():
        for at, value in field.iter_attribute_paths_and_values(schema, *attributes):
            if value and value is not NO_RAW:
                at.forbidden(f"must be {word} to be structural")
    if "metadata" in schema.properties:
        field.child("properties").key("metadata").forbidden("must not be specified in a nested context")


def _require_combinator_fields_declared(
    restriction: JSONSchemaProps, schema: JSONSchemaProps | None, field: Field, restricting: Field
) -> None:
    """Reports the fields that appear inside allOf, anyOf, oneOf or not, but are not declared in the enclosing
    schema.
    """
    if restriction.not_ is not None:
        _validate_fields_declared(restriction.not_, schema, field, restricting.child("not"))
    for parts_field, parts in restricting.iter_attribute_paths_and_values(
        restriction, "all_of", "any_of", "one_of"
    ):
        for at, part in parts_field.iter_items(parts):
            _validate_fields_declared(part, schema, field, at)


def _validate_fields_declared(
    restriction: JSONSchemaProps, schema: JSONSchemaProps | None, field: Field, restricting: Field
) -> None:
    if schema is None:
        field.required(f"because it is defined in {restricting}")
        return
    _require_combinator_fields_declared(restriction, schema, field, restricting)
    if isinstance(restriction.items, JSONSchemaProps):
        items = schema.items if isinstance(schema.items, JSONSchemaProps) else None
        _validate_fields_declared(restriction.items, items, field.child("items"), restricting.child("items"))
    for name, part in restriction.properties.items():
        declared = schema.properties.get(name)
        places = (each.child("properties").key(name) for each in (field, restricting))
        _validate_fields_declared(part, declared, *places)
