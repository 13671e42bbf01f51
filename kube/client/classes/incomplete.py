"""Converts parts of objects.

To find the fields that a server-side apply removes, the API server sends the rest of the object to the conversion
webhook. It keeps each field that comes back, so the result must not have the class's defaults.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec
from msgspec import inspect

from kube.apimachinery.errors import InvalidError
from kube.client.classes import codec
from kube.client.classes.model import Model

_ZERO_VALUES: Final[Mapping[type, type]] = {
    inspect.BoolType: bool,
    inspect.BytesType: bytes,
    inspect.CustomType: str,
    inspect.DictType: dict,
    inspect.FloatType: float,
    inspect.FrozenSetType: frozenset,
    inspect.IntType: int,
    inspect.ListType: list,
    inspect.SetType: set,
    inspect.StrType: str,
    inspect.VarTupleType: tuple,
}


def decode_incomplete(cls: type, tree: Mapping[str, Any]) -> tuple[Any, bool]:
    """Returns the instance, and whether the object was complete. As in Go, a missing required field gets its
    type's zero value. Raises InvalidError if a field that is present does not fit.
    """
    try:
        obj: Any = codec.decode_tree(cls, tree)
    except InvalidError as error:
        try:
            return _build_value(codec.inspect_class(cls), tree), False
        except msgspec.ValidationError:
            raise error from None
    defaults = _find_defaults(obj, {"status": None, **tree})  # a new object has no status
    return obj, all(key in parent for parent, key in defaults)


def to_tree_without_defaults(obj: Any) -> dict[str, Any]:
    tree: dict[str, Any] = codec.to_tree(obj)
    for parent, key in _find_defaults(obj, tree):
        parent.pop(key, None)
    return {**tree, "apiVersion": obj.api_version, "kind": obj.kind, "metadata": codec.to_tree(obj.metadata)}


def _find_defaults(value: Any, tree: Any) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields the place in ``tree`` of each field whose value is a default that the CRD has too."""
    if isinstance(value, list | tuple) and isinstance(tree, list):
        for pair in zip(value, tree, strict=True):
            yield from _find_defaults(*pair)
    elif isinstance(value, Mapping) and isinstance(tree, dict):
        for key, item in value.items():
            yield from _find_defaults(item, tree.get(key))
    elif isinstance(value, Model) and isinstance(tree, dict):
        for field in codec.get_fields(type(value)):
            item = getattr(value, field.name)
            yield from _find_defaults(item, tree.get(field.encode_name))
            if not codec.is_empty(item) and item == codec.get_default(field):
                yield tree, field.encode_name


def _build_value(info: inspect.Type, tree: Any) -> Any:
    """Builds a value that is missing, or that the decoder has rejected."""
    if tree is None and codec.is_nullable(info):
        return None
    info = codec.unwrap(info)
    if isinstance(info, inspect.StructType) and isinstance(tree, dict | None):
        return _build_struct(info, tree or {})
    if tree is None:
        return _ZERO_VALUES.get(type(info), type(None))()
    if isinstance(info, inspect.CollectionType) and isinstance(tree, list):
        return _ZERO_VALUES[type(info)](_build_value(info.item_type, item) for item in tree)
    if isinstance(info, inspect.DictType) and isinstance(tree, dict):
        return {key: _build_value(info.value_type, item) for key, item in tree.items()}
    raise msgspec.ValidationError


def _build_struct(info: inspect.StructType, tree: Mapping[str, Any]) -> Any:
    values = {}
    for field, declared in zip(info.fields, codec.get_fields(info.cls), strict=True):
        value = tree.get(field.encode_name)
        if field.required or field.encode_name in tree:
            try:
                values[field.name] = codec.decode_value(declared.type, value)
            except msgspec.ValidationError:
                values[field.name] = _build_value(field.type, value)
    return info.cls(**values)
