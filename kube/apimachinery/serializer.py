"""Decodes and encodes typed objects.

Valid bodies only need msgspec's decoder. Others are read again by `exact_decoder`.

Sources: k8s.io/apimachinery/pkg/runtime/serializer/json, sigs.k8s.io/json. Field validation: KEP-2885.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from typing import Any, Final, Generic, TypeVar

import msgspec

from kube.apimachinery import errors, quantity, time
from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json import exact_decoder
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.scalar_shapes import KEPT_ZERO
from kube.apimachinery.json.text import JsonSyntaxError, JsonTree
from kube.apimachinery.json.walk import BadValueError, Mismatch, Walk
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import ZERO_TIME, Duration, MicroTime, Time
from kube.base.cache import OneAtATime

IGNORE: Final = "Ignore"
WARN: Final = "Warn"
STRICT: Final = "Strict"

T = TypeVar("T")


class DecodeError(ValueError):
    """The bytes are not an object of the type. The message is that of Go's decoder."""

    def __init__(self, message: str, mismatch: Mismatch | None = None) -> None:
        super().__init__(message)
        self.mismatch = mismatch


class Decoded(msgspec.Struct, Generic[T], frozen=True):
    """An object, and its unknown and repeated fields: `unknown field "spec.x"`, `duplicate field "spec.y"`."""

    object: T
    problems: tuple[str, ...] = ()


_SCALARS: Final[dict[type, Callable[[str], str]]] = {
    Quantity: quantity.canonical,
    Time: time.decoded_time,
    MicroTime: time.decoded_micro_time,
    Duration: time.canonical_duration,
}


def dec_hook(kind: type, value: Any) -> Any:
    """Msgspec's hook for the nominal scalars, for other decoders of API types (custom resources)."""
    if type(value) is str:
        return _SCALARS[kind](value)
    if kind is Quantity:
        return Quantity(value)
    raise TypeError(f"{kind.__name__} is written as a string")


def enc_hook(value: Any) -> Any:
    """Msgspec's hook for read-only maps, and for the zero time."""
    if isinstance(value, Mapping):
        return dict(value)
    if value is ZERO_TIME:
        return None
    raise TypeError(f"{type(value).__name__} has no JSON form")


_DECODERS: Final = OneAtATime[type[Any], msgspec.json.Decoder[Any]](
    partial(msgspec.json.Decoder, dec_hook=dec_hook)
)
"""Each type has one decoder, which is made on first use.

Msgspec then stores a table of fields on each Struct, and fills it afterwards. If another thread decoded that Struct
meanwhile, or one that contains it, the process would die of a segmentation fault.
"""
_ENCODER: Final = msgspec.json.Encoder(enc_hook=enc_hook, order="deterministic")

encode: Final = _ENCODER.encode
"""The JSON of an object or tree: fields in declared order, map keys sorted."""

encode_into: Final = _ENCODER.encode_into
"""`encode` into a bytearray at an offset."""


def prepared(kind: type[T]) -> type[T]:
    """The same type, now safe to pass to msgspec directly. Types that contain API types, or that threads use, need this."""
    _DECODERS[kind]
    return kind


def is_same(new: Any, old: Any) -> bool:
    """Whether two objects or trees are equal. To Python alone, ``1`` and ``true`` are."""
    return new is old or (new == old and encode(new) == encode(old))


_FAILURES: Final = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)


def decode(kind: type[T], data: bytes) -> T:
    """The object, which may be one that an earlier release has stored. Unknown and repeated fields are ignored.

    Raises DecodeError.
    """
    try:
        found: T = _DECODERS[kind].decode(data)
    except _FAILURES:
        found = _decode_exactly(kind, data, Walk(cuts_numbers=True)).object
    return found


def decode_strict(
    kind: type[T], data: bytes, mode: str = STRICT, *, encoded: bool = False, converts: bool = False
) -> Decoded[T]:
    """The object, and (unless the mode is Ignore) its unknown and repeated fields by name. Raises DecodeError.

    ``encoded`` says that the data was encoded here, so that no field is in it twice, and ``converts`` that upstream
    has the same data as an untyped object, not as JSON (see `Walk`).

    The caller decides what they mean: warnings in mode Warn, `strict_failure` in mode Strict.
    """
    try:
        found: T = _DECODERS[kind].decode(data)
    except _FAILURES:
        decoded = _decode_exactly(kind, data, Walk(converts=converts))
        return Decoded(decoded.object) if mode == IGNORE else decoded
    # The fast decoder has noticed neither repeated fields nor what is wrong inside of free-form values.
    if encoded or (jsontext.is_regular(data) if mode == IGNORE else not jsontext.may_repeat_keys(data)):
        return Decoded(found)
    decoded = _decode_exactly(kind, data, Walk())
    return Decoded(decoded.object) if mode == IGNORE else decoded


def _decode_exactly(kind: type, data: bytes, walk: Walk) -> Decoded[Any]:
    """The object as Go's decoder reads it, with its unknown and repeated fields. Raises DecodeError."""
    try:
        found = _decoder_of_cleaned(kind).decode(encode(exact_decoder.clean(kind, data, walk)))
    except RecursionError:
        raise DecodeError(jsontext.MAX_DEPTH_EXCEEDED) from None
    except BadValueError as error:
        raise DecodeError(str(error), error.mismatch) from None
    except (JsonSyntaxError, msgspec.MsgspecError) as error:
        raise DecodeError(str(error)) from None
    return Decoded(found, tuple(walk.problems))


@cache
def _decoder_of_cleaned(kind: type) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(
        prepared(kind),
        dec_hook=lambda scalar, value: ZERO_TIME if value == KEPT_ZERO else dec_hook(scalar, value),
    )


def decode_tree(
    data: bytes, mode: str = IGNORE, *, encoded: bool = False, verbatim: bool = False
) -> Decoded[JsonTree]:
    """A body as a tree (see `jsontext.parse`), and (unless the mode is Ignore) its repeated fields by name.

    Raises DecodeError.
    """
    try:
        tree = jsontext.parse(data, verbatim=verbatim, in_range=True)
        if encoded or mode == IGNORE or not jsontext.may_repeat_keys(data):
            return Decoded(tree)
        return Decoded(tree, exact_decoder.repeated_fields(data))
    except JsonSyntaxError as error:
        raise DecodeError(str(error)) from None


class TypeMeta(msgspec.Struct, frozen=True, rename={"api_version": "apiVersion"}):
    """The apiVersion and kind of a body. The rest is not decoded. Raises DecodeError."""

    api_version: str | None = ""
    kind: str | None = ""


_TYPE_META: Final = msgspec.json.Decoder(TypeMeta)


def peek(data: bytes) -> TypeMeta:
    """The apiVersion and kind of a body; the rest is only skipped. Raises DecodeError."""
    try:
        found = _TYPE_META.decode(data)
    except _FAILURES:
        try:
            return TypeMeta(*exact_decoder.peek(data))
        except (JsonSyntaxError, BadValueError) as error:
            raise DecodeError(f"couldn't get version/kind; json parse error: {error}") from None
    return TypeMeta(found.api_version or "", found.kind or "")


def strict_failure(problems: tuple[str, ...]) -> str:
    """The error message for a body that the mode Strict rejects."""
    return f"strict decoding error: {', '.join(problems)}"


def cannot_be_handled(kind: str, version: str, as_kind: str, why: object) -> ApiError:
    """400 for a body of a known kind that does not decode; `version` is that of the group."""
    return errors.bad_request(f"{kind} in version {quote(version)} cannot be handled as a {as_kind}: {why}")


_SUMMARY: Final = 30
"""The number of bytes of an unrecognized body that messages show."""


def is_unrecognized(as_kind: str, why: object, data: bytes) -> ApiError:
    """400 for a body of an unknown kind."""
    head = data[:_SUMMARY].decode("utf-8", "replace") if data.startswith(b"{") else data[:_SUMMARY].hex()
    summary = f"{head or '<empty>'}{' ...' if len(data) > _SUMMARY else ''}"
    return errors.bad_request(
        f"the object provided is unrecognized (must be of type {as_kind}): {why} ({summary})"
    )
