"""Reads and builds the bodies of the clients' writes, and of the responses to them."""

from contextlib import suppress
from typing import Any

import msgspec

from kube.api import protobuf
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.text import JsonLimitError, require_limited_depth
from kube.apimachinery.yaml import YamlError, yaml_to_json
from kube.apiserver.http.messages import HttpResponse
from kube.existing.objects import Tree


def decode_body(data: bytes, content_type: str) -> Any:
    """Returns JSON, YAML or protobuf as a JSON tree, and None for anything else, which the server may reject."""
    with suppress(
        msgspec.DecodeError, serializer.DecodeError, ApiError, JsonLimitError, YamlError, UnicodeError
    ):
        if "protobuf" in content_type:
            data = protobuf.protobuf_to_json(data)
        elif "yaml" in content_type:
            data = _convert_yaml(data)
        return msgspec.json.decode(require_limited_depth(data))
    return None


def _convert_yaml(data: bytes) -> bytes:
    """Most clients send an apply as JSON, which is much quicker to read."""
    with suppress(msgspec.DecodeError):
        msgspec.json.decode(require_limited_depth(data), type=msgspec.Raw)
        return data
    return yaml_to_json(data, [])


def decode_object(data: bytes) -> Tree:
    """Returns an empty dict for anything but a JSON object."""
    try:
        return msgspec.json.decode(data, type=dict[str, Any])
    except msgspec.DecodeError, UnicodeError:
        return {}


def build_error_response(error: ApiError) -> HttpResponse:
    status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": error.code}
    return HttpResponse(
        error.code, msgspec.json.encode(status | {"reason": error.reason, "message": error.message})
    )


def pin_version(body: Any, version: str) -> Any:
    """Returns a body that conflicts unless the object has this resourceVersion.

    Returns None if the body has a version of its own, or is malformed.
    """
    if isinstance(body, list):  # a JSON patch, in which a version of its own comes later and wins
        return [{"op": "replace", "path": "/metadata/resourceVersion", "value": version}, *body]
    if not isinstance(body, dict):
        return None
    metadata = body.get("metadata", {})
    if not isinstance(metadata, dict) or metadata.get("resourceVersion"):
        return None
    return body | {"metadata": metadata | {"resourceVersion": version}}
