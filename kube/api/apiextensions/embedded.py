"""Validates the kind, apiVersion and metadata of objects embedded in custom resources
(``x-kubernetes-embedded-resource``).

Source of the semantics: apiextensions-apiserver's pkg/apiserver/schema/objectmeta.
"""

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.schema import StructuralSchema, walk_objects_and_lists
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta
from kube.apimachinery import field, names
from kube.apimachinery.field import FieldError, Path
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import STRICT, DecodeError, decode, decode_strict, encode
from kube.base.concurrency.cost import charge_loop_work_budget

_COST_PER_FIELD: Final = 30
"""The cost of processing one schema field, in `kube.base.concurrency.cost` units."""


def has_embedded_resource(schema: JSONSchemaProps) -> bool:
    """Returns whether any field in the schema is marked x-kubernetes-embedded-resource."""
    # A large schema exhausts the budget, which moves the caller's work to a thread.
    charge_loop_work_budget(_COST_PER_FIELD)
    parts = (*schema.properties.values(), schema.items, schema.additional_properties)
    return any(
        part.x_kubernetes_embedded_resource or has_embedded_resource(part)
        for part in parts
        if isinstance(part, JSONSchemaProps)
    )


def find_embedded_resource_errors(
    value: JsonTree, schema: StructuralSchema | None, path: Path | None = None
) -> Iterator[FieldError]:
    """Yields the errors of all embedded objects. The root object's metadata is validated elsewhere."""
    for part, part_schema, at in walk_objects_and_lists(value, schema, path):
        if at is not None and part_schema.is_embedded and isinstance(part, dict):
            yield from iter_embedded_object_errors(part, at)


def coerce_embedded_metadata(
    value: JsonTree, schema: StructuralSchema | None, path: Path | None = None
) -> Iterator[str]:
    """Normalizes the metadata of embedded objects in place, and yields the paths of unknown metadata fields.

    Raises DecodeError.
    """
    for part, part_schema, at in walk_objects_and_lists(value, schema, path):
        if at is not None and part_schema.is_embedded and isinstance(part, dict):
            yield from _coerce_object_metadata(part, at)


def _coerce_object_metadata(value: dict[str, Any], path: Path) -> Iterator[str]:
    for name in ("apiVersion", "kind"):
        if not isinstance(text := value.get(name, ""), str):
            raise DecodeError(str(field.invalid(path.child(name), text, "must be a string")))
    if "metadata" not in value:
        return
    at, given = path.child("metadata"), value["metadata"]
    try:
        decoded = decode_strict(ObjectMeta, encode(given), STRICT)
    except DecodeError as error:
        raise DecodeError(str(field.invalid(at, given, str(error)))) from None
    value["metadata"] = jsontext.parse_json(encode(decoded.object))
    for problem in decoded.problems:
        kind, _, name = problem.removesuffix('"').partition(' field "')
        if kind == "unknown":
            yield f"{at}.{name}"


def iter_embedded_object_errors(value: dict[str, Any], path: Path) -> Iterator[FieldError]:
    """The errors of one object's kind, apiVersion and metadata."""
    for name in ("apiVersion", "kind"):
        at = path.child(name)
        if name not in value:
            yield field.required(at)
        elif not isinstance(text := value[name], str):
            yield field.invalid(at, text, "must be a string")
        elif not text:
            yield field.invalid(at, text, "must not be empty")
        elif name == "apiVersion" and text.count("/") > 1:
            yield field.invalid(at, text, f"unexpected GroupVersion string: {text}")
        elif name == "kind" and (complaints := names.check_dns1035_label(text.lower())):
            detail = f"may have mixed case, but should otherwise match: {','.join(complaints)}"
            yield field.invalid(at, text, detail)
    if "metadata" in value:
        yield from _metadata_errors(value["metadata"], path)


def _metadata_errors(value: JsonTree, path: Path) -> Iterator[FieldError]:
    try:
        metadata = decode(ObjectMeta, encode(value))
    except DecodeError as error:
        yield field.invalid(path.child("metadata"), value, str(error))
        return
    found = Field(path.name, path.parent)
    metadata = replace(metadata, name=metadata.name or "any")
    validate_object_meta(
        metadata, bool(metadata.namespace), names.check_path_segment_name, found, any_finalizer=True
    )
    yield from found.errors
