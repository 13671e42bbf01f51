"""Carries the changes to an instance over to the stored object, so that an update keeps the fields that the
class lacks.

This is a three-way merge of JSON trees: ``stored`` is the object on the server, ``seen`` is the part of it
that the class shows, and ``new`` is the instance to write.
"""

from collections.abc import Sequence
from typing import Any, NoReturn

import msgspec
from msgspec import inspect

from kube.apimachinery.errors import bad_request
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.serializer import encode, is_json_equal
from kube.client.classes.codec import MAP_TYPES, RECORD_TYPES, decode_value, is_empty, to_tree, unwrap

_ANY = inspect.AnyType()


def merge_changes(stored: Any, seen: Any, new: Any, info: inspect.Type, path: str = "") -> Any:
    """Returns ``stored`` with the changes from ``seen`` to ``new``. Raises ApiError (400) if it is unclear to
    which item of a list an unknown field belongs.
    """
    if is_json_equal(new, seen):
        return stored
    if all(isinstance(each, dict) for each in (stored, seen, new)):
        return _merge_objects(stored, seen, new, unwrap(info), path)
    if all(isinstance(each, list) for each in (stored, seen, new)) and _has_unknown_fields(stored, seen):
        return _merge_lists(stored, seen, new, info, path)
    return new


def merge_value(stored: Any, new: Any, annotation: Any, path: str) -> Any:
    """Like ``merge_changes``, for one field with this annotation."""
    if stored == new or not _may_hide_fields(stored):
        return new
    try:
        seen = to_tree(decode_value(annotation, stored))
    except msgspec.ValidationError:
        return new
    return merge_changes(stored, seen, new, inspect.type_info(annotation), path)


def _may_hide_fields(stored: Any) -> bool:
    return isinstance(stored, dict) or (isinstance(stored, list) and any(map(_may_hide_fields, stored)))


def _merge_objects(stored: Any, seen: Any, new: Any, info: inspect.Type, path: str) -> dict[str, Any]:
    types = {each.encode_name: each.type for each in info.fields} if isinstance(info, RECORD_TYPES) else {}
    other = info.value_type if isinstance(info, MAP_TYPES) else _ANY
    merged = {key: value for key, value in stored.items() if key not in seen}
    for key, value in new.items():
        if key in stored and key in seen:
            merged[key] = merge_changes(stored[key], seen[key], value, types.get(key, other), f"{path}.{key}")
        elif key not in seen or not is_json_equal(value, seen[key]):
            merged[key] = value
    return merged


def _merge_lists(stored: Any, seen: Any, new: Any, info: inspect.Type, path: str) -> list[Any]:
    item_type = getattr(unwrap(info), "item_type", _ANY)
    declared = _find_declared_keys(info)
    keys = declared or _guess_keys(item_type, seen, new)

    def identify(item: Any) -> bytes:
        identity = [item.get(key) for key in keys] if keys and isinstance(item, dict) else item
        return msgspec.json.encode(identity, order="sorted")

    unclaimed: dict[bytes, list[int]] = {}
    for index, item in enumerate(seen):
        unclaimed.setdefault(identify(item), []).append(index)
    origins = [same.pop(0) if (same := unclaimed.get(identify(item))) else None for item in new]
    gone = sorted(index for same in unclaimed.values() for index in same)
    come = [index for index, origin in enumerate(origins) if origin is None]
    # Of several items that look the same, it is unclear which one was removed.
    for at in origins:
        if at is not None and any(stored[twin] != stored[at] for twin in unclaimed[identify(seen[at])]):
            _refuse_ambiguous_list(path)
    has_certain_keys = bool(declared) or keys == ("type",)
    if come and not has_certain_keys and any(_has_unknown_fields(stored[at], seen[at]) for at in gone):
        # A single item that differs was edited if it is still in its place. A new name may be a new item.
        if keys or gone != come or len(come) > 1:
            _refuse_ambiguous_list(path)
        origins[come[0]] = come[0]
    return [
        item if at is None else merge_changes(stored[at], seen[at], item, item_type, f"{path}[{at}]")
        for item, at in zip(new, origins, strict=True)
    ]


def _refuse_ambiguous_list(path: str) -> NoReturn:
    raise bad_request(
        f"{path[1:]}: the stored items have fields that the class lacks, and it is unclear which new "
        'item replaces which: annotate the list with list_type("map", KEY), or use patch'
    )


def _find_declared_keys(info: inspect.Type) -> Sequence[str]:
    if isinstance(info, inspect.Metadata):
        keys: Sequence[str] = (info.extra_json_schema or {}).get("x-kubernetes-list-map-keys", ())
        return keys or _find_declared_keys(info.type)
    members = info.types if isinstance(info, inspect.UnionType) else ()
    return next(filter(None, map(_find_declared_keys, members)), ())


def _guess_keys(item_type: inspect.Type, *lists: list[Any]) -> Sequence[str]:
    """Returns the key that Kubernetes' conventions give the items, if it is unique in each list."""
    key = "type" if getattr(unwrap(item_type), "cls", None) is Condition else "name"
    values = (
        [encode(item[key]) for item in each if isinstance(item, dict) and key in item] for each in lists
    )
    return (
        (key,) if all(len(set(found)) == len(each) for found, each in zip(values, lists, strict=True)) else ()
    )


def _has_unknown_fields(stored: Any, seen: Any) -> bool:
    if isinstance(stored, dict) and isinstance(seen, dict):
        return any(
            _has_unknown_fields(value, seen[key]) if key in seen else not is_empty(value)
            for key, value in stored.items()
        )
    return isinstance(stored, list) and isinstance(seen, list) and any(map(_has_unknown_fields, stored, seen))
