"""Speeds up merge patches by decoding and patching only the top-level and metadata fields that the patch
names.

All other fields are taken over from the old object without copying, so later steps can detect with ``is``
that they are unchanged.
"""

from typing import Any, Final

import msgspec

from kube.api.resources import ObjectHandler
from kube.api.resources.objects import copy_fields_from
from kube.apimachinery.json.text import JsonTree

_decode_raw_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


def changes_only_named_fields(patch: JsonTree) -> bool:
    """Returns whether a merge or strategic merge patch changes only the fields it names. A `$` directive may
    change other fields.
    """
    metadata = patch.get("metadata", {})
    return isinstance(metadata, dict) and "$" not in "".join((*patch, *metadata))


def extract_fields_named_in_patch(document: bytes, patch: JsonTree) -> bytes:
    """Returns the object's JSON reduced to kind, apiVersion and the fields named in the patch."""
    part: dict[str, Any] = _pick_json_fields(document, ("kind", "apiVersion", *patch))
    if "metadata" in part:
        part["metadata"] = _pick_json_fields(part["metadata"], patch["metadata"])
    return msgspec.json.encode(part)


def _pick_json_fields(document: bytes, names: tuple[str, ...]) -> dict[str, msgspec.Raw]:
    members = _decode_raw_fields(document)
    return {name: members[name] for name in names if name in members}


def copy_patched_fields_into_object(part: Any, old: Any, patch: JsonTree, objects: ObjectHandler) -> Any:
    """Returns ``old`` with the fields that the patch names copied from ``part``, which is a partial object
    that has already been patched.
    """
    metadata = copy_fields_from(old.metadata, part.metadata, patch.get("metadata", ()))
    return msgspec.structs.replace(objects.copy_fields_from(old, part, patch), metadata=metadata)
