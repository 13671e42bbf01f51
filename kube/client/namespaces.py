"""The rule for a call that gets a namespace as an argument, and an object that names one too."""

from collections.abc import Mapping
from typing import Any

from kube.apimachinery.errors import bad_request


def get_own_namespace(obj: Any) -> str:
    """Returns the namespace that a typed object or a dict names, or an empty string."""
    for key in ("metadata", "namespace"):
        obj = obj.get(key) if isinstance(obj, Mapping) else getattr(obj, key, None)
    return obj if isinstance(obj, str) else ""


def require_same_namespace(kind: str, argument: str, own: str | None) -> None:
    """Raises ApiError (400) if the two differ, as kubectl does. Either choice could change the wrong object."""
    if own and own != argument:
        raise bad_request(
            f'the namespace "{own}" of the {kind} does not match the namespace "{argument}" of the call: '
            "leave out one of them"
        )
