"""Converts OpenAPI v2 paths and definitions to v3, for extension servers that only serve v2.

Source of the semantics: kube-openapi's pkg/openapiconv.
"""

from collections.abc import Mapping
from typing import Any, Final

_DEFINITION: Final = "#/definitions/"
_OF_PARAMETERS: Final = ("name", "in", "description", "required")
"""The fields that stay on a parameter in v3. All other fields move into its schema."""
_CHANGED: Final = ("consumes", "produces", "schemes", "parameters", "responses")


def in_v3(part: Mapping[str, Any]) -> dict[str, Any]:
    """Converts the ``paths`` and ``definitions`` of a v2 document to v3."""
    paths = {path: _path(item) for path, item in part["paths"].items()}
    return {"paths": paths, "components": {"schemas": _schema(part["definitions"])}}


def _schema(tree: Any) -> Any:
    """Rewrites every ``$ref`` in a tree to point to ``#/components/schemas/``."""
    if isinstance(tree, Mapping):
        return {
            key: f"#/components/schemas/{value.removeprefix(_DEFINITION)}"
            if key == "$ref" and isinstance(value, str)
            else _schema(value)
            for key, value in tree.items()
        }
    return [_schema(value) for value in tree] if isinstance(tree, list) else tree


def _path(item: Mapping[str, Any]) -> dict[str, Any]:
    shared = [_parameter(each) for each in item.get("parameters", ())]
    found = {
        key: _operation(part) if isinstance(part, Mapping) else part
        for key, part in item.items()
        if key != "parameters"
    }
    return {**found, "parameters": shared} if shared else found


def _parameter(parameter: Mapping[str, Any]) -> dict[str, Any]:
    own = {key: value for key, value in parameter.items() if key in _OF_PARAMETERS}
    schema = {key: value for key, value in parameter.items() if key not in _OF_PARAMETERS}
    return {**own, "schema": schema}


def _operation(operation: Mapping[str, Any]) -> dict[str, Any]:
    """Converts a v2 operation to v3, where request and response bodies have one schema per media type."""

    def content(schema: Any, types: str) -> dict[str, Any]:
        return {kind: {"schema": _schema(schema)} for kind in operation.get(types) or ("*/*",)}

    found = {key: value for key, value in operation.items() if key not in _CHANGED}
    parameters = operation.get("parameters", ())
    if own := [_parameter(each) for each in parameters if each["in"] != "body"]:
        found["parameters"] = own
    for each in parameters:
        if each["in"] == "body":
            found["requestBody"] = {"content": content(each["schema"], "consumes")}
    found["responses"] = {
        code: {"description": answer.get("description", "")}
        | ({"content": content(answer["schema"], "produces")} if "schema" in answer else {})
        for code, answer in operation.get("responses", {}).items()
    }
    return found
