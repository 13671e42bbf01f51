"""Converts the models of the official ``kubernetes`` and ``kubernetes_asyncio`` clients, without importing
those packages.
"""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from kube.api.resources import build_builtin_resource_table
from kube.client.kinds import is_user_class

_CLASS_NAME: Final = re.compile(r"([A-Z][a-z]+)?(V\d+(?:(?:alpha|beta)\d+)?)(\w+)")
"""Matches model class names such as ``V1Pod``, or ``CoreV1Event`` for a kind that exists in several groups."""


def is_kubernetes_client_model(value: object) -> bool:
    return hasattr(type(value), "attribute_map")


def reject_foreign_object(value: object) -> None:
    """Raises TypeError for a pydantic model, a dataclass or the like. Their conventions for field names and
    absent fields differ too much for a safe conversion.
    """
    cls = type(value)
    if hasattr(cls, "model_dump"):
        how = 'obj.model_dump(mode="json", by_alias=True, exclude_none=True)'
    elif hasattr(cls, "to_dict") and not is_user_class(cls):
        how = "obj.to_dict()"
    elif any(hasattr(cls, each) for each in ("__dataclass_fields__", "__attrs_attrs__", "__fields__")):
        how = "a dict with Kubernetes' field names"
    else:
        return
    raise TypeError(
        f"{cls.__name__} is an object of another library: pass {how}, or describe the kind with kube.CustomResource"
    )


def to_builtins(value: Any) -> Any:
    """Recursively replaces each model in the value with a dict."""
    if is_kubernetes_client_model(value):
        fields = ((name, getattr(value, attribute)) for attribute, name in value.attribute_map.items())
        return {name: to_builtins(each) for name, each in fields if each is not None}
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, Mapping):
        return {name: to_builtins(each) for name, each in value.items()}
    return [to_builtins(each) for each in value] if isinstance(value, list | tuple) else value


def to_manifest(model: Any) -> dict[str, Any]:
    """Converts a top-level model to a dict. Models usually lack ``apiVersion`` and ``kind``, so these are
    derived from the class name.
    """
    if not is_kubernetes_client_model(model):
        raise TypeError(f"{type(model).__name__} is not a model of the official client")
    tree: dict[str, Any] = to_builtins(model)
    if parts := _CLASS_NAME.fullmatch(type(model).__name__):
        prefix, version, kind = parts.groups("")
        for resource in build_builtin_resource_table():
            is_group = (resource.group or "core").startswith(prefix.lower())
            if is_group and (resource.version, resource.kind) == (version.lower(), kind):
                return {"apiVersion": resource.api_version, "kind": kind, **tree}
    return tree
