"""Records how a chart's objects were adapted, and repeats that on another rendering of the chart.

Helm renders a chart again when it installs it, with other generated values. So only the differences carry over.
"""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from kube.api.helpers.simulated_exits import HELM_HOOK
from kube.sdk.exports import Tree, get_map


class ObjectChange(NamedTuple):
    rendered: Tree
    adapted: Tree | None
    """None if the object is left out."""

    @property
    def is_of_hook(self) -> bool:
        return HELM_HOOK in get_map(self.rendered, "metadata", "annotations")


type Changes = Mapping[str, ObjectChange]


def find_changes(rendered: Iterable[Tree], adapted: Iterable[Tree]) -> Changes:
    kept = {build_key(each): each for each in adapted}
    changes = {build_key(each): ObjectChange(each, kept.get(build_key(each))) for each in rendered}
    return {key: each for key, each in changes.items() if each.adapted != each.rendered}


def apply_changes(changes: Changes, tree: Tree, left_out: dict[str, Tree]) -> Tree | None:
    """Returns None if the object is left out, and adds it to ``left_out``. A second call changes nothing more."""
    if isinstance(tree.get("items"), list) and str(tree.get("kind")).endswith("List"):
        items = (apply_changes(changes, each, left_out) for each in tree["items"])
        return {**tree, "items": list(filter(None, items))}
    if (change := changes.get(build_key(tree))) is None:
        return tree
    if change.adapted is None:
        left_out[build_key(tree)] = tree
    changed: Tree | None = _carry_over(change.rendered, change.adapted, tree)
    return changed


def build_key(tree: Tree) -> str:
    """A hook may have the name of another object."""
    metadata = get_map(tree, "metadata")
    events = get_map(metadata, "annotations").get(HELM_HOOK)
    return repr((tree.get("kind"), metadata.get("namespace"), metadata.get("name"), events))


def _carry_over(before: Any, after: Any, actual: Any) -> Any:
    if before == after:
        return actual
    match before, after, actual:
        case dict(), dict(), dict():
            kept = {key: value for key, value in actual.items() if key in after or key not in before}
            changed = (key for key in after if after[key] != before.get(key))
            return kept | {key: _carry_over(before.get(key), after[key], actual.get(key)) for key in changed}
        case list(), list(), list() if len(before) == len(after) == len(actual):
            return list(map(_carry_over, before, after, actual, strict=True))
    return after
