"""Follows every pod of a run's namespace from its creation to its removal. Does no I/O."""

import sys
from collections import Counter
from dataclasses import dataclass

from msgspec import Struct, field

from benchmarks.harness import BenchmarkError
from benchmarks.workload.rows import POD_TIMES, Measurement
from benchmarks.workload.templates import COPY_LABEL

PHASES = ("unscheduled", "scheduled", "started", "ready", "terminating")
UNSCHEDULED, SCHEDULED, STARTED, READY, TERMINATING = range(len(PHASES))


class _Part(Struct, rename="camel", gc=False, frozen=True):
    pass


class Labels(_Part):
    copy: str = field(name=COPY_LABEL, default="")


class PodMetadata(_Part):
    name: str
    resource_version: int
    generation: int = 0
    labels: Labels = Labels()
    deletion_timestamp: str | None = None


class Condition(_Part):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""


class Termination(_Part):
    exit_code: int = 0
    reason: str = ""


class ContainerState(_Part):
    terminated: Termination | None = None
    waiting: Condition | None = None


class ContainerStatus(_Part):
    state: ContainerState = ContainerState()


class PodStatus(_Part):
    phase: str = ""
    message: str = ""
    observed_generation: int = 0
    conditions: tuple[Condition, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()


class PodSpec(_Part):
    node_name: str = ""


class Pod(_Part):
    metadata: PodMetadata
    spec: PodSpec
    status: PodStatus = PodStatus()

    @property
    def phase(self) -> int:
        """An index into ``PHASES``. A pod that has succeeded counts as ready."""
        status = self.status
        if status.phase == "Succeeded" and not self.metadata.deletion_timestamp:
            return READY
        if status.phase == "Running":
            return (
                READY
                if any(each.type == "Ready" and each.status == "True" for each in status.conditions)
                else STARTED
            )
        return SCHEDULED if self.spec.node_name else UNSCHEDULED

    @property
    def is_ready(self) -> bool:
        return self.phase == READY and not 0 < self.status.observed_generation < self.metadata.generation

    @property
    def obstacle(self) -> str:
        status = self.status
        states = [each.state for each in status.init_container_statuses + status.container_statuses]
        for ended in (each.terminated for each in states):
            if ended and ended.exit_code:
                return f"{ended.reason}: a container exited with code {ended.exit_code}"
        for each in (*(state.waiting for state in states), *status.conditions):
            if each and each.reason and each.status != "True":
                return f"{each.reason}: {each.message}".removesuffix(": ")
        return "its node has not reported on it" if self.spec.node_name else "no scheduler has handled it"


class ListMetadata(_Part):
    next_page: str = field(name="continue", default="")


class PodList(_Part):
    metadata: ListMetadata
    items: list[Pod]


@dataclass(slots=True)
class _Record:
    created: float
    copy: str
    phase: int = UNSCHEDULED
    obstacle: str = ""


class PodTracker:
    def __init__(self) -> None:
        self.records: dict[str, _Record] = {}
        self.by_phase = [0] * len(PHASES)
        self.by_copy: Counter[str] = Counter()

    @property
    def is_settled(self) -> bool:
        return self.by_phase[READY] == len(self.records)

    def add(self, pod: Pod, created: float) -> None:
        self.records[pod.metadata.name] = _Record(created, pod.metadata.labels.copy)
        self.by_phase[UNSCHEDULED] += 1
        self.by_copy[pod.metadata.labels.copy] += 1

    def update(self, pod: Pod, now: float, measurement: Measurement, *, is_gone: bool) -> None:
        """Raises BenchmarkError if the pod can no longer become ready."""
        name = pod.metadata.name
        record = self.records[name]
        is_leaving = is_gone or pod.metadata.deletion_timestamp
        if record.phase < READY:
            reached = pod.phase
            while record.phase < reached:
                measurement.times[POD_TIMES[record.phase]].append(now - record.created)
                measurement.last_progress = now
                self._move(record, record.phase + 1)
            if reached < READY:
                if is_leaving:
                    raise BenchmarkError(
                        f"the pod {name} was deleted before it became ready ({record.obstacle})"
                    )
                record.obstacle = sys.intern(pod.status.message or pod.obstacle)
                if pod.status.phase == "Failed":
                    raise BenchmarkError(f"the pod {name} failed before it became ready ({record.obstacle})")
        if is_leaving:
            self._move(record, TERMINATING)
        if is_gone:
            del self.records[name]
            self.by_phase[TERMINATING] -= 1
            self.by_copy[record.copy] -= 1
            if not self.by_copy[record.copy]:
                del self.by_copy[record.copy]
            measurement.last_progress = now

    def _move(self, record: _Record, phase: int) -> None:
        self.by_phase[record.phase] -= 1
        self.by_phase[phase] += 1
        record.phase = phase

    def explain(self) -> list[str]:
        """Describes one pod of each phase in which pods are stuck."""
        examples = {
            record.phase: (name, record) for name, record in self.records.items() if record.phase != READY
        }
        found = []
        for phase, (name, record) in sorted(examples.items()):
            share = f"{self.by_phase[phase]:,} of {len(self.records):,} pods"
            if phase == TERMINATING:
                found.append(f"{share} are still terminating, such as {name}")
            else:
                found.append(
                    f"{share} are {PHASES[phase]} and never became ready, such as {name} ({record.obstacle})"
                )
        return found
