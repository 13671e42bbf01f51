"""JSON merge patch (RFC 7386).

Nulls are also removed from objects nested in the patch's lists. This matches evanphx/json-patch, which
upstream uses.
"""

from kube.apimachinery.json.text import MAX_DEPTH_EXCEEDED, JsonTree
from kube.apimachinery.patch.errors import PatchFormatError
from kube.apimachinery.patch.json_patch import json_values_equal


def apply_merge_patch(target: JsonTree, patch: JsonTree) -> JsonTree:
    """Returns the patched target. The arguments are not mutated, but the result may share parts with them.

    Raises PatchFormatError if the nesting is too deep.
    """
    try:
        return _apply_merge_patch(target, patch)
    except RecursionError:
        raise PatchFormatError(MAX_DEPTH_EXCEEDED) from None


def _apply_merge_patch(target: JsonTree, patch: JsonTree) -> JsonTree:
    if isinstance(patch, list):
        return [_apply_merge_patch(None, item) for item in patch]
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = _apply_merge_patch(merged.get(name), value)
    return merged


def create_merge_patch(original: JsonTree, modified: JsonTree) -> JsonTree:
    """Returns the merge patch that turns the object `original` into the object `modified`.

    A merge patch cannot set a member to null. Such members of `modified` will be absent.
    """
    patch = {name: None for name in original if name not in modified}
    for name, value in modified.items():
        held = original.get(name)
        if isinstance(held, dict) and isinstance(value, dict):
            if changes := create_merge_patch(held, value):
                patch[name] = changes
        elif name not in original or not json_values_equal(held, value):
            patch[name] = value
    return patch
