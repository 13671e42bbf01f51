"""The scheduler's cache: which pod is on which node, including pods that are assumed there.

An assumed pod counts as soon as it is scheduled. Events from the API server confirm or correct the
assumption, and ``forget`` undoes it after a failed binding. An assumption never expires, so resources are
never allocated twice, however far the watch lags. Semantics: pkg/scheduler/backend/cache.
"""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Namespace, Node, Pod
from kube.base.cache import estimate_size_bytes
from kube.client.cache.lister import Lister
from kube.scheduler.cache.affinity_terms import AffinityTermIndex
from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.cache.pod_facts import (
    PodSchedulingProperties,
    PodSchedulingPropertiesCache,
    status_resources_differ_from_spec,
)

_MAX_CHANGE_LOG_POD_BYTES: Final = 64 << 10
"""The size of the largest removed pod that the change log may keep in memory."""


class AssignedPod(Struct, eq=False, gc=False):
    pod: Pod
    facts: PodSchedulingProperties
    node: str
    assumed: bool


class SchedulerCache:
    """The scheduler cache. Nodes and pods may be added in any order. If a call raises, its changes are undone."""

    def __init__(self, watch_namespaces: Callable[[], Lister[Namespace]] = Lister) -> None:
        self.columns = NodeColumns(AffinityTermIndex(watch_namespaces))
        self.facts = PodSchedulingPropertiesCache()
        self._pods: dict[str, AssignedPod] = {}
        self._pods_without_node: dict[str, dict[str, AssignedPod]] = {}
        """Pods whose node is not in the cache."""
        self.priorities: dict[int, int] = {}
        """How many pods have each priority."""

    # Nodes

    def put_node(self, node: Node) -> None:
        name = node.metadata.name
        known = name in self.columns.row_of
        try:
            row = self.columns.put_node(node)
            if not known:
                for assigned in self._pods_without_node.pop(name, {}).values():
                    self.columns.add_pod(row, assigned.pod, assigned.facts)
        except Exception:
            self._rebuild_node_columns()
            raise

    def remove_node(self, name: str) -> None:
        row = self.columns.row_of.get(name)
        if row is None:
            return
        try:
            for uid in tuple(self.columns.pods[row]):
                assigned = self._pods[uid]
                self.columns.remove_pod(row, assigned.pod, assigned.facts)
                self._pods_without_node.setdefault(name, {})[uid] = assigned
            self.columns.remove_node(name)
        except Exception:
            self._rebuild_node_columns(without=name)
            raise

    # Pods

    def assume(self, pod: Pod, facts: PodSchedulingProperties, node: str) -> None:
        """Counts the pod on the node as if it were bound, including the topology labels that binding adds.
        Raises ValueError if the pod is already cached.
        """
        uid = pod.metadata.uid
        if uid in self._pods:
            raise ValueError(f"pod {pod.metadata.namespace}/{pod.metadata.name} is in the cache already")
        row = self.columns.row_of.get(node)
        if row is not None and (topology := self.columns.topology[row]):
            metadata = pod.metadata
            pod = replace(pod, metadata=replace(metadata, labels={**metadata.labels, **topology}))
        self._add_assigned_pod(AssignedPod(pod, facts, node, assumed=True))

    def forget(self, uid: str) -> bool:
        """Removes an assumed pod from the cache. Returns False if its binding was already confirmed or the
        pod was already removed.
        """
        assigned = self._pods.get(uid)
        if assigned is None or not assigned.assumed:
            return False
        self._remove_assigned_pod(uid)
        return True

    def put_pod(self, pod: Pod) -> bool:
        """Adds or updates a pod that is bound to ``spec.nodeName``. Returns whether the pod was previously
        unknown or only assumed.
        """
        uid, node = pod.metadata.uid, pod.spec.node_name
        known = self._pods.get(uid)
        if known is None:
            self._add_assigned_pod(
                AssignedPod(pod, self.facts.get_scheduling_properties(pod), node, assumed=False)
            )
            return True
        facts, was_assumed = self._refresh_scheduling_properties(known, pod), known.assumed
        known.assumed = False
        if known.node == node and known.facts is facts:
            before, known.pod = known.pod, pod
            row = self.columns.row_of.get(node)
            if row is not None:
                self.columns.replace_pod(row, before, pod)
            return was_assumed
        self._remove_assigned_pod(uid)
        self._add_assigned_pod(AssignedPod(pod, facts, node, assumed=False))
        return was_assumed

    def _refresh_scheduling_properties(self, known: AssignedPod, pod: Pod) -> PodSchedulingProperties:
        """Returns the pod's cached ``PodSchedulingProperties``, or new ones if its resource requests or host
        ports changed.
        """
        before, spec = known.pod, pod.spec
        if (
            before.spec.containers is spec.containers
            and before.spec.init_containers is spec.init_containers
            and before.spec.resources is spec.resources
            and not pod.status.node_allocatable_resource_claim_statuses
            and not status_resources_differ_from_spec(pod)
            and not status_resources_differ_from_spec(before)
        ):
            return known.facts
        facts = self.facts.get_scheduling_properties(pod)
        return known.facts if facts.has_same_requests_and_host_ports(known.facts) else facts

    def remove_pod(self, uid: str) -> None:
        """Removes a deleted or terminated pod. Unknown pods are ignored."""
        if uid in self._pods:
            self._remove_assigned_pod(uid)

    def is_assumed(self, uid: str) -> bool:
        assigned = self._pods.get(uid)
        return assigned is not None and assigned.assumed

    def get(self, uid: str) -> AssignedPod | None:
        return self._pods.get(uid)

    def __len__(self) -> int:
        return len(self._pods)

    def __iter__(self) -> Iterator[AssignedPod]:
        return iter(self._pods.values())

    def _add_assigned_pod(self, assigned: AssignedPod) -> None:
        uid = assigned.pod.metadata.uid
        row = self.columns.row_of.get(assigned.node)
        if row is None:
            self._pods_without_node.setdefault(assigned.node, {})[uid] = assigned
        else:
            try:
                self.columns.add_pod(row, assigned.pod, assigned.facts)
            except Exception:
                self._rebuild_node_columns()
                raise
        self._pods[uid] = assigned
        priority = assigned.pod.spec.priority or 0
        self.priorities[priority] = self.priorities.get(priority, 0) + 1

    def _remove_assigned_pod(self, uid: str) -> None:
        assigned = self._pods.pop(uid)
        priority = assigned.pod.spec.priority or 0
        self.priorities[priority] -= 1
        if not self.priorities[priority]:
            del self.priorities[priority]
        row = self.columns.row_of.get(assigned.node)
        if row is not None:
            try:
                self.columns.remove_pod(row, assigned.pod, assigned.facts)
            except Exception:
                self._rebuild_node_columns()
                raise
            # Clear the change log if it would keep a large removed pod in memory.
            if estimate_size_bytes(assigned.pod) > _MAX_CHANGE_LOG_POD_BYTES:
                self.columns.clear_change_log()
            return
        homeless = self._pods_without_node[assigned.node]
        del homeless[uid]
        if not homeless:
            del self._pods_without_node[assigned.node]

    def _rebuild_node_columns(self, without: str = "") -> None:
        """Rebuilds the per-node arrays from the cached nodes and pods after a failed update. The node named
        ``without`` is left out.
        """
        nodes = [node for node in self.columns.nodes if node is not None and node.metadata.name != without]
        self.columns.clear()
        self._pods_without_node.clear()
        self.priorities.clear()
        for node in nodes:
            self.columns.put_node(node)
        for assigned in self._pods.values():
            self._add_assigned_pod(assigned)
