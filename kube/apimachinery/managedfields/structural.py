"""Builds the merge schema of a custom resource from the OpenAPI schema in its CRD.

Source of the semantics: k8s.io/kube-openapi/pkg/schemaconv (ToSchemaFromOpenAPI).
"""

from __future__ import annotations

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
    List,
    Map,
    Node,
)

_SCALARS: Final[Mapping[str, Node]] = {"integer": NUMERIC, "number": NUMERIC, "boolean": BOOLEAN}
_EMBEDDED: Final = "x-kubernetes-embedded-resource"
_PLAIN_STRINGS: Final = ("", "byte")
"""The string formats that only accept strings. Other formats also accept numbers."""


def build_merge_schema(schema: JsonTree, metadata: Node, *, preserve_unknown_fields: bool = False) -> Node:
    """``schema`` is a structural ``openAPIV3Schema``, and ``metadata`` the schema of ObjectMeta."""
    root = _build_node({**schema, _EMBEDDED: True}, preserve_unknown_fields, metadata)
    return DEDUCED if root.map is None else Node(root.scalar, root.map)


def _build_node(schema: JsonTree, preserve: bool, metadata: Node) -> Node:
    preserve = preserve or schema.get("x-kubernetes-preserve-unknown-fields") is True
    kind = schema.get("type", "")
    if kind == "object":
        return Node(map=_build_map_schema(schema, preserve, metadata))
    if kind == "array":
        return Node(list=_build_list_schema(schema, preserve, metadata))
    if kind == "string":
        return STRING if schema.get("format", "") in _PLAIN_STRINGS else SCALAR
    if kind in _SCALARS:
        return _SCALARS[kind]
    return Node(
        "untyped",
        _build_map_schema(schema, preserve, metadata),
        _build_list_schema(schema, preserve, metadata),
    )


def _build_map_schema(schema: JsonTree, preserve: bool, metadata: Node) -> Map:
    properties: dict[str, Any] = schema.get("properties") or {}
    other = schema.get("additionalProperties")
    element: Node | None = None
    if isinstance(other, dict):
        element = _build_node(other, preserve, metadata)
    elif other is True or (other is None and (preserve or not properties)):
        element = DEDUCED
    typed = {"apiVersion": STRING, "kind": STRING, "metadata": metadata} if schema.get(_EMBEDDED) else {}
    return Map(
        lambda: {name: _build_node(below, preserve, metadata) for name, below in properties.items()} | typed,
        element,
        atomic=schema.get("x-kubernetes-map-type") == "atomic",
    )


def _build_list_schema(schema: JsonTree, preserve: bool, metadata: Node) -> List:
    items = schema.get("items")
    if items is None:
        return List(UNTYPED)
    element = _build_node(items, preserve, metadata)
    relation = schema.get("x-kubernetes-list-type", "atomic")
    if relation != "map":
        return List(element, relation)
    properties = items.get("properties") or {}
    names = schema.get("x-kubernetes-list-map-keys") or ()
    return List(element, "map", tuple((name, properties.get(name, {}).get("default")) for name in names))
