"""Warns of a reconcile function whose writes keep triggering its next call."""

from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final

from kube.apimachinery.json.changes import iter_changed_fields
from kube.base.logging import USER, Checked, get_logger
from kube.client.classes.codec import to_tree
from kube.client.keys import meta_namespace_key
from kube.sdk.status.history import Write

_CALLS: Final = 20
"""A key is observed after this many calls, so most cost nothing. It is reported after as many in a loop."""
_MAX_CHANGES: Final = 256


@dataclass
class _Streak:
    changes: deque[tuple[Any, Any]] = field(default_factory=lambda: deque(maxlen=_MAX_CHANGES))
    """The old and new objects that have triggered the next call."""
    writes: dict[tuple[str, str], Write] = field(default_factory=dict)
    """The latest writes of earlier calls, by uid and resourceVersion."""
    fields: dict[str, Counter[str]] = field(default_factory=dict)
    """How often they have changed each field, by the object's uid."""
    calls: Counter[str] = field(default_factory=Counter)
    """How many calls those changes have triggered, by the object's uid."""


class HotLoopDetector:
    """Warns once for each kind that is written in a loop. It logs the names of fields, and never their values."""

    def __init__(self, controller: str) -> None:
        self._controller = controller
        self._calls: dict[str, int] = {}
        self._streaks: dict[str, _Streak] = {}
        self._reported_kinds: set[str] = set()
        self.last_loop = ""
        """Describes the loop that was last detected, until the owner clears it."""

    def record_change(self, keys: Iterable[str], old: Any, new: Any) -> Iterable[str]:
        """Returns the keys."""
        if self._streaks:
            keys = dict.fromkeys(keys)
            for key in keys.keys() & self._streaks.keys():
                self._streaks[key].changes.append((old, new))
        return keys

    def start_call(self, key: str) -> None:
        if key in self._streaks and not self._count_own_changes(key, self._streaks[key]):
            self.forget(key)
        self._calls[key] = self._calls.get(key, 0) + 1
        if self._calls[key] == _CALLS:
            self._streaks[key] = _Streak()

    def end_call(self, key: str, writes: Iterable[Write]) -> None:
        if key not in self._streaks:
            return
        streak = self._streaks[key]
        versions = {_identify_version(each.result): each for each in writes}
        if versions.keys() <= streak.writes.keys() or self._calls[key] > 5 * _CALLS:
            self.forget(key)
        else:
            streak.writes = dict(list((streak.writes | versions).items())[-_MAX_CHANGES:])

    def forget(self, key: str) -> None:
        self._calls.pop(key, None)
        self._streaks.pop(key, None)

    def _count_own_changes(self, key: str, streak: _Streak) -> bool:
        """Returns False if another writer may be the reason for the calls."""
        changed = {}
        for old, new in streak.changes:
            if old is None or new is None:
                if not any((old or new).metadata.uid == written for written, _ in streak.writes):
                    return False
                if new is not None:  # each new object has another uid, so count them by kind
                    streak.fields.setdefault(new.kind, Counter()).update(["metadata.uid"])
                    changed[new.kind] = new
                continue
            uid = new.metadata.uid
            paths = [path for path, _ in iter_changed_fields(to_tree(old), to_tree(new))]
            is_status = all(each.partition(".")[0] == "status" for each in paths)
            write = streak.writes.get(_identify_version(new))
            # A write that changes nothing returns another writer's version.
            if write and (not is_status or write.request.subresource or write.request.resource.is_custom):
                streak.fields.setdefault(uid, Counter()).update(paths)
                changed[uid] = new
            elif not (is_status and any(uid == written for written, _ in streak.writes)):
                return False
        streak.changes.clear()
        for uid, obj in changed.items():
            streak.calls[uid] += 1
            if streak.calls[uid] < _CALLS:
                continue
            fields = ", ".join(path for path, _ in streak.fields[uid].most_common(3))
            self.last_loop = (
                f"each call for {key} changes {fields} of the {obj.kind} {meta_namespace_key(obj)}"
            )
            if obj.kind not in self._reported_kinds:
                self._reported_kinds.add(obj.kind)
                get_logger(USER).warning(
                    Checked(
                        "the function keeps triggering itself, because each call writes a new value or object: "
                        "write it only when something else has changed"
                    ),
                    controller=self._controller,
                    key=key,
                    object=f"{obj.kind} {meta_namespace_key(obj)}",
                    fields=fields,
                )
        return True


def _identify_version(obj: Any) -> tuple[str, str]:
    return obj.metadata.uid, obj.metadata.resource_version
