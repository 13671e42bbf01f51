"""Prepares request and response bodies for audit events. They are kept as JSON so that numbers keep their precision."""

from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import Raw

from kube.apimachinery.yaml import yaml_to_json
from kube.base.concurrency.cost import charge_loop_work_budget

_RAW_OBJECT_DECODER: Final = msgspec.json.Decoder(dict[str, Raw])
_RAW_ARRAY_DECODER: Final = msgspec.json.Decoder(list[Raw] | None)


def decode_metadata(document: bytes) -> dict[str, Any]:
    return msgspec.json.decode(
        _RAW_OBJECT_DECODER.decode(document).get("metadata", b"{}"), type=dict[str, Any]
    )


def patch_as_json(data: bytes, *, may_be_yaml: bool) -> bytes:
    """Returns a patch as single-line JSON, or b"" if it cannot be parsed."""
    text = data.decode(errors="replace").encode()
    conversions = (bytes, yaml_to_json) if may_be_yaml else (bytes,)
    for convert in conversions:
        with suppress(ValueError, msgspec.DecodeError, RecursionError):
            return msgspec.json.format(convert(text), indent=-1)
    return b""


def strip_managed_fields(document: bytes) -> bytes:
    """Strips managedFields from an object, a list or a table. Items are decoded one at a time, to avoid
    holding the GIL for long.
    """
    charge_loop_work_budget(len(document))
    # A document with metadata.name is a single object, even if it has an `items` field like a list.
    if "name" in decode_metadata(document):
        return strip_object_managed_fields(document)
    members = _RAW_OBJECT_DECODER.decode(document)
    for key in ("items", "rows"):
        if key in members and (elements := _RAW_ARRAY_DECODER.decode(members[key])):
            strip = strip_object_managed_fields if key == "items" else _strip_table_row_managed_fields
            members[key] = Raw(b"[%b]" % b",".join([strip(each) for each in elements]))
    return strip_object_managed_fields(msgspec.json.encode(members))


def _strip_table_row_managed_fields(resource: Raw) -> bytes:
    members = _RAW_OBJECT_DECODER.decode(resource)
    if bytes(members.get("object", b"null")) != b"null":
        members["object"] = Raw(strip_object_managed_fields(members["object"]))
    return msgspec.json.encode(members)


def strip_object_managed_fields(document: bytes | Raw) -> bytes:
    members = _RAW_OBJECT_DECODER.decode(document)
    if "metadata" in members:
        metadata = _RAW_OBJECT_DECODER.decode(members["metadata"])
        metadata.pop("managedFields", None)
        members["metadata"] = Raw(msgspec.json.encode(metadata))
    return msgspec.json.encode(members)
