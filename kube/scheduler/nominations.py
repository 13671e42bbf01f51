"""Reserves node resources for nominated pods until they are scheduled, so that the space freed by preemption
is not taken.

A nominated pod is added to the cache as a placeholder with a different UID. The placeholder counts only when
scheduling pods of equal or lower priority. Semantics: pkg/scheduler/backend/queue/nominator.go,
RunFilterPluginsWithNominatedPods.
"""

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.cache import SchedulerCache

_PLACEHOLDER_UID_PREFIX: Final = "nominated "


def is_nomination_placeholder(pod: Pod) -> bool:
    return pod.metadata.uid.startswith(_PLACEHOLDER_UID_PREFIX)


class _NominatedPodPlaceholder(Struct, eq=False):
    """A placeholder that reserves room for a nominated pod on ``node``. The ``counts`` field says whether the
    placeholder is currently in the scheduler's cache.
    """

    pod: Pod
    node: str
    counts: bool = False


class Nominations:
    """Tracks the pods that are nominated to a node. Before checking whether a pod fits, call
    ``assume_nominations_pod_must_respect`` so that the nominated pods' resources count as used.
    """

    def __init__(self, cache: SchedulerCache) -> None:
        self._cache = cache
        self._by_uid: dict[str, _NominatedPodPlaceholder] = {}
        self._by_priority: dict[int, dict[str, _NominatedPodPlaceholder]] = {}
        self._lowest: int | None = None
        """Only nominated pods with at least this priority count in the scheduler cache. None means that all
        count.
        """
        self._own = ""
        """The UID of the pod being scheduled, if it has a nominated node. The space reserved for it is
        removed from the cache, so that the pod does not compete with itself.
        """

    def __contains__(self, uid: str) -> bool:
        return uid in self._by_uid

    def __len__(self) -> int:
        return len(self._by_uid)

    def nominated_node(self, uid: str) -> str:
        return self._by_uid[uid].node if uid in self._by_uid else ""

    def put(self, pod: Pod, node: str) -> None:
        uid = pod.metadata.uid
        if self.nominated_node(uid) == node:
            return
        self.remove_nomination(uid)
        stand_in = replace(pod, metadata=replace(pod.metadata, uid=f"{_PLACEHOLDER_UID_PREFIX}{uid}"))
        nomination = self._by_uid[uid] = _NominatedPodPlaceholder(stand_in, node)
        priority = pod.spec.priority or 0
        self._by_priority.setdefault(priority, {})[uid] = nomination
        self._assume_or_forget_nominated_pod(nomination, self._meets_min_priority(nomination))

    def remove_nomination(self, uid: str) -> None:
        nomination = self._by_uid.pop(uid, None)
        if nomination is None:
            return
        priority = nomination.pod.spec.priority or 0
        group = self._by_priority[priority]
        del group[uid]
        if not group:
            del self._by_priority[priority]
        self._assume_or_forget_nominated_pod(nomination, False)

    def lower_priority_nominated_pod_uids(self, priority: int, node: str) -> tuple[str, ...]:
        """The uids of the pods with a lower priority that are nominated for the node."""
        return tuple(
            uid
            for each, group in self._by_priority.items()
            if each < priority
            for uid, nomination in group.items()
            if nomination.node == node
        )

    def assume_nominations_pod_must_respect(self, pod: Pod) -> None:
        """Adds to the cache the nominations that this pod must respect. These are the nominations of other
        pods with equal or higher priority.
        """
        uid, priority = pod.metadata.uid, pod.spec.priority or 0
        self._restore_last_pod_own_nomination()
        self._assume_nominations_from_priority(priority)
        if uid in self._by_uid:
            self._own = uid
            self._assume_or_forget_nominated_pod(self._by_uid[uid], False)

    def remove_all_from_cache(self) -> None:
        """Removes all nominated pods from the scheduler cache. They stay out until the next call to
        ``assume_nominations_pod_must_respect``.
        """
        self._restore_last_pod_own_nomination()
        if self._by_priority:
            self._assume_nominations_from_priority(max(self._by_priority) + 1)

    def _restore_last_pod_own_nomination(self) -> None:
        """Puts the nomination of the last scheduled pod back into the cache, if its priority is high enough.

        Call this before ``_assume_nominations_from_priority``. That method expects nominations of equal
        priority to be all in the cache or all out.
        """
        if self._own in self._by_uid:
            nomination = self._by_uid[self._own]
            self._assume_or_forget_nominated_pod(nomination, self._meets_min_priority(nomination))
        self._own = ""

    def _meets_min_priority(self, nomination: _NominatedPodPlaceholder) -> bool:
        return self._lowest is None or (nomination.pod.spec.priority or 0) >= self._lowest

    def _assume_nominations_from_priority(self, lowest: int) -> None:
        if lowest == self._lowest:
            return
        self._lowest = lowest
        for priority, group in self._by_priority.items():
            for nomination in group.values():
                if nomination.counts == (priority >= lowest):
                    break  # this one is already in the right state, and so are all others of its priority
                self._assume_or_forget_nominated_pod(nomination, priority >= lowest)

    def _assume_or_forget_nominated_pod(self, nomination: _NominatedPodPlaceholder, counts: bool) -> None:
        if nomination.counts is counts:
            return
        nomination.counts = counts
        if counts:
            self._cache.assume(
                nomination.pod, self._cache.facts.get_scheduling_properties(nomination.pod), nomination.node
            )
        else:
            self._cache.forget(nomination.pod.metadata.uid)
