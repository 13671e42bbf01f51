"""Keeps a class that declares only some fields of a kind from replacing the kind's CRD."""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from kube.apimachinery import serializer
from kube.apimachinery.errors import bad_request


def require_all_fields(crd: Mapping[str, Any], earlier: Any) -> None:
    """Raises ApiError (400) if the CRD of a class lacks a field of an earlier object with its name."""
    earlier = msgspec.json.decode(serializer.encode(earlier))
    if _get_name(earlier) != _get_name(crd):
        return
    schemas = _get_schemas(crd)
    for version, schema in _get_schemas(earlier).items():
        if version in schemas and (lost := list(_list_lost_fields(schema, schemas[version], ""))):
            raise bad_request(
                f"the class for {_get_name(crd)} lacks {', '.join(lost)}, which its CRD would hide and drop "
                "in all objects. Use the class without applying it. To remove the fields, apply it with force=True"
            )


def _get_name(crd: Mapping[str, Any]) -> object:
    return _get_map(crd, "metadata").get("name")


def _get_map(tree: object, key: str) -> Mapping[str, Any]:
    value = tree.get(key) if isinstance(tree, Mapping) else None
    return value if isinstance(value, Mapping) else {}


def _get_schemas(crd: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    versions = _get_map(crd, "spec").get("versions") or ()
    return {
        each.get("name", ""): _get_map(_get_map(each, "schema"), "openAPIV3Schema")
        for each in versions
        if isinstance(each, Mapping)
    }


def _list_lost_fields(old: Mapping[str, Any], new: Mapping[str, Any], path: str) -> Iterator[str]:
    keeps_others = new.get("x-kubernetes-preserve-unknown-fields") or new.get("additionalProperties")
    properties = _get_map(new, "properties")
    for name in _get_map(old, "properties"):
        field = f"{path}.{name}".removeprefix(".")
        if name in properties:
            yield from _list_lost_fields(_get_map(old["properties"], name), properties[name], field)
        elif not keeps_others and field not in ("apiVersion", "kind", "metadata"):
            yield field
    for key in ("items", "additionalProperties"):
        if _get_map(old, key) and _get_map(new, key):
            yield from _list_lost_fields(old[key], new[key], path)
