"""Converts the models of the official clients, ``kubernetes`` and ``kubernetes_asyncio``, without importing them. Pure."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from kube.api.resources import builtin_table

_CLASS_NAME: Final = re.compile(r"([A-Z][a-z]+)?(V\d+(?:(?:alpha|beta)\d+)?)(\w+)")
"""``V1Pod``, or with the group if two have the kind: ``CoreV1Event``."""


def is_model(value: object) -> bool:
    return hasattr(type(value), "attribute_map")


def plain(value: Any) -> Any:
    """The value with a dict in place of each model in it."""
    if is_model(value):
        fields = ((name, getattr(value, attribute)) for attribute, name in value.attribute_map.items())
        return {name: plain(each) for name, each in fields if each is not None}
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, Mapping):
        return {name: plain(each) for name, each in value.items()}
    return [plain(each) for each in value] if isinstance(value, list | tuple) else value


def manifest(model: Any) -> dict[str, Any]:
    """A whole object. Its class stands in for ``apiVersion`` and ``kind``, which models usually lack."""
    if not is_model(model):
        raise TypeError(f"{type(model).__name__} is not a model of the official client")
    tree: dict[str, Any] = plain(model)
    if parts := _CLASS_NAME.fullmatch(type(model).__name__):
        prefix, version, kind = parts.groups("")
        for row in builtin_table():
            is_group = (row.group or "core").startswith(prefix.lower())
            if is_group and (row.version, row.kind) == (version.lower(), kind):
                return {"apiVersion": row.api_version, "kind": kind, **tree}
    return tree
