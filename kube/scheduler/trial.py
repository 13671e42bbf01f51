"""Checks whether a pod would fit on a node if some of the node's pods were removed."""

import numpy as np

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.cache.columns import RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.framework.status import SUCCESS, Status


class PreemptionDryRun:
    """Simulates pod removals in the scheduler cache. The caller must add removed pods back before other code
    reads the cache.
    """

    def __init__(self, framework: Framework, cache: SchedulerCache, state: CycleState, info: PodInfo) -> None:
        self.info = info
        self.cache = cache
        self._columns = cache.columns
        self.state = state
        self._filters = framework.get_active_filters(state.skip_filter)
        self._pod_dependent_filters = (*self._filters.by_row, *self._filters.by_pods)
        self.signature = None if self._filters.extensions else framework.pod_signature(info)
        """The cache key for this pod's filter results. None if the results can't be shared, for example
        because they depend on other nodes.
        """

    def has_lower_priority_pods(self) -> bool:
        """Returns whether any pod in the cluster has a lower priority than the pod being scheduled."""
        return any(priority < (self.info.pod.spec.priority or 0) for priority in self.cache.priorities)

    def node_name(self, row: int) -> str:
        return self._columns.names[row]

    def pods_on_node(self, row: int) -> tuple[Pod, ...]:
        return tuple(self._columns.pods[row].values())

    def remove_pod(self, row: int, pod: Pod) -> None:
        assigned = self.cache.get(pod.metadata.uid)
        assert assigned is not None
        self._columns.remove_pod(row, pod, assigned.facts)
        for plugin in self._filters.extensions:
            plugin.remove_pod(self.state, self.info, pod, row)

    def add_pod(self, row: int, pod: Pod) -> None:
        assigned = self.cache.get(pod.metadata.uid)
        assert assigned is not None
        self._columns.add_pod(row, pod, assigned.facts)
        for plugin in self._filters.extensions:
            plugin.add_pod(self.state, self.info, pod, row)

    def run_filters(self, row: int) -> Status:
        """Returns the status of the first filter plugin that rejects the node, or success."""
        state, info = self.state, self.info
        for plugin in self._filters.all:
            if plugin.filter_row(state, info, self._columns, row):
                view = RowView(self._columns, np.array([row]))
                code = plugin.codes_of(state, info, view).item(0)
                return plugin.status_of(state, info, code).said_by(plugin.name)
        return SUCCESS

    def pod_still_fits_node(self, row: int) -> bool:
        """Returns whether the pod still fits the node after the node's pods have changed. Only the filters
        that depend on those pods are rerun, so ``run_filters`` must already have succeeded for the node.
        """
        state, info, columns = self.state, self.info, self._columns
        for plugin in self._pod_dependent_filters:  # noqa: SIM110  # any() takes twice as long
            if plugin.filter_row(state, info, columns, row):
                return False
        return True
