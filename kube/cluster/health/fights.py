"""Finds writers that keep undoing each other's changes. Each of their writes succeeds, so no other check sees them."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from kube.actors.controller import CAUSE_PREFIX
from kube.api.apiextensions.custom_object import CustomObject
from kube.apimachinery.json.changes import iter_changed_fields
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.base.cause import Cause
from kube.client.classes.codec import to_tree
from kube.health.ledger import Status

Update = tuple[StoredObjectVersion, StoredObjectVersion]
"""The versions before and after a write."""

_MIN_CHANGES: Final = 8
_MAX_COMPARED_UPDATES: Final = 4 * _MIN_CHANGES
_MAX_COMPARED_BYTES: Final = 1 << 20
_OTHER_WRITER: Final = "a client"


def group_frequent_updates(updates: Iterable[Update]) -> Iterator[list[Update]]:
    """Takes updates with the newest first, and yields the newest ones of each object that has many."""
    by_key: defaultdict[bytes, list[Update]] = defaultdict(list)
    for old, new in updates:
        # The status of a built-in kind swings back and forth in every rollout.
        if isinstance(new.object, CustomObject) or _get_status(old) == _get_status(new):
            by_key[new.key].append((old, new))
    for group in by_key.values():
        if len(group) >= _MIN_CHANGES:
            affordable = _MAX_COMPARED_BYTES // max(1, group[0][1].size)
            yield group[: max(_MIN_CHANGES, min(_MAX_COMPARED_UPDATES, affordable))]


def judge_updates(updates: Sequence[Update]) -> tuple[Status, str] | None:
    """Describes the first field that alternates between two values. It omits the values, which may be secret."""
    changes: defaultdict[str, list[tuple[Any, Cause | None]]] = defaultdict(list)
    for old, new in updates:
        for path, value in iter_changed_fields(to_tree(old.object), to_tree(new.object)):
            changes[path].append((value, new.cause))
    for path, found in changes.items():
        values, causes = zip(*found[:_MIN_CHANGES], strict=True)
        if len(values) < _MIN_CHANGES or values[2:] != values[:-2]:
            continue
        writers = sorted(set(map(_name_writer, causes)))
        if len(writers) > 1:
            # A client may also hand work to a controller through a field that the controller resets.
            status: Status = "not checked" if _OTHER_WRITER in writers else "unhealthy"
            return status, f"{' and '.join(writers)} keep undoing each other's change of {path}"
        # A call that sets a field and resets it only shows its progress.
        if writers == [_OTHER_WRITER] or len(set(map(id, causes))) == _MIN_CHANGES:
            detail = f"{writers[0]} keeps switching {path} between two values"
            return "not checked", f"{detail}, or two writers undo each other's change"
    return None


def _get_status(version: StoredObjectVersion) -> object:
    return getattr(version.object, "status", None)


def _name_writer(cause: Cause | None) -> str:
    if cause is None or not cause.name.startswith(CAUSE_PREFIX):
        return _OTHER_WRITER
    return f"the controller {cause.name.removeprefix(CAUSE_PREFIX).rpartition(' ')[0]}"
