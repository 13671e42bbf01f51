"""Follows every pod of a run from its creation to its removal. Does no I/O."""

import sys
from collections import Counter
from dataclasses import dataclass

from msgspec import Struct, field

from kube.api.broken_pods import find_broken_containers
from kube.api.readiness import is_ready
from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.http.target import RUN_LABEL
from kube.bench.inputs.sources import COPY_LABEL, PERIODIC_LABEL
from kube.bench.rows import POD_TIMES, REQUEST_TO_READY, Measurement, PodHealth
from kube.bench.running.operations import CopyOperation

PHASES = ("unscheduled", "scheduled", "started", "ready", "terminating")
UNSCHEDULED, SCHEDULED, STARTED, READY, TERMINATING = range(len(PHASES))
Key = tuple[str, str]
"""A namespace and a name."""


class _Part(Struct, rename="camel", gc=False, frozen=True):
    pass


class Labels(_Part, frozen=True):
    run: str = field(name=RUN_LABEL, default="")
    copy: str = field(name=COPY_LABEL, default="")
    periodic: str = field(name=PERIODIC_LABEL, default="")


class Owner(_Part, frozen=True):
    api_version: str
    kind: str
    name: str
    uid: str
    controller: bool = False


class ObservedPodMetadata(_Part, frozen=True):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: int = 0
    generation: int = 0
    labels: Labels = Labels()
    owner_references: tuple[Owner, ...] = ()
    deletion_timestamp: str | None = None

    @property
    def key(self) -> Key:
        return self.namespace, self.name


class Owned(_Part, frozen=True):
    metadata: ObservedPodMetadata = ObservedPodMetadata()


class Condition(_Part, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""


class Termination(_Part, frozen=True):
    exit_code: int = 0
    reason: str = ""


class ObservedContainerState(_Part, frozen=True):
    terminated: Termination | None = None
    waiting: Condition | None = None


class ObservedContainerStatus(_Part, frozen=True):
    state: ObservedContainerState = ObservedContainerState()
    restart_count: int = 0


class ObservedPodStatus(_Part, frozen=True):
    phase: str = ""
    message: str = ""
    observed_generation: int = 0
    conditions: tuple[Condition, ...] = ()
    init_container_statuses: tuple[ObservedContainerStatus, ...] = ()
    container_statuses: tuple[ObservedContainerStatus, ...] = ()


class ObservedContainer(_Part, frozen=True):
    image: str = ""


class PodSpec(_Part, frozen=True):
    containers: tuple[ObservedContainer, ...] = ()
    node_name: str = ""
    restart_policy: str = "Always"


class Pod(_Part, frozen=True):
    metadata: ObservedPodMetadata
    spec: PodSpec
    status: ObservedPodStatus = ObservedPodStatus()
    kind: str = "Pod"

    @property
    def phase(self) -> int:
        """An index into ``PHASES``. A pod that has succeeded counts as ready."""
        phase = self.status.phase
        # A pod also succeeds if it is deleted and its containers stop in time.
        if phase == "Running" or (phase == "Succeeded" and not self.metadata.deletion_timestamp):
            return READY if is_ready(self) else STARTED
        return SCHEDULED if self.spec.node_name else UNSCHEDULED

    @property
    def container_statuses(self) -> tuple[ObservedContainerStatus, ...]:
        return self.status.init_container_statuses + self.status.container_statuses

    @property
    def is_completing(self) -> bool:
        """A pod that runs to completion is not Ready between the exits of its first and its last container."""
        if (
            self.spec.restart_policy == "Always"
            or self.status.phase == "Failed"
            or find_broken_containers(self)
        ):
            return False
        return any(each.state.terminated for each in self.status.container_statuses)

    @property
    def obstacle(self) -> str:
        status = self.status
        states = [each.state for each in self.container_statuses]
        for ended in (each.terminated for each in states):
            if ended and ended.exit_code:
                return f"{ended.reason}: a container exited with code {ended.exit_code}"
        for each in (*(state.waiting for state in states), *status.conditions):
            if each and each.reason and each.status != "True":
                return f"{each.reason}: {each.message}".removesuffix(": ")
        return "its node has not reported on it" if self.spec.node_name else "no scheduler has handled it"


class ListMetadata(_Part, frozen=True):
    next_page: str = field(name="continue", default="")


class PodList(_Part, frozen=True):
    metadata: ListMetadata
    items: list[Pod]


@dataclass(slots=True)
class _Record:
    created: float
    copy: str
    cause: CopyOperation | None
    phase: int = UNSCHEDULED
    obstacle: str = ""
    restarts: int = 0
    ready_since: float | None = None
    """When the pod first became ready. It is None again once the pod is no longer judged."""
    is_unready: bool = False
    """Whether it has lost its readiness. Its phase stays READY, so that no step waits for it."""
    is_broken: bool = False
    """Whether it is unready for a reason that the workload does not explain."""
    was_disrupted: bool = False


class PodTracker:
    def __init__(self) -> None:
        self.records: dict[Key, _Record] = {}
        self.by_phase = [0] * len(PHASES)
        self._by_copy: Counter[str] = Counter()
        self._operations: dict[str, CopyOperation] = {}
        """The latest write of each copy in this step."""
        self._deleted_with_pods: set[str] = set()
        self.health = PodHealth()
        self.unready = 0
        """The pods in the phase READY that have lost their readiness."""
        self.can_lose_nodes = False

    @property
    def is_settled(self) -> bool:
        return self.by_phase[READY] == len(self.records) and not self._deleted_with_pods

    def start_step(self) -> None:
        self._operations.clear()

    def excuse_existing_pods(self) -> None:
        """A step breaks pods on purpose. They may need long to recover, because of their backoff."""
        for record in self.records.values():
            record.was_disrupted = True

    def start_operation(self, operation: CopyOperation) -> None:
        copy = str(operation.copy)
        self._operations[copy] = operation
        if operation.verb == "delete" and copy in self._by_copy:
            self._deleted_with_pods.add(copy)

    def add(self, pod: Pod, copy: str, created: float) -> None:
        cause = self._operations.get(copy)
        if cause and cause.verb == "delete":
            self._deleted_with_pods.add(copy)
            cause = None
        self.records[pod.metadata.key] = _Record(
            created, copy, None if pod.metadata.labels.periodic else cause
        )
        self.by_phase[UNSCHEDULED] += 1
        self._by_copy[copy] += 1

    def update(self, pod: Pod, now: float, measurement: Measurement, *, is_gone: bool) -> None:
        """Ignores a pod that was not added. Raises BenchmarkError if the pod can no longer become ready."""
        record = self.records.get(pod.metadata.key)
        if record is None:
            return
        is_leaving = is_gone or bool(pod.metadata.deletion_timestamp)
        # No request waits for a pod that a CronJob or a controller starts while its copy is being deleted.
        if record.phase < READY and (record.cause or record.copy not in self._deleted_with_pods):
            self._advance(record, pod, now, measurement, is_leaving=is_leaving)
        if is_leaving or record.copy in self._deleted_with_pods:
            self._stop_judging(pod.metadata.key, record, now)
        else:
            self._judge(record, pod, now)
        if is_leaving:
            self._move(record, TERMINATING)
        if is_gone:
            del self.records[pod.metadata.key]
            self.by_phase[TERMINATING] -= 1
            self._by_copy[record.copy] -= 1
            if record.copy in self._deleted_with_pods:
                self._operations[record.copy].extend_to(now)
            if not self._by_copy[record.copy]:
                del self._by_copy[record.copy]
                self._deleted_with_pods.discard(record.copy)
            measurement.last_progress = max(measurement.last_progress, now)

    def _advance(
        self, record: _Record, pod: Pod, now: float, measurement: Measurement, *, is_leaving: bool
    ) -> None:
        name = pod.metadata.name
        reached = pod.phase
        while record.phase < reached:
            measurement.times[POD_TIMES[record.phase]].append(now - record.created)
            measurement.last_progress = max(measurement.last_progress, now)
            self._move(record, record.phase + 1)
        if reached == READY:
            measurement.last_pod_ready = max(measurement.last_pod_ready, now)
            if record.cause:
                measurement.times[REQUEST_TO_READY].append(now - record.cause.due)
                record.cause.extend_to(now)
            return
        if is_leaving:
            raise BenchmarkError(f"the pod {name} was deleted before it became ready ({record.obstacle})")
        record.obstacle = sys.intern(pod.status.message or pod.obstacle)
        if pod.status.phase == "Failed":
            raise BenchmarkError(f"the pod {name} failed before it became ready ({record.obstacle})")

    def _judge(self, record: _Record, pod: Pod, now: float) -> None:
        restarts = sum(each.restart_count for each in pod.container_statuses)
        self.health.restarts += max(restarts - record.restarts, 0)
        record.restarts = restarts
        if record.phase != READY:
            return
        if record.ready_since is None:
            record.ready_since = now
        is_unready = pod.phase != READY and not pod.is_completing
        if is_unready and not record.is_unready:
            self.health.lost_readiness += 1
            record.is_broken = not record.was_disrupted and not self.can_lose_nodes
        if is_unready:
            record.obstacle = sys.intern(pod.status.message or pod.obstacle)
            record.is_broken |= bool(find_broken_containers(pod)) and not record.was_disrupted
        # A Job replaces its failed pod, and its copy is ready only if it completes in the end.
        is_retried = pod.status.phase == "Failed" and any(
            each.kind == "Job" for each in pod.metadata.owner_references
        )
        record.is_broken &= is_unready and not is_retried
        self.unready += is_unready - record.is_unready
        record.is_unready = is_unready

    def _stop_judging(self, key: Key, record: _Record, now: float) -> None:
        if record.ready_since is None:
            return
        self.health.watched.append(now - record.ready_since)
        if record.is_broken:
            self.health.broken.append(f"{key[1]} ({record.obstacle})")
        self.unready -= record.is_unready
        record.ready_since = None

    def finish(self, now: float) -> PodHealth:
        for key, record in self.records.items():
            self._stop_judging(key, record, now)
        return self.health

    def _move(self, record: _Record, phase: int) -> None:
        self.by_phase[record.phase] -= 1
        self.by_phase[phase] += 1
        record.phase = phase

    def explain(self) -> NotReadyError | None:
        """Describes one pod of each phase in which pods are stuck."""
        examples = {
            record.phase: key
            for key, record in self.records.items()
            if record.phase != READY or record.copy in self._deleted_with_pods
        }
        found = []
        for phase, key in sorted(examples.items()):
            share = f"{self.by_phase[phase]:,} of {len(self.records):,} pods"
            name = key[1]
            if phase == TERMINATING:
                found.append(f"{share} are still terminating, such as {name}")
            elif phase == READY:
                found.append(f"pods of deleted copies are still running, such as {name}")
            else:
                found.append(
                    f"{share} are {PHASES[phase]} and never became ready, such as {name} ({self.records[key].obstacle})"
                )
        if not found:
            return None
        namespace, name = examples[min(examples)]
        return NotReadyError("; ".join(found), namespace, f"pod/{name}")
