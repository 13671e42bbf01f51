"""Strategic merge patch: a merge patch that uses the schema to merge lists by their keys.

Semantics: k8s.io/apimachinery/pkg/util/strategicpatch, and the design proposals on retained keys and on the
order of merged lists (sig-api-machinery, preserve-order-in-strategic-merge-patch).
"""

from collections.abc import Iterable
from typing import Any, Final, Protocol

from kube.apimachinery.gofmt import format_value
from kube.apimachinery.json.text import MAX_DEPTH_EXCEEDED, JsonTree
from kube.apimachinery.patch.errors import PatchConflictError, PatchError, PatchFormatError

DIRECTIVE: Final = "$patch"
RETAIN_KEYS: Final = "$retainKeys"
DELETE_FROM_LIST: Final = "$deleteFromPrimitiveList"
SET_ORDER: Final = "$setElementOrder"
MERGE: Final = "merge"
REPLACE: Final = "replace"
DELETE: Final = "delete"
RETAIN: Final = "retainKeys"

Object = dict[str, Any]


class PatchSchema(Protocol):
    """Describes how the fields of one type are patched."""

    def field_schema(self, json_name: str) -> PatchSchema:
        """Returns the schema of a field, or of its items if it is a list. Raises patch.errors.UnknownFieldError."""

    def patch_strategies(self, json_name: str) -> tuple[str, ...]:
        """Returns the field's patchStrategy values: `merge`, `replace` or `retainKeys`."""

    def merge_key(self, json_name: str) -> str:
        """Returns the field's patchMergeKey, or an empty string."""


class _UntypedSchema:
    """The schema for untyped values such as a RawExtension. Objects are merged, and lists are replaced."""

    def field_schema(self, json_name: str) -> PatchSchema:  # noqa: ARG002  # required by the protocol
        return self

    def patch_strategies(self, json_name: str) -> tuple[str, ...]:  # noqa: ARG002  # required by the protocol
        return ()

    def merge_key(self, json_name: str) -> str:  # noqa: ARG002  # required by the protocol
        return ""


UNTYPED: Final[PatchSchema] = _UntypedSchema()


def apply_strategic_merge_patch(original: Object, patch: JsonTree, schema: PatchSchema) -> Object:
    """Returns the patched object, which may share parts with the unmodified arguments. Raises PatchError."""
    if not isinstance(patch, dict):
        raise PatchFormatError("invalid JSON document")
    try:
        return _merge_object(original, _normalize_integers(patch), schema)
    except RecursionError:
        raise PatchFormatError(MAX_DEPTH_EXCEEDED) from None


def _normalize_integers(value: Any) -> Any:
    """Converts whole floats to ints recursively, because integer fields accept 3.0 as well as 3."""
    if isinstance(value, dict):
        return {key: _normalize_integers(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_normalize_integers(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _merge_object(original: Object, patch: Object, schema: PatchSchema) -> Object:
    if DIRECTIVE in patch:
        return _apply_patch_directive(patch)
    merged, remaining = dict(original), dict(patch)
    if RETAIN_KEYS in remaining:
        merged = _apply_retain_keys(merged, remaining.pop(RETAIN_KEYS), remaining)
    for key in [key for key in remaining if key.startswith(SET_ORDER)]:
        _merge_with_element_order(merged, remaining, key, schema)
    for key, value in remaining.items():
        deletes = key.startswith(DELETE_FROM_LIST)
        name = _field_name_from_directive(key, DELETE_FROM_LIST) if deletes else key
        if value is None:
            merged.pop(name, None)
        elif name in merged and _go_type_name(merged[name]) == _go_type_name(value):
            merged[name] = _merge_value(merged[name], value, schema, name, deletes=deletes)
        elif not deletes:
            _set_field_without_directives(merged, name, value)
    return merged


def _apply_patch_directive(patch: Object) -> Object:
    if patch[DIRECTIVE] == REPLACE:
        return {key: value for key, value in patch.items() if key != DIRECTIVE}
    if patch[DIRECTIVE] == DELETE:
        return {}
    raise _unknown_directive_error(patch)


def _unknown_directive_error(patch: Object) -> PatchError:
    return PatchError(f"unknown patch type: {format_value(patch[DIRECTIVE])} in map: {format_value(patch)}")


def _apply_retain_keys(original: Object, keys: Any, patch: Object) -> Object:
    """Applies `$retainKeys`: keeps only the listed keys, and checks that the patch sets no others."""
    if not isinstance(keys, list):
        raise PatchFormatError("invalid patch format of retainKeys")
    kept = {key for key in keys if isinstance(key, str)}
    for key, value in patch.items():
        if value is not None and key not in kept and not key.startswith((DELETE_FROM_LIST, SET_ORDER)):
            raise PatchFormatError("invalid patch format of retainKeys")
    return {key: value for key, value in original.items() if key in kept}


_BAD_FORMAT: Final = frozendict(
    {
        DELETE_FROM_LIST: "invalid patch format of primitive list",
        SET_ORDER: "invalid patch format of setElementOrder list",
    }
)


def _field_name_from_directive(key: str, prefix: str) -> str:
    """Returns the field name in a directive key of the form `prefix/name`."""
    head, slash, name = key.partition("/")
    if not slash or head != prefix:
        raise PatchFormatError(_BAD_FORMAT[prefix])
    return name


def _go_type_name(value: Any) -> str:
    match value:
        case dict():
            return "map[string]interface {}"
        case list():
            return "[]interface {}"
        case bool():
            return "bool"
        case str():
            return "string"
        case None:
            return "%!s(<nil>)"
        case _:
            return "int64" if isinstance(value, int) else "float64"


def _get_patch_strategy(schema: PatchSchema, name: str) -> str:
    """Returns the field's patch strategy, ignoring retainKeys. Raises PatchError if there are several."""
    others = [strategy for strategy in schema.patch_strategies(name) if strategy != RETAIN]
    if len(others) > 1:
        raise PatchError(f"unexpected patch strategy: {format_value(schema.patch_strategies(name))}")
    return others[0] if others else ""


def _merge_value(held: Any, value: Any, schema: PatchSchema, name: str, *, deletes: bool) -> Any:
    """Merges two values of the same JSON type."""
    if isinstance(value, dict):
        child = schema.field_schema(name)
        return value if _get_patch_strategy(schema, name) == REPLACE else _merge_object(held, value, child)
    if isinstance(value, list):
        return _merge_list(held, value, schema, name, deletes=deletes)
    return value


_DIRECTIVES: Final = (RETAIN_KEYS, DELETE_FROM_LIST, SET_ORDER)
_DROPPED: Final = sentinel("_DROPPED")


def _set_field_without_directives(merged: Object, name: str, value: Any) -> None:
    """Sets a field to the patch's value without merging. Used if the field is missing from the original
    object or has a different type there.
    """
    kept = _strip_directives(value)
    if kept is _DROPPED:
        merged.pop(name, None)
    else:
        merged[name] = kept


def _strip_directives(value: Any) -> Any:
    """Removes nulls and strategic merge directives from a patch value. If the value is an object with a
    `$patch` key, returns the sentinel ``_DROPPED`` so that the caller omits it.
    """
    if isinstance(value, dict):
        if DIRECTIVE in value:
            return _DROPPED
        kept = {
            key: _strip_directives(item)
            for key, item in value.items()
            if item is not None and not key.startswith(_DIRECTIVES)
        }
        return {key: item for key, item in kept.items() if item is not _DROPPED}
    if isinstance(value, list):
        return [kept for item in value if (kept := _strip_directives(item)) is not _DROPPED]
    return value


# List merging


def _merge_list(
    held: list[Any], patch: list[Any], schema: PatchSchema, name: str, *, deletes: bool
) -> list[Any]:
    child = schema.field_schema(name)
    if _get_patch_strategy(schema, name) != MERGE and not deletes:
        return patch
    if not held and not patch:
        return held
    key = schema.merge_key(name)
    if not _items_are_objects(held, patch):
        if deletes:
            gone = {_scalar_comparison_key(item) for item in patch}
            return [item for item in held if _scalar_comparison_key(item) not in gone]
        merged = list({_scalar_comparison_key(item): item for item in (*patch, *held)}.values())
        key = ""
    else:
        if not key:
            raise PatchError("cannot merge lists without merge key for type struct")
        held, patch = _apply_list_patch_directives(held, patch, key)
        merged = _merge_list_by_merge_key(held, patch, key, child)
    return _apply_element_order(merged, patch, held, key)


def _items_are_objects(*lists: list[Any]) -> bool:
    """Returns whether the items are objects. Raises PatchError unless they all have the same type."""
    kinds = {_go_type_name(item): None for items in lists for item in items}
    if _go_type_name([]) in kinds:
        raise PatchConflictError("lists of lists are not supported")
    if len(kinds) > 1:
        raise PatchError(f"list element types are not identical: {format_value(lists)}")
    return _go_type_name({}) in kinds


def _scalar_comparison_key(item: Any) -> tuple[bool, Any]:
    """Returns a comparison key for a scalar, such that true does not equal 1."""
    if isinstance(item, dict | list):
        raise PatchError(f"expected a scalar, but received a {_go_type_name(item)}")
    return isinstance(item, bool), item


def _item_merge_key(item: Any, key: str) -> tuple[bool, Any]:
    """Returns the value of the item's merge key, or the item itself if the list has no merge key."""
    if not key:
        return _scalar_comparison_key(item)
    if not isinstance(item, dict):
        raise PatchError(f"expected a {_go_type_name({})}, but received a {_go_type_name(item)}")
    if key not in item:
        raise PatchError(f"map: {format_value(item)} does not contain declared merge key: {key}")
    return _scalar_comparison_key(item[key])


def _apply_list_patch_directives(held: list[Any], patch: list[Any], key: str) -> tuple[list[Any], list[Any]]:
    """Applies `$patch: delete` and `$patch: replace` items, and returns the remaining live and patch lists."""
    others = [item for item in patch if DIRECTIVE not in item]
    gone: set[tuple[bool, Any]] = set()
    replace = False
    for item in patch:
        if DIRECTIVE not in item:
            continue
        directive = item[DIRECTIVE]
        if directive == DELETE:
            gone.add(_item_merge_key(item, key))
        elif directive == MERGE:
            raise PatchError("merging lists cannot yet be specified in the patch")
        elif directive != REPLACE:
            raise _unknown_directive_error(item)
        replace = replace or directive == REPLACE
    if replace:
        return others, []
    if gone:
        held = [each for each in held if key not in each or _scalar_comparison_key(each[key]) not in gone]
    return held, others


def _merge_list_by_merge_key(held: list[Any], patch: list[Any], key: str, schema: PatchSchema) -> list[Any]:
    merged = list(held)
    places: dict[tuple[bool, Any], int] = {}
    for place, item in enumerate(merged):
        if key in item:
            places.setdefault(_scalar_comparison_key(item[key]), place)
    for item in patch:
        found = places.setdefault(_item_merge_key(item, key), len(merged))
        if found < len(merged):
            merged[found] = _merge_object(merged[found], item, schema)
        else:
            merged.append(item)  # append as is, because upstream ignores directives in new items
    return merged


def _merge_with_element_order(merged: Object, patch: Object, directive: str, schema: PatchSchema) -> None:
    """Merges a list in the order given by `$setElementOrder`, and removes the list and the directive from the patch."""
    order = _as_list(patch.pop(directive))
    name = _field_name_from_directive(directive, SET_ORDER)
    held = _as_list(merged.get(name, []))
    changes = _as_list(patch.get(name, []))
    schema.field_schema(name)
    key = schema.merge_key(name) if _items_are_objects(held, changes, order) else ""
    _check_set_element_order_matches(changes, order, key)
    if name in merged and name in patch:
        result = _merge_list(held, changes, schema, name, deletes=False)
    elif name in merged or name in patch:
        result = held if name in merged else _strip_directives(changes)
    else:
        return
    merged[name] = _apply_element_order(result, order, held, key)
    patch.pop(name, None)


def _as_list(value: Any) -> list[Any]:
    if isinstance(value, list):
        return value
    raise PatchError(f"expected a {_go_type_name([])}, but received a {_go_type_name(value)}")


def _check_set_element_order_matches(patch: list[Any], order: list[Any], key: str) -> None:
    """Checks that the patch items, other than directives, appear in the same sequence as in ``order``."""
    if not order or not patch:
        return
    wanted = iter([_item_merge_key(item, key) for item in order])
    for item in patch:
        if isinstance(item, dict) and DIRECTIVE in item:
            continue
        if _item_merge_key(item, key) not in wanted:  # `in` consumes the iterator up to the match
            raise PatchError(
                f"The order in patch list:\n{format_value(patch)}\n doesn't match {SET_ORDER} list:\n{format_value(order)}\n"
            )


def _apply_element_order(merged: list[Any], order: list[Any], live_order: list[Any], key: str) -> list[Any]:
    """Sorts the items by ``order``. Items that are not in ``order`` keep their relative position from the
    live list.
    """
    wanted, live = _index_by_key(order, key), _index_by_key(live_order, key)
    keyed = [(_item_merge_key(item, key), item) for item in merged]
    named = sorted((each for each in keyed if each[0] in wanted), key=lambda each: wanted[each[0]])
    rest = sorted(
        (each for each in keyed if each[0] not in wanted), key=lambda each: live.get(each[0], len(live))
    )
    result: list[Any] = []
    position = 0
    for identity, item in rest:
        while position < len(named) and not _precedes_in_live_list(live, identity, named[position][0]):
            result.append(named[position][1])
            position += 1
        result.append(item)
    result.extend(item for _, item in named[position:])
    return result


def _index_by_key(items: Iterable[Any], key: str) -> dict[tuple[bool, Any], int]:
    places: dict[tuple[bool, Any], int] = {}
    for place, item in enumerate(items):
        places.setdefault(_item_merge_key(item, key), place)
    return places


def _precedes_in_live_list(
    live: dict[tuple[bool, Any], int], left: tuple[bool, Any], right: tuple[bool, Any]
) -> bool:
    """Returns whether both keys are in the live list, with ``left`` before ``right``."""
    return left in live and right in live and live[left] < live[right]
