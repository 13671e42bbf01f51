"""Reads the values that field selectors compare, from both Structs and untyped objects."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from msgspec import Struct

from kube.base.cache import memoize


class SelectableField(Struct, frozen=True):
    """A field selector label and the JSON paths of its value. The first non-empty value is used."""

    label: str
    paths: tuple[str, ...] = ()

    @property
    def source_field_paths(self) -> tuple[str, ...]:
        return self.paths or (self.label,)


@memoize(4096)
def _attributes_by_json_name(cls: type[Struct]) -> Mapping[str, str]:
    return dict(zip(cls.__struct_encode_fields__, cls.__struct_fields__, strict=True))


@cache
def _split_path(path: str) -> tuple[str, ...]:
    return tuple(path.split("."))


def value_at(obj: Any, path: str) -> Any:
    """Returns the value at a dotted path of JSON names, or None if any segment is missing or null."""
    for step in _split_path(path):
        if isinstance(obj, Mapping):
            obj = obj.get(step)
        elif isinstance(obj, Struct):
            attribute = _attributes_by_json_name(type(obj)).get(step)
            obj = getattr(obj, attribute) if attribute else None
        else:
            return None
    return obj


def format_field_value(value: Any) -> str:
    """Formats a value for field selectors, such as ``true`` or ``3``. None becomes an empty string."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


def get_selectable_field_value(field: SelectableField, obj: Any) -> str:
    text = ""
    for path in field.source_field_paths:
        text = format_field_value(value_at(obj, path))
        if text:
            break
    return text
