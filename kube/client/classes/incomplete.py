"""Converts parts of objects.

To find the fields that a server-side apply removes, the API server sends the rest of the object to the conversion
webhook. It keeps each field that comes back, so the result must not have the class's defaults.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec import UNSET, inspect

from kube.client.classes import codec
from kube.client.classes.model import Model
from kube.client.classes.unchecked import SCALAR_EXAMPLES, build_collection, build_map


def has_all_defaults(obj: Any, tree: Mapping[str, Any]) -> bool:
    """Returns whether ``tree`` has the fields that the server fills in for a whole object."""
    defaults = _find_defaults(obj, {"status": None, **tree})  # a new object has no status
    return all(key in parent for parent, key in defaults)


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


def build_placeholder(info: inspect.Type, *, is_zero: bool = True) -> Any:
    """Returns the type's zero value, as in Go, or else a value that differs from it in every part."""
    if is_zero and codec.is_nullable(info):
        return None
    info = codec.unwrap(info)
    if isinstance(info, codec.RECORD_TYPES):
        fields = [each for each in info.fields if each.required or not is_zero]
        return info.cls(**{each.name: build_placeholder(each.type, is_zero=is_zero) for each in fields})
    if isinstance(info, inspect.CollectionType):
        return build_collection(info, [] if is_zero else [build_placeholder(info.item_type)])
    if isinstance(info, codec.MAP_TYPES):
        return build_map(info, {} if is_zero else {"1": build_placeholder(info.value_type)})
    examples: Any = SCALAR_EXAMPLES.get(type(info), (None, 1))
    if isinstance(info, inspect.LiteralType | inspect.EnumType):
        examples = info.values if isinstance(info, inspect.LiteralType) else list(info.cls)
    return examples[0 if is_zero else -1]


def intersect(first: dict[str, Any], second: dict[str, Any], source: Any = None) -> dict[str, Any]:
    """Returns what two objects have in common. An object that becomes empty stays only if ``source`` has it."""
    common = {}
    for key, value in first.items():
        other = second.get(key, UNSET)
        given = source.get(key) if isinstance(source, dict) else None
        if value == other:
            common[key] = value
        elif isinstance(value, dict) and isinstance(other, dict):
            if (inner := intersect(value, other, given)) or given is not None:
                common[key] = inner
        elif _is_list_of_objects(value) and _is_list_of_objects(other) and len(value) == len(other):
            common[key] = list(map(intersect, value, other))
    return common


def _is_list_of_objects(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(each, dict) for each in value)


def without_zero_values(tree: Any) -> Any:
    if isinstance(tree, dict):
        return {key: without_zero_values(value) for key, value in tree.items() if value}
    return list(map(without_zero_values, tree)) if isinstance(tree, list) else tree
