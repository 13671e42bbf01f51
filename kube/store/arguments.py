"""Checks the arguments of store calls. A log entry is decoded by its declared types, so one with another type
could be written but never read.
"""

import math
from enum import IntEnum
from functools import cache
from numbers import Real
from typing import Any, Final, get_args, get_origin

import msgspec

from kube.base.durations import to_seconds
from kube.store.codec import UNENCODABLE
from kube.store.kv import Range, Txn
from kube.store.requests import without_put_notes

INT64_LIMIT: Final = 1 << 63

_encode = msgspec.msgpack.Encoder().encode
_decode_txn = msgspec.msgpack.Decoder(Txn).decode
_decode_range = msgspec.msgpack.Decoder(Range).decode
_get_fields = cache(msgspec.structs.fields)


def to_bytes(name: str, value: object) -> bytes:
    """Raises TypeError. A mutable buffer is copied, because the store keeps the value."""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    hint = ": call its encode()" if isinstance(value, str) else ""
    raise TypeError(f"{name} must be bytes, not {type(value).__name__}{hint}")


def to_int64(name: str, value: Any) -> int:
    """Raises TypeError, or ValueError for a fraction or a number that needs more than 64 bits."""
    if type(value) is not int and not isinstance(value, Real):
        hint = ": pass its id" if hasattr(value, "id") else ""
        raise TypeError(f"{name} must be an int, not {type(value).__name__}{hint}")
    whole: Any = value
    if not -INT64_LIMIT <= whole < INT64_LIMIT or whole != int(whole):
        raise ValueError(f"{name} must be a whole number of at most 64 bits, not {value}")
    return int(whole)


def to_ttl(seconds: object) -> int:
    """Rounds a lease's TTL up to whole seconds. Raises TypeError or ValueError."""
    seconds = to_seconds(seconds, "ttl")
    if isinstance(seconds, float) and math.isfinite(seconds):
        seconds = math.ceil(seconds)
    return to_int64("ttl", seconds)


def coerce_request[S: msgspec.Struct](request: S) -> S:
    """Returns an equal request whose fields have their declared types. Raises TypeError or ValueError."""
    values = {}
    for field in _get_fields(type(request)):
        value = getattr(request, field.name)
        if value is not None or field.required:
            values[field.name] = _coerce_field(field.name, field.type, value)
    return type(request)(**values)


def coerce_range(request: Range) -> Range:
    try:
        return _decode_range(_encode(request))  # ten times as fast as coerce_request
    except (*UNENCODABLE, msgspec.ValidationError):
        return coerce_request(request)


def coerce_txn(txn: Txn, notes: dict[bytes, object]) -> Txn:
    """Like ``coerce_request``, and also moves the notes of the puts to ``notes``."""
    try:
        return _decode_txn(_encode(without_put_notes(txn, notes)))
    except (*UNENCODABLE, AttributeError, msgspec.ValidationError):
        notes.clear()
    return without_put_notes(_coerce_field("txn", Txn, txn), notes)


def _coerce_field(name: str, declared: Any, value: Any) -> Any:
    kinds = get_args(declared) or (declared,)
    if object in kinds:
        return value
    if get_origin(declared) is tuple:
        if not isinstance(value, tuple | list):
            raise TypeError(f"{name} must be a tuple or a list, not {type(value).__name__}")
        return tuple(_coerce_field(f"each item of {name}", kinds[0], each) for each in value)
    if declared is bool:
        return bool(value)
    if declared is int or (int in kinds and isinstance(value, Real)):
        return to_int64(name, value)
    if bytes in kinds:
        return to_bytes(name, value)
    if issubclass(kinds[0], IntEnum):
        return declared(value)
    if type(value) not in kinds:
        wanted = " or ".join(each.__name__ for each in kinds)
        raise TypeError(f"{name} must be a {wanted}, not {type(value).__name__}")
    return coerce_request(value)
