"""Handles changes of nodes, pods and other objects, which may arrive late, twice or out of order.

Each change updates the cache or the queue, and requeues the pods that it may make schedulable. Semantics:
pkg/scheduler/eventhandlers.go.
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.helpers.pods import is_pod_terminal, pod_group_key
from kube.api.types.core_v1 import Node, Pod
from kube.base.logging import get_logger
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.framework.events import (
    ASSIGNED_POD_ADD,
    ASSIGNED_POD_DELETE,
    ASSIGNED_POD_UPDATE,
    NODE_ADD,
    NODE_DELETE,
    UNSCHEDULED_POD_ADD,
    ClusterEvent,
    ClusterEventWithHint,
    EventResource,
    classify_node_update,
    classify_pod_update,
    cluster_event_for_object_change,
    is_pod_updated,
)
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.nominations import Nominations
from kube.scheduler.queue.scheduling_queue import SchedulingQueue
from kube.scheduler.schedule_one import SchedulingCycle

_MAX_LOGGED_OBJECTS: Final = 1024

_LOG: Final = get_logger(__name__)


class EventHandlers:
    def __init__(
        self,
        cache: SchedulerCache,
        queue: SchedulingQueue,
        nominations: Nominations,
        cycles: Mapping[str, SchedulingCycle],
        gangs: dict[str, dict[str, Pod]],
    ) -> None:
        """``gangs`` maps each PodGroup to its pods. It is the same object as ``FrameworkHandle.gangs``."""
        self._gangs = gangs
        self._cache = cache
        self._queue = queue
        self._nominations = nominations
        self._cycles = cycles
        self._counts_waiting_pods = queue.hints.is_registered(UNSCHEDULED_POD_ADD)
        self._logged: dict[tuple[str, str], None] = {}
        """The (name, UID) of invalid objects that have already been logged."""

    def on_node_changed(self, old: Node | None, new: Node | None, now: float) -> None:
        """Handles a node event. A node with invalid values is ignored, and its previous state stays in the cache."""
        try:
            if new is None:
                assert old is not None
                self._cache.remove_node(old.metadata.name)
            else:
                self._cache.put_node(new)
        except Exception as error:  # noqa: BLE001  # invalid values can cause any error
            self._log_ignored_object("node", old if new is None else new, error)
            return
        if new is None:
            self._queue.requeue_pods_for_event(NODE_DELETE, old, None, now)
        elif old is None:
            self._queue.requeue_pods_for_event(NODE_ADD, None, new, now)
        else:
            action = classify_node_update(old, new)
            if action:
                self._queue.requeue_pods_for_event(ClusterEvent(EventResource.NODE, action), old, new, now)

    def pod_changed(self, old: Pod | None, new: Pod | None, now: float) -> None:
        """Handles a pod event. A pod with invalid values is not scheduled, and its previous state stays in
        the cache.
        """
        pod = old if new is None else new
        assert pod is not None
        if pod.spec.scheduling_group is not None:
            self._update_gang_membership(pod, is_gone=new is None)
        try:
            if new is None or is_pod_terminal(new):
                self._on_pod_removed(pod, now)
            elif new.spec.node_name:
                self._on_assigned_pod(old, new, now)
            elif new.spec.scheduler_name in self._cycles:
                self._on_unassigned_pod(old, new, now)
        except Exception as error:  # noqa: BLE001  # invalid values can cause any error
            self._log_ignored_object("pod", pod, error)

    def object_changed(self, old: Any, new: Any, now: float) -> None:
        """Tells the plugins that an object of a watched kind has changed, and requeues the pods that the
        change may help.
        """
        for cycle in self._cycles.values():
            cycle.framework.notify_plugins_of_change(old, new)
        self._queue.requeue_pods_for_event(cluster_event_for_object_change(old, new), old, new, now)

    def _log_ignored_object(self, kind: str, obj: Node | Pod | None, error: Exception) -> None:
        """Logs an ignored object, once per object."""
        assert obj is not None
        metadata = obj.metadata
        name = f"{metadata.namespace}/{metadata.name}".lstrip("/")
        if (name, metadata.uid) not in self._logged:
            self._logged[name, metadata.uid] = None
            if len(self._logged) > _MAX_LOGGED_OBJECTS:
                del self._logged[next(iter(self._logged))]
            _LOG.error(
                "the scheduler ignores an object that it cannot process", kind=kind, name=name, exc_info=error
            )

    def _update_gang_membership(self, pod: Pod, *, is_gone: bool) -> None:
        key, uid = pod_group_key(pod), pod.metadata.uid
        if key is None:
            return
        if is_gone or is_pod_terminal(pod) or (pod.metadata.deletion_timestamp and not pod.spec.node_name):
            members = self._gangs.get(key, {})
            members.pop(uid, None)
            if not members:
                self._gangs.pop(key, None)
        else:
            self._gangs.setdefault(key, {})[uid] = pod

    def _on_pod_removed(self, pod: Pod, now: float) -> None:
        uid = pod.metadata.uid
        self._queue.delete(uid)
        self._clear_nomination(pod, now)
        if self._cache.get(uid) is not None:
            self._reject_waiting_pod(uid)
            self._cache.remove_pod(uid)
            self._queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, pod, None, now)

    def _on_assigned_pod(self, old: Pod | None, new: Pod, now: float) -> None:
        uid = new.metadata.uid
        self._queue.delete(uid)
        self._nominations.remove_nomination(uid)
        if self._cache.put_pod(new):
            self._queue.requeue_pods_for_event(ASSIGNED_POD_ADD, None, new, now)
        elif old is not None and len(self._queue):
            # Working out what changed in the pod is slow, so do it only if there are unschedulable pods to
            # requeue.
            is_awaited = self._queue.has_unschedulable_pods
            events = (
                classify_pod_update(EventResource.ASSIGNED_POD, old, new)
                if is_awaited
                else (ASSIGNED_POD_UPDATE,)
            )
            for event in events:
                self._queue.requeue_pods_for_event(event, old, new, now)

    def _on_unassigned_pod(self, old: Pod | None, new: Pod, now: float) -> None:
        """Queues a pod that has no node. A pod that is already in the scheduler cache is not queued: either
        it is being bound, or the event is stale.
        """
        uid = new.metadata.uid
        if new.metadata.deletion_timestamp is not None:
            self._queue.delete(uid)
            self._clear_nomination(new, now)
            if self._cache.is_assumed(uid):  # its binding can no longer succeed
                self._reject_waiting_pod(uid)
                self._cache.forget(uid)
                self._queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, new, None, now)
        elif self._cache.get(uid) is not None:
            self._queue.update_in_flight_pod(new, may_help=old is not None and is_pod_updated(old, new))
        else:
            self.load_plugins_for_pod(new)
            known = self._queue.get(uid)
            self._sync_nominated_node(None if known is None else known.pod, new, now)
            if known is not None:
                is_updated = is_pod_updated(known.pod, new)
                events = (
                    classify_pod_update(EventResource.UNSCHEDULED_POD, known.pod, new) if is_updated else ()
                )
                self._queue.update(new, events, now)
                return
            self._queue.add(new, now)
            if self._counts_waiting_pods:
                self._queue.requeue_pods_for_event(UNSCHEDULED_POD_ADD, None, new, now)

    def load_plugins_for_pod(self, pod: Pod) -> None:
        """Loads the plugins that this pod needs and that are not loaded yet."""
        framework = self._cycles[pod.spec.scheduler_name].framework
        if framework.load_plugins_for_pod(pod):
            # Invalidates cached results, which were computed without the new plugins.
            self._cache.columns.structure += 1
            self._queue.hints.register(framework.name, collect_queueing_hints(framework))
            self._counts_waiting_pods = self._queue.hints.is_registered(UNSCHEDULED_POD_ADD)

    def _sync_nominated_node(self, old: Pod | None, new: Pod, now: float) -> None:
        """Syncs the nomination with the pod's status, because other components can also set or clear
        nominatedNodeName.
        """
        before, after = "" if old is None else old.status.nominated_node_name, new.status.nominated_node_name
        if after:
            self._nominations.put(new, after)
        if before and before != after:
            if not after:
                self._nominations.remove_nomination(new.metadata.uid)
            self._requeue_pods_blocked_by_pod(new, now)

    def _clear_nomination(self, pod: Pod, now: float) -> None:
        if pod.metadata.uid in self._nominations:
            self._nominations.remove_nomination(pod.metadata.uid)
            self._requeue_pods_blocked_by_pod(pod, now)

    def _requeue_pods_blocked_by_pod(self, pod: Pod, now: float) -> None:
        """Requeues the pods that may fit once ``pod`` has lost its nomination: those of equal or lower priority."""
        uid, most = pod.metadata.uid, pod.spec.priority or 0

        def could_be_blocked_by_pod(other: Pod) -> bool:
            return (other.spec.priority or 0) <= most and other.metadata.uid != uid

        self._queue.requeue_pods_for_event(ASSIGNED_POD_DELETE, pod, None, now, only=could_be_blocked_by_pod)

    def _reject_waiting_pod(self, uid: str) -> None:
        """Rejects a deleted pod that is waiting for Permit plugins."""
        for cycle in self._cycles.values():
            waiting = cycle.framework.waiting_pods.get(uid)
            if waiting is not None:
                waiting.reject("", "the pod has been deleted")


def collect_queueing_hints(framework: Framework) -> dict[str, tuple[ClusterEventWithHint, ...]]:
    return {
        plugin.name: tuple(plugin.events_to_register())
        for plugin in framework.plugins
        if hasattr(plugin, "events_to_register")
    }
