"""Reserves node resources for nominated pods until they are scheduled, so that the space freed by preemption
is not taken.

A nominated pod counts on its node like an assumed pod, as a placeholder with a different UID, but only
against pods of equal or lower priority. Semantics: pkg/scheduler/backend/queue/nominator.go,
RunFilterPluginsWithNominatedPods.
"""

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.cache import Cache

_PREFIX: Final = "nominated "


def is_stand_in(pod: Pod) -> bool:
    return pod.metadata.uid.startswith(_PREFIX)


class _Nomination(Struct, eq=False):
    """A nominated pod's placeholder. ``counts`` is true while the placeholder is in the cache."""

    pod: Pod
    node: str
    counts: bool = False


class Nominations:
    """Tracks nominated pods. Call ``show_to`` before evaluating whether a pod fits."""

    def __init__(self, cache: Cache) -> None:
        self._cache = cache
        self._held: dict[str, _Nomination] = {}
        self._by_priority: dict[int, dict[str, _Nomination]] = {}
        self._lowest: int | None = None
        """The lowest priority whose nominations are in the cache, or None if all are."""
        self._own = ""
        """The UID of the pod whose own nomination is currently excluded from the cache."""

    def __contains__(self, uid: str) -> bool:
        return uid in self._held

    def __len__(self) -> int:
        return len(self._held)

    def node_of(self, uid: str) -> str:
        return self._held[uid].node if uid in self._held else ""

    def put(self, pod: Pod, node: str) -> None:
        uid = pod.metadata.uid
        if self.node_of(uid) == node:
            return
        self.drop(uid)
        stand_in = replace(pod, metadata=replace(pod.metadata, uid=f"{_PREFIX}{uid}"))
        nomination = self._held[uid] = _Nomination(stand_in, node)
        priority = pod.spec.priority or 0
        self._by_priority.setdefault(priority, {})[uid] = nomination
        self._set_counting(nomination, self._is_shown(nomination))

    def drop(self, uid: str) -> None:
        nomination = self._held.pop(uid, None)
        if nomination is None:
            return
        priority = nomination.pod.spec.priority or 0
        group = self._by_priority[priority]
        del group[uid]
        if not group:
            del self._by_priority[priority]
        self._set_counting(nomination, False)

    def below(self, priority: int, node: str) -> tuple[str, ...]:
        """The uids of the pods with a lower priority that are nominated for the node."""
        return tuple(
            uid
            for each, group in self._by_priority.items()
            if each < priority
            for uid, nomination in group.items()
            if nomination.node == node
        )

    def show_to(self, pod: Pod) -> None:
        """Puts into the cache the nominations that this pod must respect: those of other pods with equal or
        higher priority.
        """
        uid, priority = pod.metadata.uid, pod.spec.priority or 0
        self._restore_own()
        self._count_from(priority)
        if uid in self._held:
            self._own = uid
            self._set_counting(self._held[uid], False)

    def hide(self) -> None:
        """Removes all nominations from the cache until ``show_to`` is called."""
        self._restore_own()
        if self._by_priority:
            self._count_from(max(self._by_priority) + 1)

    def _restore_own(self) -> None:
        """Restores the excluded nomination, because ``_count_from`` expects all nominations of one priority
        to be in the same state.
        """
        if self._own in self._held:
            nomination = self._held[self._own]
            self._set_counting(nomination, self._is_shown(nomination))
        self._own = ""

    def _is_shown(self, nomination: _Nomination) -> bool:
        return self._lowest is None or (nomination.pod.spec.priority or 0) >= self._lowest

    def _count_from(self, lowest: int) -> None:
        if lowest == self._lowest:
            return
        self._lowest = lowest
        for priority, group in self._by_priority.items():
            for nomination in group.values():
                if nomination.counts == (priority >= lowest):
                    break  # all nominations of this priority are already in that state
                self._set_counting(nomination, priority >= lowest)

    def _set_counting(self, nomination: _Nomination, counts: bool) -> None:
        if nomination.counts is counts:
            return
        nomination.counts = counts
        if counts:
            self._cache.assume(nomination.pod, self._cache.facts.of(nomination.pod), nomination.node)
        else:
            self._cache.forget(nomination.pod.metadata.uid)
