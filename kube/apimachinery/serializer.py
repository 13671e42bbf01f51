"""Decodes and encodes typed API objects.

Valid bodies only need msgspec's decoder. Bodies that it rejects are decoded again by `exact_decoder`.

Sources: k8s.io/apimachinery/pkg/runtime/serializer/json, sigs.k8s.io/json. Field validation: KEP-2885.
"""

from collections.abc import Callable, Mapping
from functools import cache, partial
from typing import Any, Final

import msgspec

from kube.apimachinery import errors, quantity, time
from kube.apimachinery.errors import ApiError, bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json import exact_decoder
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.scalar_shapes import EXPLICIT_ZERO_TIME_MARKER
from kube.apimachinery.json.text import JsonSyntaxError, JsonTree
from kube.apimachinery.json.walk import BadValueError, DecodeContext, TypeMismatch
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import ZERO_TIME, Duration, MicroTime, Time
from kube.base.cache import LockedLazyDict

IGNORE: Final = "Ignore"
WARN: Final = "Warn"
STRICT: Final = "Strict"


class DecodeError(ValueError):
    """Raised if the bytes cannot be decoded as the requested type. The message matches that of Go's decoder."""

    def __init__(self, message: str, mismatch: TypeMismatch | None = None) -> None:
        super().__init__(message)
        self.mismatch = mismatch


class DecodeResult[T](msgspec.Struct, frozen=True):
    """A decoded object, with messages such as `unknown field "spec.x"` and `duplicate field "spec.y"`."""

    object: T
    problems: tuple[str, ...] = ()


_SCALARS: Final[dict[type, Callable[[str], str]]] = {
    Quantity: quantity.decode_quantity,
    Time: time.decode_time,
    MicroTime: time.decode_micro_time,
    Duration: time.decode_duration,
}


def dec_hook(kind: type, value: Any) -> Any:
    """The msgspec decode hook for Quantity, Time, MicroTime and Duration. Custom resource decoders use it too."""
    if isinstance(value, str):
        return _SCALARS[kind](value)
    if kind is Quantity:
        return Quantity(value)
    raise TypeError(f"{kind.__name__} is written as a string")


def enc_hook(value: Any) -> Any:
    """The msgspec encode hook for read-only maps and the zero time."""
    if isinstance(value, Mapping):
        return dict(value)
    if value is ZERO_TIME:
        return None
    raise TypeError(f"{type(value).__name__} has no JSON form")


# Without the lock, a thread could segfault on type information that msgspec is still building.
_DECODERS: Final = LockedLazyDict[type[Any], msgspec.json.Decoder[Any]](
    partial(msgspec.json.Decoder, dec_hook=dec_hook)
)
"""Maps each type to its decoder, which is created on first use."""
_ENCODER: Final = msgspec.json.Encoder(enc_hook=enc_hook, order="deterministic")

encode: Final = _ENCODER.encode
"""Encodes an object or tree as JSON, with fields in declaration order and map keys sorted."""

encode_into: Final = _ENCODER.encode_into
"""Encodes JSON into a bytearray at an offset."""


def ensure_decoder[T](kind: type[T]) -> type[T]:
    """Creates the type's msgspec decoder under a lock, and returns the type.

    msgspec creates decoders without a lock. So write ``msgspec.convert(tree, ensure_decoder(kind))`` if
    threads share the type, or if it contains API types.
    """
    _DECODERS[kind]
    return kind


def encode_input(value: Any) -> bytes:
    """Encodes a value of unknown depth. Raises ApiError (400) if it is nested too deeply, or contains itself."""
    try:
        return jsontext.require_limited_depth(encode(value))
    except RecursionError, jsontext.JsonLimitError:
        raise bad_request(jsontext.MAX_DEPTH_EXCEEDED) from None


def is_json_equal(new: Any, old: Any) -> bool:
    """Returns whether two objects or trees are equal. Unlike in Python, ``1`` does not equal ``true``."""
    return new is old or (new == old and encode(new) == encode(old))


_DECODE_EXCEPTIONS: Final = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)


def decode[T](kind: type[T], data: bytes) -> T:
    """Decodes an object leniently, as needed for data stored by earlier releases. Unknown and duplicate
    fields are ignored.

    Raises DecodeError.
    """
    try:
        found: T = _DECODERS[kind].decode(data)
    except _DECODE_EXCEPTIONS:
        found = _decode_like_go(kind, data, DecodeContext(cuts_numbers=True)).object
    return found


def decode_strict[T](
    kind: type[T], data: bytes, mode: str = STRICT, *, encoded: bool = False, converts: bool = False
) -> DecodeResult[T]:
    """Decodes an object and, unless the mode is Ignore, reports its unknown and duplicate fields. The caller
    turns them into warnings (Warn mode) or an error (Strict mode). Raises DecodeError.

    Set ``encoded`` if this process encoded the data, to skip the check for duplicates. Set ``converts`` to
    accept floats such as 1.0 in integer fields.
    """
    try:
        found: T = _DECODERS[kind].decode(data)
    except _DECODE_EXCEPTIONS:
        decoded = _decode_like_go(kind, data, DecodeContext(converts=converts))
        return DecodeResult(decoded.object) if mode == IGNORE else decoded
    # The fast decoder misses duplicate fields and invalid data in raw JSON values, so check for them
    # separately.
    if encoded or (
        jsontext.is_well_formed(data) if mode == IGNORE else not jsontext.may_have_duplicate_keys(data)
    ):
        return DecodeResult(found)
    decoded = _decode_like_go(kind, data, DecodeContext())
    return DecodeResult(decoded.object) if mode == IGNORE else decoded


def _decode_like_go(kind: type, data: bytes, walk: DecodeContext) -> DecodeResult[Any]:
    """Decodes the object as Go would, reporting unknown and duplicate fields. Raises DecodeError."""
    try:
        found = _normalized_body_decoder(kind).decode(
            encode(exact_decoder.parse_body_with_go_rules(kind, data, walk))
        )
    except RecursionError:
        raise DecodeError(jsontext.MAX_DEPTH_EXCEEDED) from None
    except BadValueError as error:
        raise DecodeError(str(error), error.mismatch) from None
    except (JsonSyntaxError, msgspec.MsgspecError) as error:
        raise DecodeError(str(error)) from None
    return DecodeResult(found, tuple(walk.problems))


@cache
def _normalized_body_decoder(kind: type) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(
        ensure_decoder(kind),
        dec_hook=lambda scalar, value: (
            ZERO_TIME if value == EXPLICIT_ZERO_TIME_MARKER else dec_hook(scalar, value)
        ),
    )


def decode_json_tree(
    data: bytes, mode: str = IGNORE, *, encoded: bool = False, verbatim: bool = False
) -> DecodeResult[JsonTree]:
    """Decodes JSON into plain dicts and lists (see `jsontext.parse_json`). Also reports duplicate fields,
    unless the field validation ``mode`` is Ignore.

    Raises DecodeError.
    """
    try:
        tree = jsontext.parse_json(data, verbatim=verbatim, in_range=True)
        if encoded or mode == IGNORE or not jsontext.may_have_duplicate_keys(data):
            return DecodeResult(tree)
        return DecodeResult(tree, exact_decoder.find_duplicate_fields(data))
    except JsonSyntaxError as error:
        raise DecodeError(str(error)) from error


class TypeMeta(msgspec.Struct, frozen=True, rename={"api_version": "apiVersion"}):
    """The apiVersion and kind of a body."""

    api_version: str | None = ""
    kind: str | None = ""


_TYPE_META: Final = msgspec.json.Decoder(TypeMeta)


def peek_type_meta(data: bytes) -> TypeMeta:
    """Returns the apiVersion and kind of a body without decoding the rest. Raises DecodeError."""
    try:
        found = _TYPE_META.decode(data)
    except _DECODE_EXCEPTIONS:
        try:
            return TypeMeta(*exact_decoder.peek_type_meta(data))
        except (JsonSyntaxError, BadValueError) as error:
            raise DecodeError(f"couldn't get version/kind; json parse error: {error}") from None
    return TypeMeta(found.api_version or "", found.kind or "")


def strict_decoding_message(problems: tuple[str, ...]) -> str:
    """Returns the error message for a body that Strict mode rejects."""
    return f"strict decoding error: {', '.join(problems)}"


def undecodable_body_error(kind: str, version: str, as_kind: str, why: object) -> ApiError:
    """Returns the 400 error for an undecodable body of a known kind. `version` excludes the group."""
    return errors.bad_request(f"{kind} in version {quote(version)} cannot be handled as a {as_kind}: {why}")


_BODY_PREVIEW_BYTES: Final = 30
"""The number of bytes of an unrecognized body that messages show."""


def unrecognized_body_error(as_kind: str, why: object, data: bytes) -> ApiError:
    """Returns the 400 error for a body of an unknown kind."""
    head = (
        data[:_BODY_PREVIEW_BYTES].decode("utf-8", "replace")
        if data.startswith(b"{")
        else data[:_BODY_PREVIEW_BYTES].hex()
    )
    summary = f"{head or '<empty>'}{' ...' if len(data) > _BODY_PREVIEW_BYTES else ''}"
    return errors.bad_request(
        f"the object provided is unrecognized (must be of type {as_kind}): {why} ({summary})"
    )
