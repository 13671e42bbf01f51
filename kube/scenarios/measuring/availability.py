"""Tracks each workload's ready and desired replicas from watch events. Does no I/O.

A replica counts as ready while it could serve requests: its pod is Ready, is not being deleted, and is on a
node that exists and is powered on. The node is checked directly, because pod status reflects a lost node only
about a minute later.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.pods import DISRUPTION_TARGET, is_mirror_pod, is_pod_ready, is_pod_terminal
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.core_v1 import Pod, ReplicationController
from kube.apimachinery.meta.accessor import controller_of, has_condition
from kube.apimachinery.meta.v1 import OwnerReference
from kube.scenarios.measuring.collector import MIN_UNREADY_SECONDS, WORKLOAD_LABEL
from kube.scenarios.measuring.control_plane import QuorumTracker
from kube.scenarios.measuring.periods import TimeWeightedGauge
from kube.scenarios.names import format_reference, object_reference
from kube.snapshots.marks import ABSENT_OWNER
from kube.why.evidence import PodEvidence, WhyFinding
from kube.why.findings import collect_findings

CONTROLLERS: Final = (Deployment, ReplicaSet, StatefulSet, DaemonSet, ReplicationController)
STARTUP_REASONS: Final = frozenset(
    ("ContainerCreating", "PodInitializing", "NotReady", "Unhealthy", "MissingPods")
)
"""Reasons that ``kube why`` reports even for pods that are starting normally."""
_CRON_JOB_SUFFIX: Final = re.compile(r"-\d{8,10}$")
"""A CronJob appends the scheduled time to the names of its Jobs."""
_MAX_GAPS: Final = 20
_MAX_CAUSES: Final = 5


def is_long_running_workload(obj: Any) -> bool:
    """Returns whether the object is a long-running workload, whose pods should always be ready."""
    owner = controller_of(obj.metadata)
    if isinstance(obj, Pod):
        is_kept = owner is not None and owner.kind in {kind.__name__ for kind in CONTROLLERS}
        return obj.spec.restart_policy in ("", "Always") and not is_kept and not is_mirror_pod(obj)
    return isinstance(obj, CONTROLLERS) and (owner is None or owner.kind != "Deployment")


def find_custom_owner(pod: Pod) -> OwnerReference | None:
    """Returns an owner that is a custom resource. Some operators, such as OLM, recreate pods that they own
    without being their controller.
    """
    return next((each for each in pod.metadata.owner_references if "." in each.api_version), None)


class AvailabilityGapRecord(Struct, kw_only=True):
    """An interval during which a workload has fewer ready replicas than desired."""

    begin: float
    end: float | None = None
    fewest: int
    ready: int = 1
    desired: int = 1
    """``ready`` and ``desired`` are the replica counts from the moment when their ratio was lowest."""
    downtime: float = 0.0
    has_lost: bool = False
    """Whether a ready replica was lost. False if the shortage is only due to new replicas that are not ready yet."""
    causes: dict[str, str] = {}
    """Maps each reason reported by ``kube why`` to its message."""

    @property
    def lowest_ready_ratio(self) -> float:
        return self.ready / self.desired if self.desired else 1.0

    def add_gap_causes(self, found: Iterable[WhyFinding]) -> None:
        """Adds causes to the gap. If there are too many, only the first cause and the most recent causes are kept."""
        self.causes.update({each.reason: each.text for each in found})
        for reason in list(self.causes)[1 : 1 - _MAX_CAUSES]:
            del self.causes[reason]


class WorkloadAvailabilityStats:
    """Availability statistics for one workload. A period with too few ready replicas is added to the totals
    only when it ends.
    """

    def __init__(self, obj: Any, length: float) -> None:
        template = obj if isinstance(obj, Pod) else obj.spec.template
        self.name = object_reference(obj)
        self.kind: str = obj.kind
        self.namespace: str = obj.metadata.namespace
        self.workload: str = template.metadata.labels.get(WORKLOAD_LABEL, "")
        self.initial = self.ready = self.desired = 0
        self.ready_level, self.desired_level = TimeWeightedGauge(length), TimeWeightedGauge(length)
        self.unready: dict[str, Pod] = {}
        """The pods that are not ready, keyed by UID."""
        self.gap: AvailabilityGapRecord | None = None
        self.gaps: list[AvailabilityGapRecord] = []
        """The worst intervals so far in which fewer replicas were ready than desired."""
        self.gap_count = 0
        self.fewest: int | None = None
        self.lowest = 1.0
        self.downtime = self.recovery = 0.0
        self.stopped = 0.0
        self.has_started = False
        """Whether the workload has been fully ready, or was in the cluster from the beginning."""
        self.is_temporary = False
        """Whether the scenario gives it a lifetime, so that its deletion is no loss."""
        self._since = 0.0

    def update_counts(self, now: float, ready: int, desired: int) -> None:
        gap = self.gap
        if gap is not None:
            if not self.ready:
                gap.downtime += now - self._since
            # a briefer shortage of replicas only means that new pods are starting
            if now - gap.begin >= MIN_UNREADY_SECONDS:
                self._update_lowest_ready_ratio(gap)
        if self.has_started and not self.desired:
            self.stopped += now - self._since
        self.has_started = (self.has_started or 0 < desired <= ready) and (
            desired > 0 or not self.is_temporary
        )
        if self.has_started:
            self.fewest = ready if self.fewest is None else min(self.fewest, ready)
        is_loss = ready < self.ready
        self.ready, self.desired, self._since = ready, desired, now
        self.ready_level.set(now, ready)
        self.desired_level.set(now, desired)
        if ready < desired:
            gap = self.gap = gap or AvailabilityGapRecord(begin=now, fewest=desired)
            if is_loss:
                gap.has_lost = True
                self._update_lowest_ready_ratio(gap)
        elif gap is not None:
            self.gap, gap.end = None, now
            if now - gap.begin < MIN_UNREADY_SECONDS:
                # The shortage was so brief that the desired count may just have been outdated, as happens for
                # DaemonSets.
                gap.ready, gap.desired = gap.fewest, desired
            if gap.lowest_ready_ratio < 1 and (gap.has_lost or gap.causes.keys() - STARTUP_REASONS):
                self._record_availability_gap(gap, now)

    def finish(self, now: float) -> None:
        """Ends the measurement."""
        self.update_counts(now, self.ready, self.desired)
        # Replicas that are still not ready count as a gap, even if they are only starting up.
        if self.gap is not None:
            self._update_lowest_ready_ratio(self.gap)
            self._record_availability_gap(self.gap, now)

    def _update_lowest_ready_ratio(self, gap: AvailabilityGapRecord) -> None:
        gap.fewest = min(gap.fewest, self.ready)
        if self.ready / self.desired < gap.lowest_ready_ratio:
            gap.ready, gap.desired = self.ready, self.desired

    def _record_availability_gap(self, gap: AvailabilityGapRecord, now: float) -> None:
        self.gap_count += 1
        self.fewest = gap.fewest if self.fewest is None else min(self.fewest, gap.fewest)
        self.lowest = min(self.lowest, gap.lowest_ready_ratio)
        self.downtime += gap.downtime
        self.recovery = max(self.recovery, now - gap.begin)
        self.gaps.append(gap)
        if len(self.gaps) > _MAX_GAPS:
            self.gaps.remove(max(self.gaps[:-1], key=lambda each: (each.lowest_ready_ratio, -each.downtime)))


class ReplicaLoss(Struct):
    """The ready replicas that a workload has lost during an observation window."""

    before: int
    fewest: int
    gap: AvailabilityGapRecord


Losses = dict[WorkloadAvailabilityStats, ReplicaLoss]


class AvailabilityTracker:
    """Tracks the availability of all workloads. ``now`` arguments are seconds since the start of the run."""

    def __init__(self, length: float, tasks: Collection[str] = (), temporary: Collection[str] = ()) -> None:
        """``length`` is the seconds per data point of a time series. ``tasks`` names the scenario's workloads
        that run as short-lived pods without a controller, and ``temporary`` those that have a lifetime.
        """
        self.workloads: dict[str, WorkloadAvailabilityStats] = {}
        self.unexplained: dict[WorkloadAvailabilityStats, None] = {}
        """The workloads that lack ready replicas, and whose pods have changed since the cause was last diagnosed."""
        self.windows: dict[object, Losses] = {}
        """For each ongoing operation, such as a node drain, all replicas lost since its start. Callers add
        and remove the entries.
        """
        self.epoch = 0.0
        """The cluster's wall-clock time at the start of the run."""
        self.quorum = QuorumTracker()
        self.readiness_listeners: dict[str, Callable[[float, Pod, bool], None]] = {}
        """Maps a workload to a function that is called when one of its replicas becomes ready or unready."""
        self._length = length
        self._tasks = tasks
        self._temporary = temporary
        self._owners: dict[str, WorkloadAvailabilityStats] = {}
        """Maps each controller's UID to its workload."""
        self._pods: dict[str, tuple[WorkloadAvailabilityStats, bool]] = {}
        """Maps each pod's UID to its workload and whether the pod counts as ready."""
        self._on_node: dict[str, dict[str, Pod]] = defaultdict(dict)
        self._lost_nodes: dict[str, WhyFinding] = {}
        """The lost nodes. Their pods count as not ready regardless of pod status."""

    def record_initial_state(self, epoch: float) -> None:
        """Records the initial ready counts. Call this after all existing objects have been reported."""
        self.epoch = epoch
        for replicas in self.workloads.values():
            replicas.initial = replicas.ready
            if replicas.ready:
                replicas.has_started = True
                replicas.fewest = replicas.ready

    def on_controller_change(self, now: float, old: Any, new: Any) -> None:
        """Handles a change to an object of a kind in CONTROLLERS. ``old`` is None for a creation, and ``new``
        is None for a deletion.
        """
        obj = new or old
        if not is_long_running_workload(obj):
            owner = controller_of(obj.metadata)
            assert owner is not None
            if parent := self._owners.get(owner.uid):
                self._owners[obj.metadata.uid] = parent
        else:
            replicas = self._owners[obj.metadata.uid] = self._get_or_create_stats(obj)
            desired = obj.status.desired_number_scheduled if isinstance(obj, DaemonSet) else obj.spec.replicas
            is_wanted = new is not None and not obj.metadata.deletion_timestamp
            self._update_counts(now, replicas, replicas.ready, desired if is_wanted else 0)
        if new is None:
            self._owners.pop(obj.metadata.uid, None)

    def on_pod_change(self, now: float, old: Pod | None, new: Pod | None) -> None:
        pod = new or old
        assert pod is not None
        uid, node = pod.metadata.uid, pod.spec.node_name
        replicas, was_ready = self._pods.get(uid) or (self._find_pod_workload(pod), False)
        if replicas is None:
            return
        is_leaving = new is None or pod.metadata.deletion_timestamp is not None
        is_ready = not is_leaving and is_pod_ready(pod) and node not in self._lost_nodes
        self._pods[uid], self._on_node[node][uid] = (replicas, is_ready), pod
        if old is not None and old.spec.node_name != node:
            self._on_node[old.spec.node_name].pop(uid, None)
        if new is None:
            del self._pods[uid], self._on_node[node][uid]
        if is_ready or new is None or (is_pod_terminal(pod) and replicas.kind != "Pod"):
            replicas.unready.pop(uid, None)
        else:
            replicas.unready[uid] = pod
        desired = replicas.desired
        if replicas.kind == "Pod":  # a bare pod counts as one desired replica until the user deletes it
            desired = int(not is_leaving or has_condition(pod.status.conditions, DISRUPTION_TARGET))
        self._update_counts(now, replicas, replicas.ready + is_ready - was_ready, desired)
        if is_ready != was_ready and (listener := self.readiness_listeners.get(replicas.name)):
            listener(now, pod, is_ready)
        if was_ready and not is_ready:
            self._record_ready_replica_loss(now, replicas, pod)

    def record_node_failure(self, now: float, name: str, loss: WhyFinding | None) -> None:
        """Records that a node was lost or has recovered. ``loss`` is the cause (power loss or removal), or
        None for a recovery.
        """
        if self._lost_nodes.get(name) == loss:
            return
        if loss is None:
            del self._lost_nodes[name]
        else:
            self._lost_nodes[name] = loss
        self.quorum.record_power(now, name, is_off=loss is not None)
        for pod in list(self._on_node[name].values()):
            self.on_pod_change(now, pod, pod)

    def get_workload_readiness(self, pod: Pod) -> tuple[str, int]:
        """Returns the name of the pod's workload and its ready replica count. The count is 0 if this pod is
        not ready.
        """
        replicas, is_ready = self._pods.get(pod.metadata.uid, (None, False))
        return ("", 0) if replicas is None else (replicas.name, replicas.ready if is_ready else 0)

    def name_workload(self, pod: Pod) -> str:
        """Returns a reference to the object that a user would call the pod's workload, whether or not its
        controller runs here.
        """
        owner = controller_of(pod.metadata)
        if owner is not None and owner.uid in self._owners:
            return self._owners[owner.uid].name
        owner = owner or find_custom_owner(pod)
        if is_mirror_pod(pod):
            kind, name = "static", pod.metadata.name.removesuffix(f"-{pod.spec.node_name}")
        elif owner is not None:
            kind, name = owner.kind, owner.name
        else:
            kind, _, name = pod.metadata.annotations.get(ABSENT_OWNER, f"Pod/{pod.metadata.name}").partition(
                "/"
            )
        if kind == "Job" and _CRON_JOB_SUFFIX.search(name):
            kind, name = "CronJob", _CRON_JOB_SUFFIX.sub("", name)
        return format_reference(pod.metadata.namespace, kind, name)

    def _find_pod_workload(self, pod: Pod) -> WorkloadAvailabilityStats | None:
        owner = controller_of(pod.metadata)
        if owner is not None and owner.uid in self._owners:
            return self._owners[owner.uid]
        is_task = pod.metadata.labels.get(WORKLOAD_LABEL) in self._tasks
        return (
            None
            if is_task or is_pod_terminal(pod) or not is_long_running_workload(pod)
            else self._get_or_create_stats(pod)
        )

    def _get_or_create_stats(self, obj: Any) -> WorkloadAvailabilityStats:
        name = object_reference(obj)
        if name not in self.workloads:
            self.workloads[name] = WorkloadAvailabilityStats(obj, self._length)
            self.workloads[name].is_temporary = self.workloads[name].workload in self._temporary
        return self.workloads[name]

    def _update_counts(
        self, now: float, replicas: WorkloadAvailabilityStats, ready: int, desired: int
    ) -> None:
        if (ready, desired) != (replicas.ready, replicas.desired):
            replicas.update_counts(now, ready, desired)
        if replicas.gap is not None:
            self.unexplained[replicas] = None

    def _record_ready_replica_loss(self, now: float, replicas: WorkloadAvailabilityStats, pod: Pod) -> None:
        """Records that a replica is no longer ready."""
        gap = replicas.gap
        if gap is None:
            return
        # Find a provisional reason now, because the pod may be gone before the full diagnosis runs.
        gone = self._lost_nodes.get(pod.spec.node_name)
        found = (gone,) if gone else collect_findings(PodEvidence(pod, self.epoch + now))[:1]
        if not found and pod.metadata.uid not in self._pods:
            found = (WhyFinding("Deleted", "The pod was deleted."),)
        if replicas.kind == "Pod" and pod.metadata.deletion_timestamp is not None:
            found += (WhyFinding("NoController", "No controller that runs here creates the pod again."),)
        gap.add_gap_causes(found)
        for losses in self.windows.values():
            loss = losses.setdefault(replicas, ReplicaLoss(replicas.ready + 1, replicas.ready, gap))
            loss.fewest, loss.gap = min(loss.fewest, replicas.ready), gap
