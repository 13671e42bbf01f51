"""The pods that wait for an event in the cluster, grouped by the plugins that rejected them.

An event is checked once per group of pods, so that groups that it can't help are skipped entirely.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import Pod
from kube.scheduler.framework.events import ClusterEvent, EventResource
from kube.scheduler.queue.hints import QueueingHints
from kube.scheduler.queue.queued_pod import QueuedPod, SubQueueName

_CLAIM_KINDS: Final = (EventResource.PERSISTENT_VOLUME_CLAIM, EventResource.RESOURCE_CLAIM)
_Claim = tuple[str, str, str]
"""The (kind, namespace, name) of a PVC or ResourceClaim."""
_Group = tuple[str, str, frozenset[str]]


class UnschedulablePods:
    """The unschedulable and gated parts of the scheduling queue."""

    def __init__(self, hints: QueueingHints) -> None:
        self._hints = hints
        self._groups: dict[_Group, dict[str, QueuedPod]] = {}
        self._by_age: dict[str, QueuedPod] = {}
        """The pods that are not gated, longest waiting first."""
        self._users = PodsByClaim()

    def __bool__(self) -> bool:
        return bool(self._groups)

    def __contains__(self, uid: str) -> bool:
        return uid in self._by_age

    def add(self, queued: QueuedPod) -> None:
        uid = queued.pod.metadata.uid
        self._groups.setdefault(_unschedulable_group_key(queued), {})[uid] = queued
        if queued.place is SubQueueName.UNSCHEDULABLE:
            self._by_age[uid] = queued
        self._users.add(queued)

    def remove(self, queued: QueuedPod) -> None:
        """Removes a pod. Call this before changing ``queued.place``, ``queued.gate`` or ``queued.rejectors``,
        because the pod is indexed by them.
        """
        uid, key = queued.pod.metadata.uid, _unschedulable_group_key(queued)
        group = self._groups[key]
        del group[uid]
        if not group:
            del self._groups[key]
        self._by_age.pop(uid, None)
        self._users.remove(queued)

    def oldest(self) -> QueuedPod | None:
        return next(iter(self._by_age.values()), None)

    def older_than(self, time: float) -> list[QueuedPod]:
        return [queued for queued in self._by_age.values() if queued.timestamp < time]

    def replace(self, queued: QueuedPod, pod: Pod) -> None:
        """Replaces the pod object and reindexes it, because the new version may use different claims."""
        self._users.remove(queued)
        queued.pod = pod
        self._users.add(queued)

    def pods_to_requeue(self, event: ClusterEvent, old: Any, new: Any) -> Iterator[QueuedPod]:
        """Yields the pods that an event may make schedulable. The caller may move them while iterating."""
        hints = self._hints
        users = self._users.pods_using_claim(event, old if new is None else new)
        for (scheduler, gate, rejectors), group in tuple(self._groups.items()):
            if gate and not any(
                each.helps_gated for _, each in hints.hints_for_event(scheduler, frozenset((gate,)), event)
            ):
                continue
            listeners = hints.hints_for_event(scheduler, rejectors, event)
            if not listeners:
                continue
            if users is not None and all(
                each.helps_only_users is not None and each.helps_only_users(old, new) for _, each in listeners
            ):
                found = [queued for uid, queued in users.items() if uid in group]
            else:
                found = list(group.values())
            for queued in found:
                if hints.any_hint_says_requeue(listeners, queued.pod, old, new):
                    yield queued


def _unschedulable_group_key(queued: QueuedPod) -> _Group:
    return queued.pod.spec.scheduler_name, queued.gate, queued.rejectors


class PodsByClaim:
    """Indexes waiting pods by the PVCs and ResourceClaims that they use, because most claim changes can help
    only those pods.
    """

    def __init__(self) -> None:
        self._users: dict[_Claim, dict[str, QueuedPod]] = {}

    def add(self, queued: QueuedPod) -> None:
        for claim in _claims_used_by(queued.pod):
            self._users.setdefault(claim, {})[queued.pod.metadata.uid] = queued

    def remove(self, queued: QueuedPod) -> None:
        """Removes a pod from the index. Must be called before the pod object is replaced."""
        for claim in _claims_used_by(queued.pod):
            users = self._users.get(claim, {})
            users.pop(queued.pod.metadata.uid, None)
            if not users:
                self._users.pop(claim, None)

    def pods_using_claim(self, event: ClusterEvent, obj: Any) -> Mapping[str, QueuedPod] | None:
        """Returns the pods that use ``obj``, by UID, if it is a PVC or ResourceClaim. Returns None for other kinds."""
        if event.resource not in _CLAIM_KINDS:
            return None
        return self._users.get((event.resource, obj.metadata.namespace, obj.metadata.name), {})


def _claims_used_by(pod: Pod) -> Iterator[_Claim]:
    namespace = pod.metadata.namespace
    for name, _ in iter_pod_pvcs(pod):
        yield EventResource.PERSISTENT_VOLUME_CLAIM, namespace, name
    names = (
        *(each.resource_claim_name for each in pod.spec.resource_claims),
        *(each.resource_claim_name for each in pod.status.resource_claim_statuses),
    )
    for made in names:
        if made:
            yield EventResource.RESOURCE_CLAIM, namespace, made
