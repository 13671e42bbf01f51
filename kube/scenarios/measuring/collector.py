"""Collects pod and node statistics from watch events. Does no I/O.

Per-pod state is kept only while the pod exists, so memory does not grow with the length of a run.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from enum import Enum
from typing import Final

from kube.api.helpers.nodes import ZONE_LABEL, is_node_ready
from kube.api.helpers.pods import (
    DISRUPTION_TARGET,
    FAILED,
    PENDING,
    POD_SCHEDULED,
    SUCCEEDED,
    is_mirror_pod,
    is_pod_ready,
)
from kube.api.helpers.resources import Amounts, add_amounts, pod_requests, to_amounts
from kube.api.types.core_v1 import Node, Pod, PodCondition
from kube.apimachinery.meta.accessor import controller_of, find_condition
from kube.apimachinery.quantity import NANO
from kube.scenarios.measuring.periods import (
    PERIODS,
    DurationHistogram,
    PeriodCounter,
    TimeWeightedGauge,
)

WORKLOAD_LABEL: Final = "simulate.kube-actors.dev/workload"
"""The pod label that names the scenario workload the pod belongs to."""
MIN_UNREADY_SECONDS: Final = 1.0
"""Unready intervals shorter than this many seconds are ignored, because the pod is just starting or stopping."""


class PodStage(Enum):
    """A pod's lifecycle stage. The members are in the order in which the chart stacks them."""

    READY = "ready"
    """The pod is running and ready."""
    UNREADY = "running, but not ready"
    """The pod is running, but not ready."""
    STARTING = "starting"
    """The pod has a node, but is not running yet."""
    WAITING = "waiting for a node"
    """The pod is not scheduled yet."""
    ENDED = "ended"
    """The pod has finished or was deleted."""


def classify_pod_stage(pod: Pod) -> PodStage:
    phase = pod.status.phase
    if phase in (SUCCEEDED, FAILED):
        return PodStage.ENDED
    if not pod.spec.node_name:
        return PodStage.WAITING
    if phase == PENDING:
        return PodStage.STARTING
    return PodStage.READY if is_pod_ready(pod) else PodStage.UNREADY


class WorkloadPodStats:
    """Statistics for the pods of one workload."""

    def __init__(self) -> None:
        self.created = self.restarts = 0
        self.succeeded = self.failed = 0
        """Counts of pods that terminated on their own rather than being deleted."""
        self.waits = DurationHistogram()
        """How long pods waited for a node."""
        self.waits_then: dict[int, DurationHistogram] = defaultdict(DurationHistogram)
        """How long pods waited for a node, grouped by the time interval in which each pod was created."""
        self.disruptions: Counter[str] = Counter()
        """Counts of disrupted pods, keyed by the reason in their DisruptionTarget condition."""
        self.unready = 0
        """The number of pods that were not ready at some point."""
        self.unready_seconds = self.longest_unready = 0.0
        self.refused = 0
        self.refusal = ""
        """The API server's most recent error message for a rejected object."""

    def record_rejection(self, message: str) -> None:
        self.refused += 1
        self.refusal = message


class NodeRecord:
    """A node's readiness and utilization over time. Utilization is the highest requested fraction among the
    node's resources.
    """

    def __init__(self, length: float) -> None:
        self.zone = ""
        self.is_ready = False
        self.is_open = False
        """Whether the node is ready and not cordoned."""
        self.allocatable: Amounts = {}
        self.requested: Amounts = {}
        self.movable_pods = 0
        """The pods that keep the node in use. Those of DaemonSets and static pods don't."""
        self.fullness = TimeWeightedGauge(length)
        self.readiness = TimeWeightedGauge(length)
        self.presence = TimeWeightedGauge(length)

    def update(self, now: float) -> None:
        share = 0.0
        for name, amount in self.requested.items():
            if amount and (room := self.allocatable.get(name)):
                share = max(share, amount / room)
        self.fullness.set(now, share)
        self.readiness.set(now, float(self.is_ready))


class StatsCollector:
    """Collects pod and node statistics. ``now`` arguments are seconds since the start of the run."""

    def __init__(
        self,
        duration: float,
        workloads: Iterable[str] = (),
        name_workload: Callable[[Pod], str] = lambda _: "",
    ) -> None:
        """``workloads`` determines the order of the workload records. ``name_workload`` is called for pods
        that belong to none of the scenario's workloads.
        """
        self._name_workload = name_workload
        self._names: dict[str, str] = {}
        """Maps the UID of each such pod to its workload, so that it stays there if its owner is deleted."""
        self.length = length = duration / PERIODS
        """The seconds that each data point of a time series covers."""
        self.stages = {each: TimeWeightedGauge(length) for each in PodStage}
        self.bound = PeriodCounter(length)
        self.turned_away = PeriodCounter(length)
        """Counts of scheduling attempts that found no node."""
        self.workloads: dict[str, WorkloadPodStats] = defaultdict(WorkloadPodStats)
        self.workloads.update({name: WorkloadPodStats() for name in workloads})
        self.nodes: dict[str, NodeRecord] = {}
        self.nodes_in_use = TimeWeightedGauge(length)
        self.requested: dict[str, TimeWeightedGauge] = defaultdict(lambda: TimeWeightedGauge(length))
        self.allocatable: dict[str, TimeWeightedGauge] = defaultdict(lambda: TimeWeightedGauge(length))
        """Each resource's total allocatable amount on the nodes that are ready and not cordoned.
        ``self.requested`` holds the amounts requested on those nodes.
        """
        self.waiting: dict[str, float] = {}
        """Maps each unscheduled pod's UID to its creation time."""
        self.unready: dict[str, float] = {}
        """Maps each unready pod's UID to the time it became unready. It includes only pods that are running,
        or that can't start because their node is lost.
        """
        self.has_begun = True
        """False while the initial list of pods is being processed."""
        self._were_unready: set[str] = set()
        self._starting: dict[str, Pod] = {}

    def on_pod_change(self, now: float, old: Pod | None, new: Pod | None) -> None:
        """Handles the creation (``old`` is None), update or deletion (``new`` is None) of a pod."""
        pod = new if new is not None else old
        assert pod is not None
        record = self.workloads[self.get_workload_name(pod)]
        before, after = (
            None if old is None else classify_pod_stage(old),
            None if new is None else classify_pod_stage(new),
        )
        if old is None and not self.has_begun:  # the pod predates the run, so don't count it as newly created
            old = pod
            self._update_node_requests(now, None, pod)
            if after is PodStage.WAITING:
                self.waiting[pod.metadata.uid] = now
        elif old is None:
            record.created += 1
            self.waiting[pod.metadata.uid] = now
        if before is not after:
            self._record_stage_change(now, record, before, after, pod)
        if pod.metadata.uid in self.waiting and (new is None or new.spec.node_name):
            self.record_scheduling_wait_time(now, pod)
            if new is not None:
                self.bound.add(now)
        self._update_node_requests(now, old, new)
        if before is not after:
            self._track_readiness(now, pod, after)
        if new is not None and new.status is not (None if old is None else old.status):
            self._record_status_change(now, record, old, new)
        if new is None:
            self._names.pop(pod.metadata.uid, None)

    def get_workload_name(self, pod: Pod) -> str:
        name = pod.metadata.labels.get(WORKLOAD_LABEL) or self._names.get(pod.metadata.uid)
        if name is None:
            name = self._names[pod.metadata.uid] = self._name_workload(pod)
        return name

    def _record_stage_change(
        self, now: float, record: WorkloadPodStats, before: PodStage | None, after: PodStage | None, pod: Pod
    ) -> None:
        if before is not None:
            self.stages[before].add(now, -1)
        if after is not None:
            self.stages[after].add(now, 1)
        if after is PodStage.ENDED and pod.metadata.deletion_timestamp is None and self.has_begun:
            if pod.status.phase == SUCCEEDED:
                record.succeeded += 1
            elif not _is_deleted_by_pod_gc(pod):
                record.failed += 1

    def record_scheduling_wait_time(self, now: float, pod: Pod) -> None:
        """Records the pod's scheduling wait, once it is bound or has stopped waiting for another reason."""
        since = self.waiting.pop(pod.metadata.uid)
        record = self.workloads[self.get_workload_name(pod)]
        record.waits.add(now - since)
        record.waits_then[min(int(since / self.length), PERIODS - 1)].add(now - since)

    def _track_readiness(self, now: float, pod: Pod, current: PodStage | None) -> None:
        uid = pod.metadata.uid
        if current is PodStage.STARTING:
            self._starting[uid] = pod
        else:
            self._starting.pop(uid, None)
        is_stranded = current is PodStage.STARTING and not self._get_node_record(pod.spec.node_name).is_ready
        if current is PodStage.UNREADY or is_stranded:
            self.unready.setdefault(uid, now)
        else:
            self.end_unready_interval(now, pod)
        if current is None:
            self._were_unready.discard(uid)

    def end_unready_interval(self, now: float, pod: Pod) -> bool:
        """Closes the pod's unready interval, because it became ready, was deleted, or the run ended. Returns
        whether the interval was long enough to count.
        """
        seconds = now - self.unready.pop(pod.metadata.uid, now)
        if seconds < MIN_UNREADY_SECONDS:
            return False
        record = self.workloads[self.get_workload_name(pod)]
        record.unready += pod.metadata.uid not in self._were_unready
        self._were_unready.add(pod.metadata.uid)
        record.unready_seconds += seconds
        record.longest_unready = max(record.longest_unready, seconds)
        return True

    def _record_status_change(self, now: float, record: WorkloadPodStats, old: Pod | None, new: Pod) -> None:
        """Counts the scheduling failures, restarts and disruptions that are new in the pod's status."""
        status = new.status
        scheduled = find_condition(status.conditions, POD_SCHEDULED)
        if is_unschedulable(scheduled) and (
            old is None or scheduled != find_condition(old.status.conditions, POD_SCHEDULED)
        ):
            self.turned_away.add(now)
        record.restarts += _restart_count(new) - (0 if old is None else _restart_count(old))
        disrupted = find_condition(status.conditions, DISRUPTION_TARGET)
        if disrupted is not None and disrupted.status == "True":
            known = None if old is None else find_condition(old.status.conditions, DISRUPTION_TARGET)
            owner = controller_of(new.metadata)
            is_usual = _is_deleted_by_pod_gc(new) and owner is not None and owner.kind == "DaemonSet"
            if (known is None or known.status != "True") and not is_usual:
                record.disruptions[disrupted.reason] += 1

    # ---- nodes

    def _update_node_requests(self, now: float, old: Pod | None, new: Pod | None) -> None:
        before, after = _node_name_unless_finished(old), _node_name_unless_finished(new)
        if before == after and (old is None or new is None or _is_same_load(old, new)):
            return
        for name, pod, sign in ((before, old, -1), (after, new, 1)):
            if name and pod is not None:
                wanted = {resource: sign * amount for resource, amount in pod_requests(pod).items()}
                wanted["pods"] = sign * NANO
                node = self._get_node_record(name)
                add_amounts(node.requested, wanted)
                node.update(now)
                if node.is_open:
                    _add_resource_amounts(now, self.requested, wanted)
                owner = controller_of(pod.metadata)
                if not is_mirror_pod(pod) and (owner is None or owner.kind != "DaemonSet"):
                    was_in_use = node.movable_pods > 0
                    node.movable_pods += sign
                    self.nodes_in_use.add(now, (node.movable_pods > 0) - was_in_use)

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        """Handles the creation, update or deletion of a node."""
        known = new if new is not None else old
        assert known is not None
        node = self._get_node_record(known.metadata.name)
        if old is None or new is None:
            node.presence.set(now, float(new is not None))
        is_ready = new is not None and is_node_ready(new)
        is_same = old is not None and new is not None and old.status.allocatable == new.status.allocatable
        is_open = is_ready and not known.spec.unschedulable
        if is_same and (is_ready, is_open) == (node.is_ready, node.is_open):
            return
        if node.is_open:
            _add_resource_amounts(now, self.allocatable, node.allocatable, -1)
            _add_resource_amounts(now, self.requested, node.requested, -1)
        node.is_ready, node.zone = is_ready, known.metadata.labels.get(ZONE_LABEL, "")
        node.allocatable = to_amounts(known.status.allocatable)
        node.is_open = is_open
        if is_open:
            _add_resource_amounts(now, self.allocatable, node.allocatable)
            _add_resource_amounts(now, self.requested, node.requested)
        node.update(now)
        for pod in [each for each in self._starting.values() if each.spec.node_name == known.metadata.name]:
            self._track_readiness(now, pod, PodStage.STARTING)

    def _get_node_record(self, name: str) -> NodeRecord:
        if name not in self.nodes:
            self.nodes[name] = NodeRecord(self.length)
        return self.nodes[name]


def is_unschedulable(scheduled: PodCondition | None) -> bool:
    """Returns whether the PodScheduled condition says that the scheduler found no node."""
    return scheduled is not None and scheduled.status == "False" and scheduled.reason == "Unschedulable"


def container_start_error(pod: Pod) -> str:
    """Returns why a container of the pod can't start, or an empty string if all are running or starting normally."""
    for each in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        waiting = each.state.waiting
        if waiting is not None and waiting.reason not in ("ContainerCreating", "PodInitializing"):
            return f"{waiting.reason}: {waiting.message}"
    return ""


def _is_deleted_by_pod_gc(pod: Pod) -> bool:
    """Returns whether PodGC is deleting the pod because its node was removed."""
    disrupted = find_condition(pod.status.conditions, DISRUPTION_TARGET)
    return disrupted is not None and disrupted.reason == "DeletionByPodGC"


def _restart_count(pod: Pod) -> int:
    return sum([each.restart_count for each in pod.status.container_statuses])


def _is_same_load(old: Pod, new: Pod) -> bool:
    return (
        old.spec is new.spec or old.spec == new.spec
    ) and old.metadata.owner_references == new.metadata.owner_references


def _node_name_unless_finished(pod: Pod | None) -> str:
    """Returns the name of the node whose resources the pod uses, or an empty string."""
    return "" if pod is None or pod.status.phase in (SUCCEEDED, FAILED) else pod.spec.node_name


def _add_resource_amounts(
    now: float, levels: dict[str, TimeWeightedGauge], more: Amounts, sign: int = 1
) -> None:
    for name, amount in more.items():
        levels[name].add(now, sign * amount / NANO)
