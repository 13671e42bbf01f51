"""Validates the versions of a CRD: schemas, subresources, printer columns and selectable fields.

If all versions share a setting, its errors are reported under ``spec`` instead of ``spec.versions``, as
upstream does. The behavior follows apiextensions-apiserver's pkg/apis/apiextensions/validation
(validation.go) and v1/conversion.go.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.field_path import resolve_field_path
from kube.api.apiextensions.schema_rules import validate_schema
from kube.api.types.apiextensions_v1 import (
    CustomResourceColumnDefinition,
    CustomResourceDefinitionVersion,
    JSONSchemaProps,
)
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.field import FieldError

MAX_SELECTABLE_FIELDS: Final = 8
_COLUMN_TYPES: Final = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS: Final = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")

Version = CustomResourceDefinitionVersion
_EMPTY: Final = Version()
Versions = Sequence[Version]


def validate_versions(versions: Versions, field: Field, known: Versions) -> None:
    """Validates a CRD's versions. ``field`` is the path of the version list. On an update, ``known`` holds
    the old CRD's versions.
    """
    shared = _find_shared_attributes(versions)
    for at, version in field.iter_items(versions):
        if version.schema is None or version.schema.open_api_v3_schema is None:
            at.child("schema", "openAPIV3Schema").required()
    for at, version in field.iter_items(versions):
        at.child("name").check_with_single_joined_error(version.name, names.check_dns1035_label)
        _validate_deprecation(version, at.child("deprecationWarning"))
        for attribute, (name, _, validate) in _VERSION_ATTRIBUTES.items():
            if attribute not in shared:
                validate(version, at.child(name), known)
    if len({version.name for version in versions}) < len(versions):
        field.report_invalid(
            _clear_shared_version_attributes(versions, shared), "must contain unique version names"
        )
    if sum(version.storage for version in versions) != 1:
        detail = "must have exactly one version marked as storage version"
        field.report_invalid(_clear_shared_version_attributes(versions, shared), detail)


def validate_fields_common_to_versions(versions: Versions, field: Field, known: Versions) -> None:
    """Check the schema, columns and subresources that all versions share. ``field`` is the path of the spec."""
    shared = _find_shared_attributes(versions)
    # Checking one version is enough. Prefer one with the status subresource, which makes the schema rules
    # stricter.
    first = max(versions, key=_has_status_subresource, default=_EMPTY)
    has_schema = "schema" in shared and first.schema is not None
    if first.selectable_fields and "selectable_fields" in shared and not has_schema:
        shared.remove("selectable_fields")
        field.child("selectableFields").report_invalid(
            "", "may only be set when validations.schema is included"
        )
    for attribute, (_, name, validate) in _VERSION_ATTRIBUTES.items():
        if attribute in shared:
            validate(first, field.child(name), known)


def _clear_shared_version_attributes(versions: Versions, shared: set[str]) -> Versions:
    """Returns the CRD versions with the attributes named in ``shared`` cleared. Upstream's error messages
    omit attributes that are the same in all versions.
    """
    none = {attribute: getattr(_EMPTY, attribute) for attribute in shared}
    return tuple(replace(version, **none) for version in versions)


def _find_shared_attributes(versions: Versions) -> set[str]:
    first = versions[0] if versions else None
    return {
        attribute
        for attribute in _VERSION_ATTRIBUTES
        if first is not None
        and all(getattr(version, attribute) == getattr(first, attribute) for version in versions)
    }


def _validate_schema(version: Version, field: Field, known: Versions) -> None:
    """Validates a version's schema, unless an update leaves it unchanged. Errors that the old schema already
    had are tolerated.
    """
    if any(
        version.schema == old.schema and _has_status_subresource(version) <= _has_status_subresource(old)
        for old in known
    ):
        return
    errors = _schema_errors(version, field)
    if errors and known:
        tolerated = {(error.field, error.detail) for old in known for error in _schema_errors(old, field)}
        errors = _schema_errors(version, field, tolerated) if tolerated else errors
    for error in errors:
        field.add_error(error)


def _schema_errors(
    version: Version, field: Field, tolerated: Container[tuple[str, str]] = ()
) -> list[FieldError]:
    schema = None if version.schema is None else version.schema.open_api_v3_schema
    at = Field("openAPIV3Schema", field)
    if schema is not None:
        validate_schema(schema, at, has_status=_has_status_subresource(version), tolerated=tolerated)
    return at.errors


def _has_status_subresource(version: Version) -> bool:
    return version.subresources is not None and version.subresources.status is not None


def _validate_subresources(version: Version, field: Field, _: Versions) -> None:
    scale = None if version.subresources is None else version.subresources.scale
    if scale is not None:
        _validate_scale_path(scale.spec_replicas_path, (".spec.",), field.child("scale.specReplicasPath"))
        _validate_scale_path(
            scale.status_replicas_path, (".status.",), field.child("scale.statusReplicasPath")
        )
        if path := scale.label_selector_path:
            _validate_scale_path(path, (".spec.", ".status."), field.child("scale.labelSelectorPath"))


def _validate_scale_path(path: str, roots: tuple[str, ...], field: Field) -> None:
    if not path:
        field.required()
    elif path[0] != ".":
        field.report_invalid(path, "must be a simple json path starting with .")
    elif not path.startswith(roots):
        under = roots[0][:-1] if len(roots) == 1 else "either .spec or .status"
        field.report_invalid(path, f"should be a json path under {under}")


def _validate_columns(version: Version, field: Field, _: Versions) -> None:
    field.validate_each(version.additional_printer_columns, _validate_column)


def _validate_column(column: CustomResourceColumnDefinition, field: Field) -> None:
    field.require_attributes(column, "name")
    detail = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not column.type:
        field.child("type").required(detail)
    elif column.type not in _COLUMN_TYPES:
        field.child("type").report_invalid(column.type, detail)
    if column.format and column.format not in _COLUMN_FORMATS:
        field.child("format").report_invalid(column.format, f"must be one of {','.join(_COLUMN_FORMATS)}")
    if not column.json_path:
        field.child("JSONPath").required()
    elif column.json_path[0] != ".":
        field.child("JSONPath").report_invalid(column.json_path, "must be a simple json path starting with .")


def _validate_selectable_fields(version: Version, field: Field, known: Versions) -> None:
    schema = None if version.schema is None else version.schema.open_api_v3_schema
    if schema is None:
        if version.selectable_fields:
            field.report_invalid("", "may only be set when `version.schema.openAPIV3Schema` is not included")
        return
    paths: set[str] = set()
    for index, selectable in field.iter_items(version.selectable_fields):
        at = index.child("jsonPath")
        if selectable.json_path:
            _validate_selectable_field(selectable.json_path, schema, paths, at)
        else:
            at.required()
    is_new = all(version.selectable_fields != old.selectable_fields for old in known)
    if len(paths) > MAX_SELECTABLE_FIELDS and is_new:
        field.add_too_many_error(len(paths), MAX_SELECTABLE_FIELDS)


def _validate_selectable_field(text: str, schema: JSONSchemaProps, paths: set[str], field: Field) -> None:
    try:
        path, part = resolve_field_path(text, schema, brackets=False)
    except ValueError as error:
        field.report_invalid(text, f"is an invalid path: {error}")
        return
    if text.split(".")[1:2] == ["metadata"]:
        field.report_invalid(text, "must not point to fields in metadata")
    if part is None or part.type not in ("string", "boolean", "integer"):
        detail = "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed."
        field.report_invalid(text, detail)
    if str(path) in paths:
        field.duplicate(text)
    paths.add(str(path))


def _validate_deprecation(version: Version, field: Field) -> None:
    text = version.deprecation_warning
    if text is None:
        return
    if not version.deprecated:
        field.report_invalid(text, "can only be set for deprecated versions")
        return
    if names.exceeds_utf8_byte_limit(text, 256):
        field.report_invalid(text, "must be <= 256 characters long")
    if not text:
        field.report_invalid(text, "must not be an empty string")
    if not text.isprintable():
        at = len(text[: next(i for i, char in enumerate(text) if not char.isprintable())].encode())
        detail = "must only contain printable UTF-8 characters; non-printable character found at index"
        field.report_invalid(text, f"{detail} {at}")


_VERSION_ATTRIBUTES: Final[Mapping[str, tuple[str, str, Callable[[Version, Field, Versions], Any]]]] = (
    frozendict(
        {
            "schema": ("schema", "validation", _validate_schema),
            "subresources": ("subresources", "subresources", _validate_subresources),
            "additional_printer_columns": (
                "additionalPrinterColumns",
                "additionalPrinterColumns",
                _validate_columns,
            ),
            "selectable_fields": ("selectableFields", "selectableFields", _validate_selectable_fields),
        }
    )
)
"""Maps each attribute of a CRD version to (JSON name under ``spec.versions``, JSON name under ``spec``,
validator).
"""
