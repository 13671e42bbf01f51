"""Applies merge and strategic merge patches to typed objects, without converting the whole object to JSON.

The patch is followed down through the structs, and only the fields that it names there are merged and decoded.
Everything else is shared with the old object, so later steps can tell with ``is`` that it is unchanged. Errors and
warnings are left to the plain implementation in ``patch``, because their messages describe the whole object.
"""

import re
from collections.abc import Callable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import ObjectHandler
from kube.api.resources.objects import copy_fields_from
from kube.apimachinery.json.text import JsonTree, parse_json
from kube.apimachinery.meta.accessor import ApiObject
from kube.apimachinery.meta.struct import ApiStruct
from kube.apimachinery.patch.errors import PatchError
from kube.apimachinery.patch.strategic import (
    DELETE_FROM_LIST,
    DIRECTIVE,
    REPLACE,
    RETAIN_KEYS,
    SET_ORDER,
    PatchSchema,
)
from kube.apimachinery.serializer import DecodeError, decode_strict, encode
from kube.apiserver.registry.given_lists import may_have_explicit_empty_list
from kube.base.concurrency.cost import charge_loop_work_budget

Merge = Callable[[JsonTree, JsonTree, PatchSchema | None], bytes]
"""Takes a document, a patch and the schema of a strategic merge patch, and returns the JSON of the result."""

_INTERPRETED: Final = re.compile(rb"null|\$|\\u|[0-9][.eE][-+.eE0-9]+\s*[,}\]]")
"""Matches what a merge does not copy as it is: nulls, directives, escapes that may spell one, and floats."""
_LIST_DIRECTIVES: Final = (f"{SET_ORDER}/", f"{DELETE_FROM_LIST}/")
_OBJECT_DIRECTIVES: Final = frozenset((DIRECTIVE, RETAIN_KEYS))
_OWN_FIELDS: Final = frozenset(("kind", "apiVersion", "metadata", *_OBJECT_DIRECTIVES))
"""The top-level keys whose replacement needs the checks of the plain implementation."""


class _NeedsWholeObjectError(Exception):
    pass


class TypedPatcher:
    """``data`` is the text of the patch, and ``mode`` the request's field validation."""

    def __init__(self, data: bytes, objects: ObjectHandler, mode: str, merge: Merge) -> None:
        self._is_literal = _INTERPRETED.search(data) is None
        self._objects = objects
        self._mode = mode
        self._merge = merge

    def try_apply(self, old: ApiObject, patch: JsonTree, schema: PatchSchema | None) -> ApiObject | None:
        """Returns the patched object, or None if the caller must apply the patch to the object's JSON instead.

        ``schema`` is None for a JSON merge patch.
        """
        try:
            new: ApiObject = self._patch_struct(old, patch, schema, is_root=True)
        except _NeedsWholeObjectError, PatchError, DecodeError, RecursionError:
            return None
        return new

    def _patch_struct(self, old: Any, patch: JsonTree, schema: PatchSchema | None, *, is_root: bool) -> Any:
        names, attributes = old.__struct_encode_fields__, old.__struct_fields__
        structs, rest, held = {}, {}, {}
        for key, value in patch.items():
            name = (
                key.partition("/")[2]
                if schema and key[:1] == "$" and key.startswith(_LIST_DIRECTIVES)
                else key
            )
            attribute = attributes[names.index(name)] if name in names else ""
            current = getattr(old, attribute, None)
            if value.__class__ is str and value == current and name is key:
                continue
            if isinstance(current, ApiStruct) and name is key and _merges_by_field(name, value, schema):
                inner = schema and schema.field_schema(name)
                structs[attribute] = self._patch_struct(current, value, inner, is_root=False)
            elif (is_root and name in _OWN_FIELDS) or (name is not key and current.__class__ is not tuple):
                raise _NeedsWholeObjectError
            else:
                rest[key], held[name] = value, current
        if rest:
            old = self._replace_fields(old, held, rest, schema, is_root=is_root)
        return replace(old, **structs) if structs else old

    def _replace_fields(
        self, old: Any, held: JsonTree, patch: JsonTree, schema: PatchSchema | None, *, is_root: bool
    ) -> Any:
        """``held`` has the present values of the fields that ``patch`` names."""
        document = {name: value for name, value in held.items() if value and not isinstance(value, str)}
        if self._is_literal and not document:
            data = encode(patch)
        else:
            data = self._merge(parse_json(encode(document), verbatim=True), patch, schema)
        charge_loop_work_budget(4 * len(data))
        converts = schema is not None
        if is_root:
            part = self._objects.decode_strict(data, self._mode, encoded=True, converts=converts)
        else:
            part = decode_strict(old.__class__, data, self._mode, encoded=True, converts=converts)
        if part.problems or may_have_explicit_empty_list(data):
            raise _NeedsWholeObjectError
        return (self._objects.copy_fields_from if is_root else copy_fields_from)(old, part.object, held)


def _merges_by_field(name: str, value: JsonTree, schema: PatchSchema | None) -> bool:
    if value.__class__ is not dict:
        return False
    return schema is None or (
        _OBJECT_DIRECTIVES.isdisjoint(value) and REPLACE not in schema.patch_strategies(name)
    )
