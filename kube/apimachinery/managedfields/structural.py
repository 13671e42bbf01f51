"""Builds the merge schema of a custom resource from the OpenAPI schema in its CRD.

Source of the semantics: k8s.io/kube-openapi/pkg/schemaconv (ToSchemaFromOpenAPI).
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.schema import (
    BOOLEAN,
    DEDUCED,
    NUMERIC,
    SCALAR,
    STRING,
    UNTYPED,
    ListSchema,
    MapSchema,
    SchemaNode,
)

_SCALARS: Final[Mapping[str, SchemaNode]] = frozendict(
    {"integer": NUMERIC, "number": NUMERIC, "boolean": BOOLEAN}
)
_EMBEDDED: Final = "x-kubernetes-embedded-resource"
_PLAIN_STRINGS: Final = ("", "byte")
"""The OpenAPI string formats that accept only strings. Other formats, such as int-or-string, also accept
numbers.
"""


def build_merge_schema(
    schema: JsonTree, metadata: SchemaNode, *, preserve_unknown_fields: bool = False
) -> SchemaNode:
    """Builds a custom resource's server-side apply schema from its ``openAPIV3Schema``. ``metadata`` is the
    merge schema of ObjectMeta.
    """
    root = _build_merge_schema_node({**schema, _EMBEDDED: True}, preserve_unknown_fields, metadata)
    return DEDUCED if root.map is None else SchemaNode(root.scalar, root.map)


def _build_merge_schema_node(schema: JsonTree, preserve: bool, metadata: SchemaNode) -> SchemaNode:
    preserve = preserve or schema.get("x-kubernetes-preserve-unknown-fields") is True
    kind = schema.get("type", "")
    if kind == "object":
        return SchemaNode(map=_build_map_schema(schema, preserve, metadata))
    if kind == "array":
        return SchemaNode(list=_build_list_schema(schema, preserve, metadata))
    if kind == "string":
        return STRING if schema.get("format", "") in _PLAIN_STRINGS else SCALAR
    if kind in _SCALARS:
        return _SCALARS[kind]
    return SchemaNode(
        "untyped",
        _build_map_schema(schema, preserve, metadata),
        _build_list_schema(schema, preserve, metadata),
    )


def _build_map_schema(schema: JsonTree, preserve: bool, metadata: SchemaNode) -> MapSchema:
    properties: dict[str, Any] = schema.get("properties") or {}
    other = schema.get("additionalProperties")
    element: SchemaNode | None = None
    if isinstance(other, dict):
        element = _build_merge_schema_node(other, preserve, metadata)
    elif other is True or (other is None and (preserve or not properties)):
        element = DEDUCED
    typed = {"apiVersion": STRING, "kind": STRING, "metadata": metadata} if schema.get(_EMBEDDED) else {}
    return MapSchema(
        lambda: (
            {name: _build_merge_schema_node(below, preserve, metadata) for name, below in properties.items()}
            | typed
        ),
        element,
        atomic=schema.get("x-kubernetes-map-type") == "atomic",
    )


def _build_list_schema(schema: JsonTree, preserve: bool, metadata: SchemaNode) -> ListSchema:
    items = schema.get("items")
    if items is None:
        return ListSchema(UNTYPED)
    element = _build_merge_schema_node(items, preserve, metadata)
    relation = schema.get("x-kubernetes-list-type", "atomic")
    if relation != "map":
        return ListSchema(element, relation)
    properties = items.get("properties") or {}
    names = schema.get("x-kubernetes-list-map-keys") or ()
    return ListSchema(
        element, "map", tuple((name, properties.get(name, {}).get("default")) for name in names)
    )
