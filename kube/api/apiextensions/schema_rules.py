"""Validates the OpenAPI schema of a CRD.

Source of the semantics: apiextensions-apiserver's pkg/apis/apiextensions/validation (validation.go).
"""

from collections.abc import Container, Iterator
from operator import attrgetter
from typing import Final, NamedTuple

from kube.api.apiextensions.custom_object import COMMON_FIELDS
from kube.api.apiextensions.default_rules import validate_defaults
from kube.api.apiextensions.structural import validate_structural
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import Field
from kube.apimachinery.meta.struct import NO_RAW
lazy from kube.api.apiextensions.rule_definitions import validate_rules

_EMPTY: Final = JSONSchemaProps()
_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_LIST_TYPES: Final = ("atomic", "set", "map")
_MAP_TYPES: Final = ("atomic", "granular")
_UNSUPPORTED_KEYWORDS: Final = frozendict(
    {
        "id": "id",
        "additional_items": "additionalItems",
        "pattern_properties": "patternProperties",
        "definitions": "definitions",
        "dependencies": "dependencies",
        "ref": "$ref",
    }
)
_GET_UNSUPPORTED_KEYWORDS: Final = attrgetter(*_UNSUPPORTED_KEYWORDS)
_KEYWORDS_FORBIDDEN_AT_ROOT: Final = (
    "additional_items", "additional_properties", "all_of", "any_of", "default", "definitions", "dependencies", "enum",
    "id", "max_properties", "min_properties", "not_", "nullable", "one_of", "pattern_properties", "ref", "schema", "x_kubernetes_embedded_resource", "x_kubernetes_int_or_string",
    "x_kubernetes_list_map_keys", "x_kubernetes_list_type", "x_kubernetes_map_type",
)  # fmt: skip
_ROOT_KEYWORDS_MESSAGE: Final = (
    "only [Description Type Format Title Maximum ExclusiveMaximum Minimum ExclusiveMinimum MaxLength MinLength Pattern "
    "MaxItems MinItems UniqueItems MultipleOf Required Items Properties ExternalDocs Example XPreserveUnknownFields "
    "XValidations] fields are allowed at the root of the schema if the status subresource is enabled"
)


def validate_schema(
    schema: JSONSchemaProps, field: Field, *, has_status: bool, tolerated: Container[tuple[str, str]] = ()
) -> None:
    """Validates a CRD version's schema. ``has_status`` says whether the version has the status subresource.
    ``tolerated`` holds the (path, detail) pairs of errors to ignore.
    """
    start = len(field.errors)

    def has_errors_since(index: int) -> bool:
        field.errors[index:] = [
            each for each in field.errors[index:] if (each.field, each.detail) not in tolerated
        ]
        return len(field.errors) > index

    if has_status:
        if schema.type not in ("", "object"):
            detail = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
            field.child("type").report_invalid(schema.type, detail)
        elif any(getattr(schema, name) != getattr(_EMPTY, name) for name in _KEYWORDS_FORBIDDEN_AT_ROOT):
            field.report_invalid(schema, _ROOT_KEYWORDS_MESSAGE)
    if schema.nullable:
        field.child("nullable").forbidden("nullable cannot be true at the root")
    checked = len(field.errors)
    if validate_structural(schema, field):
        validate_defaults(schema, field, is_root=True)
    is_typed = not has_errors_since(checked)
    faulty: set[int] = set()
    _validate_subschema(schema, field, faulty, _ROOT_POSITION)
    if ruled := _find_schemas_with_rules(schema):
        validate_rules(schema, field, ruled, faulty if is_typed else ruled)
    if not has_errors_since(start) and _uses_schema_keyword(schema):
        field.report_invalid("", "OpenAPIV3Schema 'schema' is not supported")
        has_errors_since(start)


def _uses_schema_keyword(schema: JSONSchemaProps) -> bool:
    """Whether ``$schema`` is set anywhere."""
    parts = (schema.items, schema.additional_properties, schema.not_, *schema.properties.values())
    return bool(schema.schema) or any(
        _uses_schema_keyword(part)
        for part in (*parts, *schema.all_of, *schema.any_of, *schema.one_of)
        if isinstance(part, JSONSchemaProps)
    )


def _find_schemas_with_rules(schema: JSONSchemaProps) -> set[int]:
    """Returns the ``id()`` of every subschema that contains CEL rules at any depth. In real CRDs, most
    subschemas have no rules.
    """
    ruled: set[int] = set()

    def visit(part: JSONSchemaProps) -> bool:
        found = bool(part.x_kubernetes_validations)
        for inner in part.properties.values():
            found = visit(inner) or found
        for other in (part.items, part.additional_properties):
            if isinstance(other, JSONSchemaProps):
                found = visit(other) or found
        if found:
            ruled.add(id(part))
        return found

    visit(schema)
    return ruled


class _SchemaPosition(NamedTuple):
    """The position of a subschema within the root schema."""

    is_root: bool = False
    is_in_metadata: bool = False
    """Whether the subschema describes an object's kind, apiVersion or metadata."""
    why_no_default: str = ""
    """The reason why a default is forbidden here, or empty if a default is allowed."""

    def for_map_values(self) -> _SchemaPosition:
        if not self.is_in_metadata:
            return _NESTED_POSITION
        return self._replace(why_no_default="inside additionalProperties applying to object metadata")

    def for_property(self, name: str, schema: JSONSchemaProps) -> _SchemaPosition:
        """Returns the position of the property ``name`` of ``schema``."""
        if name in COMMON_FIELDS and (self.is_root or schema.x_kubernetes_embedded_resource):
            return _SchemaPosition(
                False, True, f"in top-level {name}" if self.is_root else self.why_no_default
            )
        return _NESTED_POSITION if self.is_root else self


_ROOT_POSITION: Final = _SchemaPosition(is_root=True)
_NESTED_POSITION: Final = _SchemaPosition()


def _validate_subschema(
    schema: JSONSchemaProps, field: Field, faulty: set[int], place: _SchemaPosition
) -> None:
    """Validates a schema recursively, adding the ``id()`` of each subschema that contains errors to ``faulty``."""
    before = len(field.errors)
    field.child("type").check_enum(schema.type or None, _TYPES, named=False)
    if place.why_no_default and schema.default is not NO_RAW:
        field.child("default").forbidden(f"must not be set {place.why_no_default}")
    if _GET_UNSUPPORTED_KEYWORDS(schema) != _GET_UNSUPPORTED_KEYWORDS(_EMPTY):
        for attribute, name in _UNSUPPORTED_KEYWORDS.items():
            if getattr(schema, attribute) != getattr(_EMPTY, attribute):
                field.child(name).forbidden(f"{name} is not supported")
    if schema.type == "null":
        field.child("type").forbidden("type cannot be set to null, use nullable as an alternative")
    if isinstance(schema.items, tuple):
        field.child("items").forbidden("items must be a schema object and not an array")
    if place.is_in_metadata and schema.x_kubernetes_embedded_resource:
        field.child("x-kubernetes-embedded-resource").forbidden("must not be used inside of resource meta")
    if schema.unique_items:
        detail = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        field.child("uniqueItems").forbidden(detail)
    if schema.properties and schema.additional_properties not in (None, True):
        detail = "additionalProperties and properties are mutual exclusive"
        field.child("additionalProperties").forbidden(detail)
    for part, at, around in _iter_subschemas(schema, field, place):
        _validate_subschema(part, at, faulty, around)
    if schema.x_kubernetes_preserve_unknown_fields is False:
        field.child("x-kubernetes-preserve-unknown-fields").report_invalid(False, "must be true or undefined")
    if schema.x_kubernetes_map_type is not None:
        _validate_list_or_map_type(schema, "map", schema.x_kubernetes_map_type, field)
    if schema.x_kubernetes_list_type is not None:
        _validate_list_or_map_type(schema, "list", schema.x_kubernetes_list_type, field)
    if schema.x_kubernetes_list_type is not None or schema.x_kubernetes_list_map_keys:
        _validate_list(schema, field)
    if len(field.errors) > before:
        faulty.add(id(schema))


def _iter_subschemas(
    schema: JSONSchemaProps, field: Field, place: _SchemaPosition
) -> Iterator[tuple[JSONSchemaProps, Field, _SchemaPosition]]:
    """Yields the direct subschemas, including those under not, allOf, oneOf and anyOf, in upstream's order."""
    inside = _NESTED_POSITION if place.is_root else place
    if isinstance(schema.additional_properties, JSONSchemaProps):
        yield schema.additional_properties, field.child("additionalProperties"), place.for_map_values()
    if schema.properties:
        properties = field.child("properties")
        for name, part in schema.properties.items():
            yield part, properties.key(name), place.for_property(name, schema)
    if schema.not_ is not None:
        yield schema.not_, field.child("not"), inside
    if schema.all_of or schema.one_of or schema.any_of:
        for name, parts in (("allOf", schema.all_of), ("oneOf", schema.one_of), ("anyOf", schema.any_of)):
            for at, part in field.child(name).iter_items(parts):
                yield part, at, inside
    if isinstance(schema.items, JSONSchemaProps):
        yield schema.items, field.child("items"), inside


def _validate_list_or_map_type(schema: JSONSchemaProps, name: str, value: str, field: Field) -> None:
    wanted, values = {"map": ("object", _MAP_TYPES), "list": ("array", _LIST_TYPES)}[name]
    extension = f"x-kubernetes-{name}-type"
    detail = f"must be {wanted} if {extension} is specified"
    if not schema.type:
        field.child("type").required(detail)
    elif schema.type != wanted:
        field.child("type").report_invalid(schema.type, detail)
    field.child(extension).check_enum(value, values, named=False)


def _validate_list(schema: JSONSchemaProps, field: Field) -> None:
    kind, keys = schema.x_kubernetes_list_type, schema.x_kubernetes_list_map_keys
    items = schema.items if isinstance(schema.items, JSONSchemaProps) else None
    if keys and kind != "map":
        detail = "must be map if x-kubernetes-list-map-keys is non-empty"
        at = field.child("x-kubernetes-list-type")
        at.required(detail) if kind is None else at.report_invalid(kind, detail)
    if kind == "set" and items is not None:
        detail = "must be atomic as item of a list with x-kubernetes-list-type=set"
        if items.type == "array" and items.x_kubernetes_list_type not in (None, "atomic"):
            field.child("items", "x-kubernetes-list-type").report_invalid(
                items.x_kubernetes_list_type, detail
            )
        if items.type == "object" and items.x_kubernetes_map_type != "atomic":
            field.child("items", "x-kubernetes-map-type").report_invalid(items.x_kubernetes_list_type, detail)
    if kind == "map":
        _validate_list_map_keys(schema, items, field)
    if kind in ("set", "map") and items is not None and items.nullable:
        field.child("items", "nullable").forbidden(
            f"cannot be nullable when x-kubernetes-list-type is {kind}"
        )


def _validate_list_map_keys(schema: JSONSchemaProps, items: JSONSchemaProps | None, field: Field) -> None:
    keys, at = schema.x_kubernetes_list_map_keys, field.child("x-kubernetes-list-map-keys")
    if not keys:
        at.required("must not be empty if x-kubernetes-list-type is map")
    if items is None:
        field.child("items").required("must have a schema if x-kubernetes-list-type is map")
        return
    if items.type != "object":
        detail = "must be object if parent array's x-kubernetes-list-type is map"
        field.child("items", "type").report_invalid(items.type, detail)
        return
    for i, key in enumerate(keys):
        part, place = items.properties.get(key), field.child("items", "properties").key(key)
        if part is None:
            at.report_invalid(keys, "entries must all be names of item properties")
        elif part.type in ("array", "object"):
            detail = "must be a scalar type if parent array's x-kubernetes-list-type is map"
            place.child("type").report_invalid(items.type, detail)
        if key in keys[:i]:
            at.report_invalid(keys, "must not contain duplicate entries")
        if part is None:
            continue
        rule = "this property is in x-kubernetes-list-map-keys, so it"
        if key not in items.required and part.default is NO_RAW:
            place.child("default").required(f"{rule} must have a default or be a required property")
        if part.nullable:
            place.child("nullable").forbidden(f"{rule} cannot be nullable")
