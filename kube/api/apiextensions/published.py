"""The schemas of custom resources as OpenAPI shows them, for ``kubectl explain``, validation by clients, and Helm.

Source of the semantics: apiextensions-apiserver's pkg/controller/openapi (builder, v2).
"""

from typing import Any, Final

from kube.api.json_schema.builder import Schema, SchemaBuilder
from kube.api.types.apiextensions_v1 import CustomResourceDefinitionVersion
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.serializer import encode

_INT_OR_STRING: Final = [{"type": "integer"}, {"type": "string"}]
_PRESERVE_UNKNOWN_FIELDS: Final = "x-kubernetes-preserve-unknown-fields"
_EMBEDDED_RESOURCE: Final = "x-kubernetes-embedded-resource"
_KEYWORDS_OMITTED_FROM_V2: Final = ("allOf", "anyOf", "oneOf", "not", "default", "externalDocs", "$schema")


def build_crd_openapi_schema(version: CustomResourceDefinitionVersion, builder: SchemaBuilder) -> Schema:
    """Returns the OpenAPI schema of a CRD version. ``builder`` collects the OpenAPI definitions that it references."""
    source = None if version.schema is None else version.schema.open_api_v3_schema
    found: Schema = {"type": "object"}
    if source is not None and (builder.v3 or not source.x_kubernetes_preserve_unknown_fields):
        found = parse_json(encode(source))
        _rewrite_for_openapi(found, builder)
        _add_type_and_object_meta(found, builder)
    if version.selectable_fields:
        paths = [{"fieldPath": field.json_path.removeprefix(".")} for field in version.selectable_fields]
        found["x-kubernetes-selectable-fields"] = paths
    return found


def _rewrite_for_openapi(schema: Schema, builder: SchemaBuilder) -> None:
    """Rewrites a schema and its nested schemas in place for publication, top-down."""
    _unfold_int_or_string(schema)
    if not builder.v3:
        _strip_keywords_for_v2(schema)
    for part in schema.get("properties", {}).values():
        _rewrite_for_openapi(part, builder)
    for name in ("items", "additionalProperties"):
        if isinstance(part := schema.get(name), dict):
            _rewrite_for_openapi(part, builder)
    if schema.get(_EMBEDDED_RESOURCE) and (builder.v3 or not schema.get(_PRESERVE_UNKNOWN_FIELDS)):
        _add_type_and_object_meta(schema, builder)
        schema["required"] = list(dict.fromkeys((*schema.get("required", ()), "kind", "apiVersion")))


def _unfold_int_or_string(schema: Schema) -> None:
    """Adds an explicit integer-or-string ``anyOf`` for ``x-kubernetes-int-or-string``, because generic
    OpenAPI validators ignore that extension.
    """
    if not schema.get("x-kubernetes-int-or-string"):
        return
    every: list[Any] = schema.get("allOf", [])
    if schema.get("anyOf") == _INT_OR_STRING or (every and every[0].get("anyOf") == _INT_OR_STRING):
        return
    if "anyOf" in schema:
        schema["allOf"] = [{"anyOf": _INT_OR_STRING}, *every]
    else:
        schema["anyOf"] = _INT_OR_STRING


def _strip_keywords_for_v2(schema: Schema) -> None:
    """Removes the schema keywords that OpenAPI v2 clients would misinterpret."""
    gone: list[str] = [name for name in _KEYWORDS_OMITTED_FROM_V2 if name in schema]
    if schema.get("nullable"):
        gone += ("type", "nullable", "items", "properties")
    if schema.get(_PRESERVE_UNKNOWN_FIELDS):
        gone += ("items", "properties")
        if schema.get("type") == "object":
            gone.append("type")
    if schema.get("type") == "array" and ("items" in gone or "items" not in schema):
        gone.append("type")
    if "required" in schema:
        fields, entries = schema.get("properties", {}), schema.get("additionalProperties")
        if isinstance(entries, dict) and entries.get("nullable"):
            required = []
        else:
            required = [name for name in schema["required"] if not fields.get(name, {}).get("nullable")]
        if required:
            schema["required"] = required
        else:
            gone.append("required")
    for name in gone:
        schema.pop(name, None)


def _add_type_and_object_meta(schema: Schema, builder: SchemaBuilder) -> None:
    properties = {
        **schema.get("properties", {}),
        **builder.build_type_meta_properties(),
        "metadata": builder.object_meta_schema(),
    }
    schema["properties"] = properties
