"""Computes changes to a status, which is a JSON tree here. Does no I/O."""

import re
from collections.abc import Mapping
from typing import Any

from msgspec import UNSET, Struct, inspect

from kube.api.resources import Resource
from kube.apimachinery import serializer
from kube.apimachinery.patch.merge import apply_merge_patch, create_merge_patch
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.classes import codec
from kube.client.classes.merge import merge_value
from kube.client.classes.model import Model, get_omitted_fields

Tree = dict[str, Any]
Part = tuple[str, ...]
"""A part of a status that has one writer at a time: ``(FIELD,)`` or ``("conditions", TYPE)``."""
Fields = Mapping[str, Any] | Struct


def split_into_parts(status: Tree) -> dict[Part, Any]:
    parts: dict[Part, Any] = {(key,): value for key, value in status.items()}
    conditions = status.get("conditions") or []
    if isinstance(conditions, list) and all(isinstance(each, dict) and "type" in each for each in conditions):
        parts.pop(("conditions",), None)
        parts |= {("conditions", each["type"]): each for each in conditions}
    return parts


def find_changed_parts(old: Mapping[Part, Any], new: Mapping[Part, Any]) -> list[Part]:
    return [part for part in {**old, **new} if old.get(part) != new.get(part)]


def build_condition(name: str, status: object, reason: str, message: str) -> Tree:
    """Raises ValueError for an unknown status."""
    if status is None:
        status = "Unknown"
    elif not isinstance(status, str):
        status = str(bool(status))
    # A type may have a domain, dots and dashes, which a reason may not.
    word = re.sub(r"^[^A-Za-z]+|[^A-Za-z0-9_]", "", name.rpartition("/")[2]) or "Set"
    reasons = {"True": word, "False": f"Not{word}", "Unknown": "Unknown"}
    if status not in reasons:
        raise ValueError(f"the status of a condition is True, False or None, not {status!r}")
    return {"type": name, "status": status, "reason": reason or reasons[status], "message": message}


@codec.cache_by_class
def has_observed_generation(built_in: type) -> bool:
    """Returns whether the conditions of a built-in type have that field."""
    info: Any = inspect.type_info(serializer.ensure_decoder(built_in))
    for name in ("status", "conditions", "observed_generation"):
        fields = {each.name: each.type for each in getattr(info, "fields", ())}
        if name not in fields:
            return False
        info = codec.unwrap(fields[name])
        info = getattr(info, "item_type", info)
    return True


def with_condition(status: Tree, condition: Tree, now: float) -> Tree:
    """Sets a condition as apimachinery's ``SetStatusCondition`` does."""
    conditions = {each.get("type"): each for each in status.get("conditions") or ()}
    old = conditions.get(condition["type"], {})
    since = old.get("lastTransitionTime") if old.get("status") == condition["status"] else None
    new = {**condition, "lastTransitionTime": since or time_from_unix_seconds(now)}
    if all(old.get(key, "") == new[key] for key in new):
        return status
    return {**status, "conditions": list((conditions | {new["type"]: new}).values())}


def with_fields(status: Tree, fields: Fields) -> tuple[Tree, list[Part]]:
    """Returns the status with the ``fields`` of ``set_condition``, and the parts that they name."""
    values = codec.to_tree(fields)
    values.pop("conditions", None)
    if not isinstance(fields, Model):
        return apply_merge_patch(status, values), [(key,) for key in values]
    status = dict(status)
    named: list[Part] = []
    for field in codec.get_fields(type(fields)):
        key = field.encode_name
        value = getattr(fields, field.name)
        if key in values:
            status[key] = merge_value(status.get(key), values[key], field.type, f".status.{key}")
        elif key == "conditions" or value is UNSET or field.name in get_omitted_fields(fields):
            continue
        elif status.get(key) != codec.to_tree(value):  # an empty list may be the CRD's default
            status.pop(key, None)
        named.append((key,))
    return status, named


def is_status_ignored(patch: object, patched: Any) -> bool:
    """Returns whether a patch was meant to change the status, and its result does not show that."""
    if isinstance(patch, list):
        return any(
            each.get("op") != "test" and f"{each.get('path')}/".startswith("/status/") for each in patch
        )
    if not isinstance(patch, Mapping) or not patch.get("status"):
        return False
    status = codec.to_tree(getattr(patched, "status", None) or {})
    wanted = apply_merge_patch(status, codec.to_tree(patch["status"]))
    return bool(apply_merge_patch({}, wanted) != apply_merge_patch({}, status))  # nulls don't count


def build_status_patch(resource: Resource, version: str, old: Tree, new: Tree) -> Tree | list[Tree]:
    """Returns a merge patch or a JSON patch that fails unless the object has this resourceVersion."""
    patch = create_merge_patch(old, new)
    if not resource.is_custom or apply_merge_patch(old, patch) == new:
        return {"metadata": {"resourceVersion": version}, "status": patch}
    # A merge patch can't write null.
    return [
        {"op": "replace", "path": "/metadata/resourceVersion", "value": version},
        {"op": "add", "path": "/status", "value": new},
    ]
