"""Checks that lists of type set have unique elements, and that lists of type map have unique keys.

Source of the semantics: apiextensions-apiserver's pkg/apiserver/schema/listtype.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from kube.api.apiextensions.schema import StructuralSchema, walk_objects_and_lists
from kube.apimachinery import field
from kube.apimachinery.field import FieldError, Path
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.serializer import encode


def validate_list_uniqueness(value: JsonTree, schema: StructuralSchema | None) -> Iterator[FieldError]:
    """Yields an error for each repeated element in a whole object."""
    for part, part_schema, at in walk_objects_and_lists(value, schema):
        if at is None or not isinstance(part, list):
            continue
        kind = part_schema.source.x_kubernetes_list_type
        if kind == "set":
            yield from _find_duplicate_item_errors(part, part, at)
        elif kind == "map":
            yield from _find_duplicate_key_errors(part, part_schema.source.x_kubernetes_list_map_keys, at)


def _find_duplicate_key_errors(value: list[Any], keys: tuple[str, ...], path: Path) -> Iterator[FieldError]:
    for index, item in enumerate(value):
        if item is not None and not isinstance(item, dict):
            yield field.invalid(path.index(index), item, "must be an object for an array of list-type map")
            return
    found = [{key: item[key] for key in keys if key in item} if item else {} for item in value]
    yield from _find_duplicate_item_errors(found, found, path)


def _find_duplicate_item_errors(
    values: Iterable[JsonTree], shown: list[Any], path: Path
) -> Iterator[FieldError]:
    """Yields one error per duplicated value, at the index of its second occurrence."""
    times: dict[bytes, int] = {}
    for index, value in enumerate(values):
        key = encode(value)
        times[key] = times.get(key, 0) + 1
        if times[key] == 2:
            yield field.duplicate(path.index(index), shown[index])
