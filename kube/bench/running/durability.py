"""Checks that the store has kept what the server has acknowledged."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from kube.bench.http.connection import ApiEndpoint
from kube.bench.inputs.sources import Tree, get_map
from kube.bench.reporting.results import Check
from kube.bench.running.observer import Tracked

NEVER_STORED = "an acknowledged write was never stored"
GONE = "an object that was written is gone"
REPLACED = "an object was replaced by another of the same name"
ROLLED_BACK = "an object went back to an older version"
ALTERED = "a written value was altered"
NOT_DELETED = "an acknowledged deletion was lost"
OVERWRITTEN = "another client has changed a written value"
"""That is no loss, but it hides whether there was one."""


def check_durability(
    endpoint: ApiEndpoint, objects: Iterable[Tracked], deleted: Iterable[str]
) -> tuple[Check, set[int]]:
    """Also returns the versions of the lost writes, for which no watch is to blame.

    Reads each object on its own, because a list may come from the cache that has also served the watches.
    """
    paths: dict[str, list[str]] = defaultdict(list)
    lost = set()
    with endpoint.keep_alive():
        for each in objects:
            path = each.template.path_of(each.copy)
            if problem := _find_problem(each, endpoint.call("GET", path, allowed=404)):
                kind, field = problem
                paths[kind].append(f"{field} of {path}" if field else path)
                if kind != OVERWRITTEN and each.acknowledged:
                    lost.add(_get_version(json.loads(each.acknowledged)))
        for path in deleted:
            if endpoint.call("GET", path, allowed=404):
                paths[NOT_DELETED].append(path)
    if not paths:
        return Check("holds", "each acknowledged write was kept"), lost
    text = "; ".join(f"{kind} ({len(found):,} in all, such as {found[0]})" for kind, found in paths.items())
    return Check("not checked" if paths.keys() == {OVERWRITTEN} else "fails", text), lost


def _find_problem(tracked: Tracked, found: Tree | None) -> tuple[str, str] | None:
    """Returns the kind of the problem, and the field if there is one."""
    if tracked.operation and tracked.operation.verb == "delete":
        return (NOT_DELETED, "") if found and not found["metadata"].get("deletionTimestamp") else None
    if not tracked.acknowledged:
        return None
    written = json.loads(tracked.acknowledged)
    version = _get_version(found) if found else 0
    if max(version, tracked.version) < _get_version(written):
        return NEVER_STORED, ""
    if found is None:
        return GONE, ""
    if version < max(tracked.version, _get_version(written)):
        return ROLLED_BACK, ""
    if found["metadata"].get("uid") != written["metadata"].get("uid"):
        return REPLACED, ""
    is_changed = version > _get_version(written)
    if field := min(_find_altered_fields(tracked, written, found, is_changed=is_changed), default=""):
        has_other_writers = _list_other_writers(found) - _list_other_writers(written)
        return OVERWRITTEN if is_changed and has_other_writers else ALTERED, field
    return None


def _find_altered_fields(tracked: Tracked, written: Tree, found: Tree, *, is_changed: bool) -> set[str]:
    if written.get("kind") == "Scale":
        if tracked.template.source.is_custom:  # its CRD says which field has the replicas
            return set()
        fields = set(_list_differences({"spec": {"replicas": written["spec"].get("replicas", 0)}}, found))
    elif is_changed:
        fields = set(_list_differences(_select_own_fields(written), found))
    else:
        fields = {*_list_differences(written, found), *_list_differences(found, written)}
    if is_changed and any(subresource == "scale" for _, subresource, _ in _list_other_writers(found)):
        fields.discard(".spec.replicas")  # an autoscaler owns it
    return fields


def _get_version(tree: Tree) -> int:
    return int(tree["metadata"]["resourceVersion"])


def _list_other_writers(tree: Tree) -> set[tuple[str, str, str]]:
    """Returns the manager, the subresource and the time of the last write of each other client, unless it wrote the status."""
    return {
        (each.get("manager", ""), each.get("subresource", ""), each.get("time", ""))
        for each in tree["metadata"].get("managedFields") or ()
        if each.get("subresource") != "status" and not each.get("manager", "").startswith("kube-bench")
    }


def _select_own_fields(written: Tree) -> Tree:
    """Leaves out what Kubernetes' controllers change as a matter of course."""
    metadata = {
        name: {
            key: value
            for key, value in get_map(written, "metadata", name).items()
            if "kubernetes.io/" not in key
        }
        for name in ("labels", "annotations")
    }
    return {**written, "metadata": metadata, "status": None}


def _list_differences(expected: Any, found: Any, path: str = "") -> Iterator[str]:
    """Yields the fields of ``expected`` that have another value in ``found``, which may have more fields and items."""
    if isinstance(expected, dict):
        for key, value in expected.items():
            yield from _list_differences(value, get_map(found).get(key), f"{path}.{key}")
    elif isinstance(expected, list) and isinstance(found, list) and len(found) >= len(expected):
        for index, value in enumerate(expected):
            yield from _list_differences(value, found[index], f"{path}[{index}]")
    elif expected is not None and expected != found:
        yield path
