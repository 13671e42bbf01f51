"""Variants of frozen objects, for the rows of tables."""

from msgspec import Struct
from msgspec.structs import replace


def vary(obj, **changes):
    """Like ``replace``, but a dict changes some fields of a nested object: ``vary(pod, spec={"node_name": ""})``."""
    for name, change in changes.items():
        if isinstance(change, dict) and isinstance(getattr(obj, name), Struct):
            changes[name] = vary(getattr(obj, name), **change)
    return replace(obj, **changes)
