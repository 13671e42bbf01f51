"""Supports the upgrade from client-side apply, which stores the last applied configuration in an annotation.

``kubectl apply --server-side`` can take over fields from client-side ``kubectl apply`` without a conflict. It
also keeps the last-applied annotation up to date.
"""

from typing import Final

from kube.apimachinery.gofmt import escape_json_like_go
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.text import JsonSyntaxError, JsonTree
from kube.apimachinery.managedfields.fieldsets import FieldSet
from kube.apimachinery.managedfields.updater import ManagedFieldsUpdater
from kube.apimachinery.serializer import encode

ANNOTATION: Final = "kubectl.kubernetes.io/last-applied-configuration"
MAX_ANNOTATIONS_BYTES: Final = 256 * 1024
"""The maximum total size of an object's annotations, in bytes."""


def client_side_applied_fields(
    updater: ManagedFieldsUpdater, live: JsonTree, api_version: str
) -> FieldSet | None:
    """Returns the fields that are unchanged since the last client-side apply, or None if the annotation is unusable."""
    text = _get_annotations_from_tree(live).get(ANNOTATION)
    if not text:
        return None
    try:
        applied = jsontext.parse_json(jsontext.require_limited_depth(text.encode()))
    except JsonSyntaxError:
        return None
    if not isinstance(applied, dict) or applied.get("apiVersion") != api_version:
        return None
    return updater.unchanged_fields(applied, live)


def with_last_applied(tree: JsonTree, config: JsonTree) -> JsonTree:
    """Returns the object with its last-applied annotation, if it has one, updated to ``config``."""
    held = _get_annotations_from_tree(tree)
    if not held.get(ANNOTATION):
        return tree
    metadata = dict(config.get("metadata") or {})
    if metadata.get("annotations"):
        metadata["annotations"] = {
            key: value for key, value in metadata["annotations"].items() if key != ANNOTATION
        }
    text = escape_json_like_go(encode({**config, "metadata": metadata}).decode()) + "\n"
    if text == held[ANNOTATION]:
        return tree
    annotations = {**held, ANNOTATION: text}
    if (
        sum(len(key.encode()) + len(value.encode()) for key, value in annotations.items())
        > MAX_ANNOTATIONS_BYTES
    ):
        del annotations[ANNOTATION]
    return {**tree, "metadata": {**tree["metadata"], "annotations": annotations}}


def _get_annotations_from_tree(tree: JsonTree) -> dict[str, str]:
    return (tree.get("metadata") or {}).get("annotations") or {}
