"""Converts OpenAPI v2 paths and definitions to v3, for extension servers that only serve v2.

Source of the semantics: kube-openapi's pkg/openapiconv.
"""

from collections.abc import Mapping
from typing import Any, Final

_DEFINITION: Final = "#/definitions/"
_PARAMETER_FIELDS: Final = ("name", "in", "description", "required")
"""The fields that stay on a parameter in v3. All other fields move into its schema."""
_V2_OPERATION_KEYS_TO_CONVERT: Final = ("consumes", "produces", "schemes", "parameters", "responses")


def convert_to_v3(part: Mapping[str, Any]) -> dict[str, Any]:
    """Converts the ``paths`` and ``definitions`` of a v2 document to v3."""
    paths = {path: _convert_path_item(item) for path, item in part["paths"].items()}
    return {"paths": paths, "components": {"schemas": _rewrite_refs(part["definitions"])}}


def _rewrite_refs(tree: Any) -> Any:
    """Rewrites every ``$ref`` in a tree to point to ``#/components/schemas/``."""
    if isinstance(tree, Mapping):
        return {
            key: f"#/components/schemas/{value.removeprefix(_DEFINITION)}"
            if key == "$ref" and isinstance(value, str)
            else _rewrite_refs(value)
            for key, value in tree.items()
        }
    return [_rewrite_refs(value) for value in tree] if isinstance(tree, list) else tree


def _convert_path_item(item: Mapping[str, Any]) -> dict[str, Any]:
    shared = [_convert_parameter(each) for each in item.get("parameters", ())]
    found = {
        key: _convert_operation(part) if isinstance(part, Mapping) else part
        for key, part in item.items()
        if key != "parameters"
    }
    return {**found, "parameters": shared} if shared else found


def _convert_parameter(parameter: Mapping[str, Any]) -> dict[str, Any]:
    own = {key: value for key, value in parameter.items() if key in _PARAMETER_FIELDS}
    schema = {key: value for key, value in parameter.items() if key not in _PARAMETER_FIELDS}
    return {**own, "schema": schema}


def _convert_operation(operation: Mapping[str, Any]) -> dict[str, Any]:
    """Converts a v2 operation to v3, where request and response bodies have one schema per media type."""

    def content_by_media_type(schema: Any, types: str) -> dict[str, Any]:
        return {kind: {"schema": _rewrite_refs(schema)} for kind in operation.get(types) or ("*/*",)}

    found = {key: value for key, value in operation.items() if key not in _V2_OPERATION_KEYS_TO_CONVERT}
    parameters = operation.get("parameters", ())
    if own := [_convert_parameter(each) for each in parameters if each["in"] != "body"]:
        found["parameters"] = own
    for each in parameters:
        if each["in"] == "body":
            found["requestBody"] = {"content": content_by_media_type(each["schema"], "consumes")}
    found["responses"] = {
        code: {"description": answer.get("description", "")}
        | ({"content": content_by_media_type(answer["schema"], "produces")} if "schema" in answer else {})
        for code, answer in operation.get("responses", {}).items()
    }
    return found
