"""Sets a status condition on an object of any kind, like apimachinery's ``SetStatusCondition``. Does no I/O."""

from collections.abc import Mapping
from typing import Any

from kube.apimachinery.time import time_from_unix_seconds


def build_status_patch(
    tree: Mapping[str, Any], condition: Mapping[str, Any], fields: Mapping[str, Any], now: float
) -> dict[str, Any] | None:
    """Returns a merge patch that sets the condition and the status fields, or None if they are already set."""
    status = tree.get("status") or {}
    conditions = {each.get("type"): each for each in status.get("conditions") or ()}
    old = conditions.get(condition["type"], {})
    since = old.get("lastTransitionTime") if old.get("status") == condition["status"] else None
    new = {**condition, "lastTransitionTime": since or time_from_unix_seconds(now)}
    if all(old.get(key, "") == new[key] for key in new) and all(
        status.get(key) == fields[key] for key in fields
    ):
        return None
    # Include resourceVersion, because the patch replaces the whole list of conditions. If another client has
    # just added a condition, the patch then fails instead of dropping it.
    return {
        "metadata": {"resourceVersion": tree["metadata"]["resourceVersion"]},
        "status": {**fields, "conditions": list((conditions | {new["type"]: new}).values())},
    }
