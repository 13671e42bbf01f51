"""Validates the default values in a CRD's schema.

Source of the semantics: apiextensions-apiserver's pkg/apiserver/schema/defaulting (validation.go).
"""

from collections.abc import Iterable
from typing import Final

from kube.api.apiextensions.completion import iter_unknown_field_paths
from kube.api.apiextensions.custom_object import COMMON_FIELDS
from kube.api.apiextensions.embedded import find_embedded_resource_errors, iter_embedded_object_errors
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.apiextensions.validation import SchemaErrors, validate
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import Field
from kube.apimachinery.field import FieldError, Path, aggregate_error_messages, invalid
from kube.apimachinery.meta.struct import NO_RAW
lazy from kube.api.apiextensions.rule_evaluation import RuleValidator

_PLACEHOLDER_TYPE_META: Final = {"apiVersion": "validation/v1", "kind": "Validation"}

_Steps = tuple[str | None, ...]
"""A path that starts at kind, apiVersion or metadata, such as ``("metadata", "finalizers", None)``.

None stands for a list item. All other fields, such as spec, have the empty path.
"""


def validate_defaults(
    schema: JSONSchemaProps, field: Field, steps: _Steps = (), *, is_root: bool = False
) -> None:
    """Validates the schema's defaults recursively. As upstream, defaults under additionalProperties are not checked."""
    is_object = is_root or schema.x_kubernetes_embedded_resource
    if is_object:
        steps = ()
    if schema.default is not NO_RAW:
        _validate_default(StructuralSchema(schema, is_embedded=is_object), field.child("default"), steps)
    if isinstance(schema.items, JSONSchemaProps):
        validate_defaults(schema.items, field.child("items"), (*steps, None) if steps else ())
    if schema.properties:
        properties = field.child("properties")
        for name, part in schema.properties.items():
            is_in_metadata = steps or (is_object and name in COMMON_FIELDS)
            validate_defaults(part, properties.key(name), (*steps, name) if is_in_metadata else ())


def _validate_default(schema: StructuralSchema, field: Field, steps: _Steps) -> None:
    value = schema.declared_default
    if steps:
        found = _validate_metadata_default(schema, field, steps)
    else:
        if any(iter_unknown_field_paths(value, schema)):
            field.report_invalid(value, "must not have unknown fields")
        found = list(find_embedded_resource_errors(value, schema, field))
    for error in found or _default_value_errors(schema, field) or _cel_rule_errors_for_default(schema, field):
        field.add_error(error)


def _validate_metadata_default(schema: StructuralSchema, field: Field, steps: _Steps) -> list[FieldError]:
    """Validates a metadata default by placing it in an otherwise empty object."""
    tree = schema.declared_default
    for step in reversed(steps):
        tree = [tree] if step is None else {step: tree}
    found = list(iter_embedded_object_errors(_PLACEHOLDER_TYPE_META | tree, Path("")))
    if not found:
        return []
    return [
        invalid(
            field,
            schema.declared_default,
            f"must result in valid metadata: {aggregate_error_messages(found)}",
        )
    ]


def _default_value_errors(schema: StructuralSchema, field: Field) -> Iterable[FieldError]:
    errors = SchemaErrors(str(field))
    validate(schema.declared_default, schema, "", errors)
    return errors.values()


def _cel_rule_errors_for_default(schema: StructuralSchema, field: Field) -> Iterable[FieldError]:
    """Returns the CEL rule errors for a default value. The value is checked both as an unchanged update and
    as a newly created value.
    """
    place, value = Field(field.name, field.parent), schema.declared_default
    if rules := RuleValidator.from_schema(schema.source, is_root=schema.is_embedded):
        rules.validate(value, value, place)
        if not place.errors:
            rules.validate(value, None, place)
    return place.errors
