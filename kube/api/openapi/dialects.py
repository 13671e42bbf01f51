"""Renders OpenAPI documents as v3 or as v2 (Swagger), which older kubectl uses for validation, explain and dry run."""

from collections.abc import Iterable
from typing import Any, Final

from kube.api.json_schema.builder import Schema, SchemaBuilder
from kube.api.openapi.operations import PLAIN_TEXT_SCHEMA_KEY, Operation, Parameter, PathItem

_BEARER_TOKEN_SCHEME: Final = {
    "BearerToken": {
        "type": "apiKey",
        "name": "authorization",
        "in": "header",
        "description": "Bearer token, ``Bearer <token>``.",
    }
}
_HTTP_REASON_PHRASES: Final = frozendict({200: "OK", 201: "Created", 202: "Accepted"})


def build_document(version: str, items: Iterable[PathItem], builder: SchemaBuilder) -> dict[str, Any]:
    """Builds the OpenAPI document for the given paths, including the definitions that they reference."""
    paths = {
        item.path: _render_path_item(item, builder) for item in sorted(items, key=lambda item: item.path)
    }
    common = {
        "info": {"title": "Kubernetes", "version": version},
        "paths": paths,
        "security": [{"BearerToken": []}],
    }
    if builder.v3:
        components = {"schemas": builder.definitions(), "securitySchemes": _BEARER_TOKEN_SCHEME}
        return {"openapi": "3.0.0", **common, "components": components}
    return {
        "swagger": "2.0",
        **common,
        "definitions": builder.definitions(),
        "securityDefinitions": _BEARER_TOKEN_SCHEME,
    }


def _render_path_item(item: PathItem, builder: SchemaBuilder) -> dict[str, Any]:
    found: dict[str, Any] = {
        operation.method: _render_operation(operation, builder) for operation in item.operations
    }
    if item.parameters:
        found["parameters"] = [_render_parameter(parameter, builder.v3) for parameter in item.parameters]
    return found


def _render_operation(operation: Operation, builder: SchemaBuilder) -> dict[str, Any]:
    responses: dict[str, Any] = {}
    for code, key in operation.responses:
        schema: Schema = (
            {"type": "string"} if key == PLAIN_TEXT_SCHEMA_KEY else builder.build_ref_and_register(key)
        )
        content = {"content": {kind: {"schema": schema} for kind in operation.produces}}
        responses[str(code)] = {
            "description": _HTTP_REASON_PHRASES[code],
            **(content if builder.v3 else {"schema": schema}),
        }
    found: dict[str, Any] = {
        "tags": [operation.tag],
        "description": operation.description,
        "operationId": operation.id,
        "responses": {**responses, "401": {"description": "Unauthorized"}},
    }
    parameters = [_render_parameter(parameter, builder.v3) for parameter in operation.parameters]
    if operation.body is not None:
        schema = builder.build_ref_and_register(operation.body)
        required = {"required": True} if operation.body_required else {}
        if builder.v3:
            found["requestBody"] = {
                "content": {kind: {"schema": schema} for kind in operation.consumes},
                **required,
            }
        else:
            parameters.insert(0, {"name": "body", "in": "body", "schema": schema, **required})
    if not builder.v3:
        types = {"consumes": list(operation.consumes), "produces": list(operation.produces)}
        found.update(types, schemes=["https"])
    if parameters:
        found["parameters"] = parameters
    if operation.action:
        found["x-kubernetes-action"] = operation.action
    if operation.kind is not None:
        group, api_version, kind = operation.kind
        found["x-kubernetes-group-version-kind"] = {"group": group, "kind": kind, "version": api_version}
    return found


def _render_parameter(parameter: Parameter, v3: bool) -> dict[str, Any]:
    found: dict[str, Any] = {"name": parameter.name, "in": parameter.location}
    if parameter.description:
        found["description"] = parameter.description
    if parameter.location == "path":
        found["required"] = True
    schema = {"type": parameter.type, "uniqueItems": True}
    return {**found, "schema": schema} if v3 else {**found, **schema}
