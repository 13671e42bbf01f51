"""Encodes objects in Kubernetes' protobuf format.

A field that has its zero value is omitted, unless it is a pointer. The message still decodes to the same
object.
"""

from collections.abc import Iterable
from struct import pack
from typing import Any, Final

from kube.api.protobuf.generator import ENCODERS, LATIN_1
from kube.api.protobuf.messages import MAGIC, struct_class_for_kind
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.serializer import decode
from kube.base.cache import memoize
from kube.base.wire.protowire import BYTES, encode_bytes_field, encode_string_field, encode_varint, field_tag

_ENVELOPE_SUFFIX: Final = b"\x1a\x00\x22\x00"
"""The end of a `runtime.Unknown`: its empty contentEncoding and contentType."""


def encode_message(obj: Any) -> bytes:
    """Encodes an object's message without the envelope, as it appears inside a list."""
    return ENCODERS[obj.__class__](obj).encode(LATIN_1)


def wrap_in_envelope(api_version: str, kind: str, raw: bytes) -> bytes:
    """Wraps an encoded message in the magic bytes and a `runtime.Unknown`."""
    return b"".join((_envelope_prefix(api_version, kind), encode_varint(len(raw)), raw, _ENVELOPE_SUFFIX))


def json_to_protobuf(data: bytes) -> bytes:
    """Converts a JSON object with kind and apiVersion to protobuf, including the envelope. Raises DecodeError."""
    return wrap_in_envelope(*_json_to_message(data))


def encode_list_items(messages: Iterable[bytes]) -> list[bytes]:
    """Returns the parts to concatenate for a list's items, without copying the messages. All list types use field
    number 2 for their items.
    """
    parts: list[bytes] = []
    for message in messages:
        parts += b"\x12", encode_varint(len(message)), message
    return parts


def encode_list_prefix_and_suffix(head: bytes, size: int) -> tuple[bytes, bytes]:
    """Returns the bytes that precede and follow a list's items. ``head`` is the JSON of the empty list, and
    ``size`` the total size of the items.
    """
    api_version, kind, raw = _json_to_message(head)
    return b"".join(
        (_envelope_prefix(api_version, kind), encode_varint(len(raw) + size), raw)
    ), _ENVELOPE_SUFFIX


def encode_watch_event(type_: str, obj: bytes) -> bytes:
    """Encodes a watch frame: a four-byte length followed by the event. ``obj`` must already be wrapped in
    Kubernetes' protobuf envelope (``runtime.Unknown``).
    """
    return _encode_event_head(type_, len(obj)) + obj


@memoize(1024)
def encode_watch_event_prefix_and_suffix(
    type_: str, api_version: str, kind: str, size: int
) -> tuple[bytes, bytes]:
    """Returns the bytes of a watch frame that precede and follow a message of ``size`` bytes. They are cached, because
    the objects of one workload have few different sizes.
    """
    envelope = _envelope_prefix(api_version, kind) + encode_varint(size)
    head = _encode_event_head(type_, len(envelope) + size + len(_ENVELOPE_SUFFIX))
    return head + envelope, _ENVELOPE_SUFFIX


def _encode_event_head(type_: str, object_size: int) -> bytes:
    start, inner = _watch_event_prefix(type_), encode_varint(object_size)
    size = 1 + len(inner) + object_size
    outer = encode_varint(size)
    return b"".join((pack(">I", len(start) + len(outer) + size), start, outer, b"\x0a", inner))


@memoize(1024)
def _envelope_prefix(api_version: str, kind: str) -> bytes:
    names = encode_string_field(1, api_version) + encode_string_field(2, kind)
    return MAGIC + encode_bytes_field(1, names) + field_tag(2, BYTES)


@memoize(8)
def _watch_event_prefix(type_: str) -> bytes:
    return encode_string_field(1, type_) + field_tag(2, BYTES)


def _json_to_message(data: bytes) -> tuple[str, str, bytes]:
    tree = parse_json(data)
    api_version, kind = tree["apiVersion"], tree["kind"]
    return api_version, kind, encode_message(decode(struct_class_for_kind(api_version, kind), data))
