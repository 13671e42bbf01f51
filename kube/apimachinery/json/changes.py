"""Lists the fields in which two versions of an object differ."""

from collections.abc import Iterator
from typing import Any, Final

_SERVER_FIELDS: Final = ("metadata.resourceVersion", "metadata.generation", "metadata.managedFields")


def iter_changed_fields(old: Any, new: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Takes JSON trees, and yields each path with its new value. Omits the fields that the server maintains."""
    if old == new or path in _SERVER_FIELDS:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            yield from iter_changed_fields(old.get(key), new.get(key), f"{path}.{key}" if path else key)
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, item in enumerate(old):
            yield from iter_changed_fields(item, new[index], f"{path}[{index}]")
    else:
        yield path, new
