"""Measures what happens to pods and nodes, from the changes that a watch reports. Pure.

Only pods that exist have an entry of their own, so the size does not grow with the length of a run.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from enum import Enum
from typing import Final

from kube.api.helpers.nodes import ZONE_LABEL, is_node_ready
from kube.api.helpers.pods import DISRUPTION_TARGET, FAILED, PENDING, POD_SCHEDULED, SUCCEEDED, is_pod_ready
from kube.api.helpers.resources import Amounts, add_amounts, amounts, pod_requests
from kube.api.types.core_v1 import Node, Pod, PodCondition
from kube.apimachinery.meta.accessor import controller_of, find_condition
from kube.apimachinery.quantity import NANO
from kube.simulation.scenario.measuring.periods import PERIODS, Counts, Level, Spread

WORKLOAD_LABEL: Final = "simulate.kube-actors.dev/workload"
"""A label of pods: the workload of the scenario to which they belong."""
BLINK: Final = 1.0
"""A pod that is not ready for fewer seconds is only starting or stopping, and is not counted."""


class Stage(Enum):
    """Where a pod is in its life. The order is that of the layers in the chart."""

    READY = "ready"
    UNREADY = "running, but not ready"
    STARTING = "starting"
    WAITING = "waiting for a node"
    ENDED = "ended"


def stage(pod: Pod) -> Stage:
    phase = pod.status.phase
    if phase in (SUCCEEDED, FAILED):
        return Stage.ENDED
    if not pod.spec.node_name:
        return Stage.WAITING
    if phase == PENDING:
        return Stage.STARTING
    return Stage.READY if is_pod_ready(pod) else Stage.UNREADY


class WorkloadRecord:
    """What happened to the pods of a workload."""

    def __init__(self) -> None:
        self.created = self.restarts = 0
        self.succeeded = self.failed = 0
        """Pods that ended by themselves, not because they were deleted."""
        self.waits = Spread()
        """How long pods waited for a node."""
        self.waits_then: dict[int, Spread] = defaultdict(Spread)
        """The same by the period in which the pods were created."""
        self.disruptions: Counter[str] = Counter()
        """Pods that had to leave their node, by upstream's reason."""
        self.unready = 0
        """Pods that were not ready at some time."""
        self.unready_seconds = self.longest_unready = 0.0
        self.refused = 0
        self.refusal = ""
        """The API server's last message about an object that it did not accept."""

    def refuse(self, message: str) -> None:
        self.refused += 1
        self.refusal = message


class NodeRecord:
    """How full a node is: the share of its scarcest resource that pods request."""

    def __init__(self, length: float) -> None:
        self.zone = ""
        self.is_ready = False
        self.is_open = False
        """Whether it is ready and not cordoned."""
        self.allocatable: Amounts = {}
        self.requested: Amounts = {}
        self.fullness = Level(length)
        self.readiness = Level(length)
        self.presence = Level(length)

    def update(self, now: float) -> None:
        share = 0.0
        for name, amount in self.requested.items():
            if amount and (room := self.allocatable.get(name)):
                share = max(share, amount / room)
        self.fullness.set(now, share)
        self.readiness.set(now, float(self.is_ready))


class Collector:
    """``now`` is always the number of seconds since the beginning of the run."""

    def __init__(self, duration: float, workloads: Iterable[str] = ()) -> None:
        """The records of ``workloads`` have this order."""
        self.length = length = duration / PERIODS
        """The seconds of a period."""
        self.stages = {each: Level(length) for each in Stage}
        self.bound = Counts(length)
        self.turned_away = Counts(length)
        """Attempts to schedule a pod that found no node."""
        self.workloads: dict[str, WorkloadRecord] = defaultdict(WorkloadRecord)
        self.workloads.update({name: WorkloadRecord() for name in workloads})
        self.nodes: dict[str, NodeRecord] = {}
        self.requested: dict[str, Level] = defaultdict(lambda: Level(length))
        self.allocatable: dict[str, Level] = defaultdict(lambda: Level(length))
        """Both are sums over the nodes that are ready and not cordoned, by resource."""
        self.waiting: dict[str, float] = {}
        """When each pod without a node was created, by uid."""
        self.unready: dict[str, float] = {}
        """Since when pods are not ready, by uid: those that run, and those that can't start on a lost node."""
        self.has_begun = True
        """False while the pods are reported that exist at the beginning."""
        self._were_unready: set[str] = set()
        self._starting: dict[str, Pod] = {}

    def pod(self, now: float, old: Pod | None, new: Pod | None) -> None:
        """A pod was created (``old`` is None), changed or deleted (``new`` is None)."""
        pod = new if new is not None else old
        assert pod is not None
        record = self.workloads[pod.metadata.labels.get(WORKLOAD_LABEL, "")]
        before, after = None if old is None else stage(old), None if new is None else stage(new)
        if old is None and not self.has_begun:  # it comes from a snapshot, with a past that does not count
            old = pod
            self._occupy(now, None, pod)
            if after is Stage.WAITING:
                self.waiting[pod.metadata.uid] = now
        elif old is None:
            record.created += 1
            self.waiting[pod.metadata.uid] = now
        if before is not after:
            self._move(now, record, before, after, pod)
        if pod.metadata.uid in self.waiting and (new is None or new.spec.node_name):
            self.end_wait(now, pod)
            if new is not None:
                self.bound.add(now)
        self._occupy(now, old, new)
        if before is not after:
            self._follow_readiness(now, pod, after)
        if new is not None and new.status is not (None if old is None else old.status):
            self._judge(now, record, old, new)

    def _move(
        self, now: float, record: WorkloadRecord, before: Stage | None, after: Stage | None, pod: Pod
    ) -> None:
        if before is not None:
            self.stages[before].add(now, -1)
        if after is not None:
            self.stages[after].add(now, 1)
        if after is Stage.ENDED and pod.metadata.deletion_timestamp is None and self.has_begun:
            if pod.status.phase == SUCCEEDED:
                record.succeeded += 1
            elif not _is_collected(pod):
                record.failed += 1

    def end_wait(self, now: float, pod: Pod) -> None:
        """The pod has a node, or waits no longer for another reason."""
        since = self.waiting.pop(pod.metadata.uid)
        record = self.workloads[pod.metadata.labels.get(WORKLOAD_LABEL, "")]
        record.waits.add(now - since)
        record.waits_then[min(int(since / self.length), PERIODS - 1)].add(now - since)

    def _follow_readiness(self, now: float, pod: Pod, current: Stage | None) -> None:
        uid = pod.metadata.uid
        if current is Stage.STARTING:
            self._starting[uid] = pod
        else:
            self._starting.pop(uid, None)
        is_stranded = current is Stage.STARTING and not self._node(pod.spec.node_name).is_ready
        if current is Stage.UNREADY or is_stranded:
            self.unready.setdefault(uid, now)
        else:
            self.end_unready(now, pod)
        if current is None:
            self._were_unready.discard(uid)

    def end_unready(self, now: float, pod: Pod) -> bool:
        """The pod is ready or gone, or the run ends. Returns whether it was not ready until now."""
        seconds = now - self.unready.pop(pod.metadata.uid, now)
        if seconds < BLINK:
            return False
        record = self.workloads[pod.metadata.labels.get(WORKLOAD_LABEL, "")]
        record.unready += pod.metadata.uid not in self._were_unready
        self._were_unready.add(pod.metadata.uid)
        record.unready_seconds += seconds
        record.longest_unready = max(record.longest_unready, seconds)
        return True

    def _judge(self, now: float, record: WorkloadRecord, old: Pod | None, new: Pod) -> None:
        """Count refusals of the scheduler, restarts and disruptions that the status reports for the first time."""
        status = new.status
        scheduled = find_condition(status.conditions, POD_SCHEDULED)
        if is_refusal(scheduled) and (
            old is None or scheduled != find_condition(old.status.conditions, POD_SCHEDULED)
        ):
            self.turned_away.add(now)
        record.restarts += _restarts(new) - (0 if old is None else _restarts(old))
        disrupted = find_condition(status.conditions, DISRUPTION_TARGET)
        if disrupted is not None and disrupted.status == "True":
            known = None if old is None else find_condition(old.status.conditions, DISRUPTION_TARGET)
            owner = controller_of(new.metadata)
            is_usual = _is_collected(new) and owner is not None and owner.kind == "DaemonSet"
            if (known is None or known.status != "True") and not is_usual:
                record.disruptions[disrupted.reason] += 1

    # ---- nodes

    def _occupy(self, now: float, old: Pod | None, new: Pod | None) -> None:
        before, after = _node_of(old), _node_of(new)
        if before == after and (old is None or new is None or old.spec is new.spec or old.spec == new.spec):
            return
        for name, pod, sign in ((before, old, -1), (after, new, 1)):
            if name and pod is not None:
                wanted = {resource: sign * amount for resource, amount in pod_requests(pod).items()}
                wanted["pods"] = sign * NANO
                node = self._node(name)
                add_amounts(node.requested, wanted)
                node.update(now)
                if node.is_open:
                    _add(now, self.requested, wanted)

    def node(self, now: float, old: Node | None, new: Node | None) -> None:
        """A node was created, changed or deleted."""
        known = new if new is not None else old
        assert known is not None
        node = self._node(known.metadata.name)
        if old is None or new is None:
            node.presence.set(now, float(new is not None))
        is_ready = new is not None and is_node_ready(new)
        is_same = old is not None and new is not None and old.status.allocatable == new.status.allocatable
        is_open = is_ready and not known.spec.unschedulable
        if is_same and (is_ready, is_open) == (node.is_ready, node.is_open):
            return
        if node.is_open:
            _add(now, self.allocatable, node.allocatable, -1)
            _add(now, self.requested, node.requested, -1)
        node.is_ready, node.zone = is_ready, known.metadata.labels.get(ZONE_LABEL, "")
        node.allocatable = amounts(known.status.allocatable)
        node.is_open = is_open
        if is_open:
            _add(now, self.allocatable, node.allocatable)
            _add(now, self.requested, node.requested)
        node.update(now)
        for pod in [each for each in self._starting.values() if each.spec.node_name == known.metadata.name]:
            self._follow_readiness(now, pod, Stage.STARTING)

    def _node(self, name: str) -> NodeRecord:
        if name not in self.nodes:
            self.nodes[name] = NodeRecord(self.length)
        return self.nodes[name]


def is_refusal(scheduled: PodCondition | None) -> bool:
    """Whether the scheduler has found no node for the pod."""
    return scheduled is not None and scheduled.status == "False" and scheduled.reason == "Unschedulable"


def obstacle(pod: Pod) -> str:
    """Why a container of the pod does not start; empty if all do, or are only on their way."""
    for each in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        waiting = each.state.waiting
        if waiting is not None and waiting.reason not in ("ContainerCreating", "PodInitializing"):
            return f"{waiting.reason}: {waiting.message}"
    return ""


def _is_collected(pod: Pod) -> bool:
    """Whether the pod is being cleaned up after its node was removed."""
    disrupted = find_condition(pod.status.conditions, DISRUPTION_TARGET)
    return disrupted is not None and disrupted.reason == "DeletionByPodGC"


def _restarts(pod: Pod) -> int:
    return sum([each.restart_count for each in pod.status.container_statuses])


def _node_of(pod: Pod | None) -> str:
    """The node whose resources the pod occupies; empty if there is none."""
    return "" if pod is None or pod.status.phase in (SUCCEEDED, FAILED) else pod.spec.node_name


def _add(now: float, levels: dict[str, Level], more: Amounts, sign: int = 1) -> None:
    for name, amount in more.items():
        levels[name].add(now, sign * amount / NANO)
