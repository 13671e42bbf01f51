"""Objects in JSON, converted to Kubernetes' protobuf format.

Fields that are absent from the JSON are left out of the message, which decodes to the same object.
"""

from collections.abc import Mapping
from struct import pack
from typing import Any, Final

import msgspec

from kube.api.protobuf.generator import ENCODERS, LATIN_1
from kube.api.protobuf.messages import MAGIC, message_type
from kube.apimachinery.json.text import parse
from kube.base.wire.protowire import BYTES, bytes_field, field_tag, string_field, varint

_NO_CONTENT: Final = b"\x1a\x00\x22\x00"
"""The end of a `runtime.Unknown`: its empty contentEncoding and contentType."""


def json_to_protobuf(data: bytes) -> bytes:
    """An object with kind and apiVersion, in the format's envelope."""
    tree = _parse(data)
    return envelope(tree["apiVersion"], tree["kind"], _encode(tree))


def message(data: bytes) -> bytes:
    """The message of an object with kind and apiVersion, without the envelope, as lists contain it."""
    return _encode(_parse(data))


def envelope(api_version: str, kind: str, raw: bytes) -> bytes:
    """An object from its message."""
    names = string_field(1, api_version) + string_field(2, kind)
    return b"".join((MAGIC, bytes_field(1, names), bytes_field(2, raw), _NO_CONTENT))


def list_item(raw: bytes) -> bytes:
    """An item's message as a part of its list. Items are field 2 of every list."""
    return bytes_field(2, raw)


def around_items(head: bytes, size: int) -> tuple[bytes, bytes]:
    """The bytes before and after the items of a list, from the JSON of an empty one and the size of all items."""
    tree = _parse(head)
    names = string_field(1, tree["apiVersion"]) + string_field(2, tree["kind"])
    raw = _encode(tree)
    before = (MAGIC, bytes_field(1, names), field_tag(2, BYTES), varint(len(raw) + size), raw)
    return b"".join(before), _NO_CONTENT


def watch_event(type_: str, obj: bytes) -> bytes:
    """A frame of a watch: the length in four bytes, and the event with the object in its envelope."""
    event = string_field(1, type_) + bytes_field(2, bytes_field(1, obj))
    return pack(">I", len(event)) + event


def _parse(data: bytes) -> Any:
    """The tree, in whose strings each character is a byte of their UTF-8, as the generated encoders need it."""
    if b"\\u" in data:  # an escape may stand for several bytes
        data = msgspec.json.encode(parse(data))
    return parse(data if data.isascii() else data.decode(LATIN_1).encode())


def _encode(tree: Mapping[str, Any]) -> bytes:
    package, name = message_type(tree["apiVersion"], tree["kind"])
    return ENCODERS[f"{package}.{name}"](tree).encode(LATIN_1)
