"""Reads logs and snapshots to which releases up to 0.5.0 wrote a caller's value of the wrong type.

A repaired request must succeed or fail as the original did. Otherwise, every later revision would shift, and
the conditional writes that follow in the log would be lost.
"""

import math
import zlib
from collections.abc import Callable
from functools import cache
from typing import Any, Final, get_args

import msgspec
from msgspec import inspect

from kube.base.logging import USER, get_logger
from kube.store.kv import Compare, KeyValue, Range
from kube.store.lease import LeaseSnapshot
from kube.store.requests import Request

LOST_AND_FOUND: Final = b"/lost+found/"
"""The prefix of keys that were not bytes. ``"a"`` and ``b"a"`` were different keys, and must remain so."""
_STRUCTS_WITH_ARGUMENTS: Final = (*get_args(Request), Compare, KeyValue, LeaseSnapshot, Range)
_LONGEST_TTL: Final = 1 << 62

_get_type_info: Callable[[Any], inspect.Type] = cache(inspect.type_info)


def decode_or_repair[T](decoder: msgspec.msgpack.Decoder[T], data: bytes | memoryview) -> T:
    """Raises DecodeError if the data is malformed in any other way."""
    try:
        return decoder.decode(data)
    except msgspec.ValidationError:
        tree = msgspec.msgpack.decode(data)
    _repair_tree(tree, _get_type_info(decoder.type))
    repaired = decoder.decode(msgspec.msgpack.encode(tree))
    _warn_once()
    return repaired


@cache
def _warn_once() -> None:
    get_logger(USER).warning(
        "the data directory has values of the wrong type from an earlier release: values are read as UTF-8 or "
        f"JSON, TTLs are rounded up, and keys that were not bytes are now under {LOST_AND_FOUND.decode()}"
    )


def _repair_tree(tree: Any, declared: inspect.Type) -> None:
    if isinstance(declared, inspect.UnionType):
        for member in declared.types:
            _repair_tree(tree, member)
    elif isinstance(declared, inspect.CollectionType) and isinstance(tree, list):
        for item in tree:
            _repair_tree(item, declared.item_type)
    elif isinstance(declared, inspect.StructType):
        for place, field in _locate_fields(tree, declared):
            if declared.cls in _STRUCTS_WITH_ARGUMENTS:
                tree[place] = _repair_value(tree[place], field)
            _repair_tree(tree[place], field.type)


def _locate_fields(tree: Any, declared: inspect.StructType) -> list[tuple[int | str, inspect.Field]]:
    """Returns the index or key of each field, or nothing if ``tree`` is another struct."""
    if isinstance(tree, dict):
        return [(field.encode_name, field) for field in declared.fields if field.encode_name in tree]
    tag = [] if declared.tag is None else [declared.tag]
    if not isinstance(tree, list) or tree[: len(tag)] != tag:
        return []
    return list(zip(range(len(tag), len(tree)), declared.fields, strict=False))


def _repair_value(value: Any, field: inspect.Field) -> Any:
    match field.type:
        case inspect.BoolType():
            return bool(value)
        case inspect.BytesType() if not isinstance(value, bytes):
            content = value.encode() if isinstance(value, str) else msgspec.json.encode(value)
            return LOST_AND_FOUND + content if value and field.name in ("key", "range_end") else content
        case inspect.IntType():
            return _repair_number(value, field.name)
        case inspect.EnumType(cls=members) if value not in list(members):
            return 0
        case inspect.UnionType() if field.name == "operand" and not isinstance(value, bytes):
            return _repair_number(value, field.name)
    return value


def _repair_number(value: Any, name: str) -> int:
    if name == "ttl" and isinstance(value, float):
        return 1 if math.isnan(value) else math.ceil(min(value, _LONGEST_TTL))
    if isinstance(value, int) or (isinstance(value, float) and value.is_integer() and abs(value) < 1 << 63):
        return int(value)
    if not value and name not in ("mod_revision", "operand"):
        return 0
    # This equals no revision, and no lease except one that was granted with the same wrong ID.
    return -1 - zlib.crc32(msgspec.msgpack.encode(value))
