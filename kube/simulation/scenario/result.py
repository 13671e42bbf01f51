"""The outcome of a run, as plain data: for the summary, the report and programs. Pure."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import POD_SCHEDULED, is_pod_active
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.simulation.scenario.measuring.availability import STARTING, GapRecord, Replicas
from kube.simulation.scenario.measuring.collector import (
    WORKLOAD_LABEL,
    NodeRecord,
    Stage,
    WorkloadRecord,
    is_refusal,
    obstacle,
)
from kube.simulation.scenario.measuring.measurements import Measurements
from kube.simulation.scenario.measuring.periods import Level, Spread, begun

MAX_ROWS: Final = 90
"""With more nodes than this, neighbours share a row."""
WINDOW: Final = 4
"""The number of periods before and after one whose pods count for its waiting time."""
OTHER: Final = "(other)"
"""Stands for the pods that belong to no workload of the scenario."""


class _Data(Struct, frozen=True, kw_only=True, rename="camel"):
    """JSON with Kubernetes' spelling of names."""


class Waits(_Data, frozen=True, kw_only=True):
    """How many seconds pods waited for a node. Those that still wait count with their wait until now."""

    median: float
    p95: float
    longest: float

    @classmethod
    def of(cls, spread: Spread) -> "Waits":
        return cls(
            median=round(spread.quantile(0.5), 3),
            p95=round(spread.quantile(0.95), 3),
            longest=round(spread.longest, 3),
        )


class WorkloadResult(_Data, frozen=True, kw_only=True):
    name: str
    created: int
    waiting: int
    """Pods that have no node in the end."""
    succeeded: int
    failed: int
    restarts: int
    disruptions: Mapping[str, int]
    """Pods that had to leave their node, by the reason in their condition DisruptionTarget."""
    waits: Waits
    reason: str
    """Why most of the waiting pods wait, in the scheduler's words."""
    refused: int
    """Objects that the API server did not accept."""
    refusal: str
    stuck: int = 0
    """Pods on a node in which a container does not start in the end."""
    obstacle: str = ""
    """Why most of them don't, in the kubelet's words."""
    unready: int = 0
    """Pods that were not ready for a second or longer, while they ran or while their node was not ready."""
    unready_seconds: float = 0.0
    """The sum of these times over all pods."""
    longest_unready: float = 0.0
    still_unready: int = 0
    """Pods that are not ready in the end."""


class NodeRow(_Data, frozen=True, kw_only=True):
    """One node, or several neighbours."""

    names: tuple[str, ...]
    zone: str
    fullness: tuple[float, ...]
    """For each period, the share of the node's scarcest resource that its pods request."""
    readiness: tuple[float, ...]
    presence: tuple[float, ...] = ()
    """The share of the nodes that exist."""


class Outage(_Data, frozen=True, kw_only=True):
    begin: float
    end: float
    what: str


class Cause(_Data, frozen=True):
    """A finding of ``kube why``."""

    reason: str
    text: str


class Gap(_Data, frozen=True, kw_only=True):
    """A time with fewer ready replicas than desired."""

    begin: float
    end: float | None
    """None if it lasts until the end."""
    ready: int
    desired: int
    """Both when their ratio was lowest."""
    downtime: float
    causes: tuple[Cause, ...]

    @property
    def lowest(self) -> float:
        return self.ready / self.desired


class Availability(_Data, frozen=True, kw_only=True):
    """The replicas of a Deployment, StatefulSet, DaemonSet or the like. New ones that start without trouble are no gap."""

    name: str
    """``deployment/web``, or with a namespace ``shop/deployment/web``."""
    workload: str
    """The scenario's workload to which it belongs, if there is one."""
    kind: str
    initial: int
    """The replicas that were ready at the beginning, as those of a dump are."""
    ready: int
    placed: int
    """The replicas that have a node, ready or not."""
    desired: int
    """These three in the end."""
    fewest: int
    """The fewest ready replicas in any gap, and without a gap those in the end."""
    lowest: float
    """The lowest share of the desired replicas that was ready."""
    downtime: float
    """The seconds without any ready replica."""
    recovery: float
    """The seconds of the longest gap."""
    gap_count: int
    gaps: tuple[Gap, ...]
    """The 20 worst, in the order of time."""
    ready_over_time: tuple[float, ...]
    desired_over_time: tuple[float, ...]

    @classmethod
    def of(cls, replicas: Replicas, now: float) -> "Availability":
        replicas.finish(now)
        return cls(
            name=replicas.name,
            workload=replicas.workload,
            kind=replicas.kind,
            initial=replicas.initial,
            placed=replicas.ready
            + sum(is_pod_active(pod) and pod.spec.node_name != "" for pod in replicas.unready.values()),
            ready=replicas.ready,
            desired=replicas.desired,
            fewest=replicas.ready if replicas.fewest is None else replicas.fewest,
            lowest=replicas.lowest,
            downtime=round(replicas.downtime, 3),
            recovery=round(replicas.recovery, 3),
            gap_count=replicas.gap_count,
            gaps=tuple(
                Gap(
                    begin=round(gap.begin, 3),
                    end=None if gap.end is None else round(gap.end, 3),
                    ready=gap.ready,
                    desired=gap.desired,
                    downtime=round(gap.downtime, 3),
                    causes=causes(gap),
                )
                for gap in replicas.gaps
            ),
            ready_over_time=_short(replicas.ready_level.means(now)),
            desired_over_time=_short(replicas.desired_level.means(now)),
        )


def causes(gap: GapRecord) -> tuple[Cause, ...]:
    """That replacements take time to start is only worth a mention if nothing else is known."""
    found = [Cause(reason, text if text.endswith(".") else f"{text}.") for reason, text in gap.causes.items()]
    usual = STARTING if gap.end is not None else {"MissingPods"}
    return tuple(each for each in found if each.reason not in usual) or tuple(found)


class Impact(_Data, frozen=True, kw_only=True):
    """What the drain of one node did to a workload."""

    name: str
    desired: int
    fewest: int
    recovered: bool
    """Whether its replicas were ready again while the node was still cordoned."""
    cause: str


class StepResult(_Data, frozen=True, kw_only=True):
    what: str
    begin: float
    end: float | None = None
    completed: bool = False
    obstacle: str = ""
    """What it last had to wait for, such as a PodDisruptionBudget, or why it failed."""
    blocker: str = ""
    """The workload whose pod could not be evicted."""
    node: str = ""
    impacts: tuple[Impact, ...] = ()
    """Both for one node of a drain that takes one after the other."""


class Check(_Data, frozen=True, kw_only=True):
    """The outcome of an expectation."""

    what: str
    outcome: Literal["holds", "fails", "unchecked"]
    detail: str


class Result(_Data, frozen=True, kw_only=True):
    """Lists have a value for each period of ``period`` seconds."""

    name: str
    description: str
    scenario: str
    """The text of the file."""
    seed: int
    version: str
    kubernetes_version: str
    scheduler: str
    clock: str
    """``virtual`` or ``real``."""
    duration: float
    """The seconds that the scenario asks for."""
    simulated: float
    """Those that have passed. Fewer, if the run was interrupted."""
    period: float
    workloads: tuple[WorkloadResult, ...]
    waits: Waits
    """Over all pods."""
    pods: Mapping[str, tuple[float, ...]]
    """The number of pods by their stage."""
    wait: Mapping[str, tuple[float, ...]]
    """By workload, how long 95% of the pods waited that were created in about a twentieth of the run, with the
    period in its middle.
    """
    decisions: tuple[float, ...]
    """Pods that got a node, per second."""
    refusals: tuple[float, ...]
    """Attempts that found no node, per second."""
    requested: Mapping[str, tuple[float, ...]]
    """By resource, the share of what the ready nodes have."""
    nodes: tuple[NodeRow, ...]
    outages: tuple[Outage, ...]
    availability: tuple[Availability, ...] = ()
    steps: tuple[StepResult, ...] = ()
    expectations: tuple[Check, ...] = ()
    warnings: tuple[str, ...] = ()
    """The warning events about other objects, such as a Job that can't create its pods."""
    node_counts: Mapping[str, tuple[float, ...]] = {}
    """By group."""
    node_hours: float = 0.0
    cost: float | None = None
    """None if no node has a price."""
    unpriced: int = 0
    """The nodes that have no price, and so are not part of the cost."""
    notes: tuple[str, ...] = ()
    """What the model leaves out for this scenario."""


def conclude(
    measured: Measurements,
    now: float,
    pods: Iterable[Pod],
    **facts: Any,
) -> Result:
    """``pods`` are those that exist now, and ``facts`` the fields of the result that are known without a measurement.
    Nothing more can be measured afterwards.
    """
    collector, fleet = measured.collector, measured.fleet
    still: Counter[str] = Counter()
    reasons: Counter[tuple[str, str]] = Counter()
    stuck: Counter[str] = Counter()
    obstacles: dict[str, Counter[str]] = defaultdict(Counter)
    unready: Counter[str] = Counter()
    for pod in pods:
        name = pod.metadata.labels.get(WORKLOAD_LABEL, "")
        unready[name] += collector.end_unready(now, pod)
        if pod.metadata.uid in collector.waiting:
            still[name] += 1
            scheduled = find_condition(pod.status.conditions, POD_SCHEDULED)
            if scheduled is not None and is_refusal(scheduled):
                reasons[name, scheduled.message] += 1
            collector.end_wait(now, pod)
        elif why := obstacle(pod):
            stuck[name] += 1
            obstacles[name][why] += 1
    every = Spread()
    for record in collector.workloads.values():
        every.include(record.waits)
    periods = range(begun(now, collector.length))
    return Result(
        simulated=now,
        period=collector.length,
        workloads=tuple(
            replace(
                _workload(name, record, still[name], reasons),
                stuck=stuck[name],
                still_unready=unready[name],
                obstacle=max(obstacles[name], key=obstacles[name].__getitem__, default=""),
            )
            for name, record in collector.workloads.items()
        ),
        waits=Waits.of(every),
        pods={
            each.value: _short(collector.stages[each].means(now)) for each in Stage if each is not Stage.ENDED
        },
        wait={
            name or OTHER: _short(_wait(record.waits_then, periods))
            for name, record in collector.workloads.items()
        },
        decisions=_short(collector.bound.rates(now)),
        refusals=_short(collector.turned_away.rates(now)),
        requested={
            name: _short(
                [
                    share and share / room if room else 0.0
                    for share, room in zip(
                        level.means(now), collector.allocatable[name].means(now), strict=True
                    )
                ]
            )
            for name, level in sorted(collector.requested.items(), key=_place)
            if level.highest
        },
        nodes=_rows(collector.nodes, now),
        availability=tuple(Availability.of(each, now) for each in measured.tracker.workloads.values()),
        warnings=tuple(
            f"{name}: {reason}: {message}" for (name, reason), message in measured.warnings.items()
        ),
        node_counts={name: _short(level.means(now)) for name, level in fleet.groups.items()},
        node_hours=round(fleet.node_hours(now), 4),
        cost=None if (cost := fleet.cost(now)) is None else round(cost, 4),
        unpriced=len(fleet.unpriced),
        **facts,
    )


def _place(resource: tuple[str, Level]) -> tuple[bool, str]:
    """Extended resources come last, so that the others have the same colours in compared charts."""
    name, _ = resource
    return "/" in name, name


def _wait(waits: Mapping[int, Spread], periods: range) -> Iterator[float]:
    """The waits of each period and its neighbours, because a single one may have only a few pods. Periods without any
    have the value before them.
    """
    last = 0.0
    for period in periods:
        around = Spread()
        for near in range(period - WINDOW, period + WINDOW + 1):
            if near in waits:
                around.include(waits[near])
        if around.count:
            last = around.quantile(0.95)
        yield last


def _short(values: Iterable[float]) -> tuple[float, ...]:
    return tuple(round(value, 4) for value in values)


def _workload(
    name: str, record: WorkloadRecord, waiting: int, reasons: Counter[tuple[str, str]]
) -> WorkloadResult:
    own = [(count, message) for (owner, message), count in reasons.items() if owner == name]
    return WorkloadResult(
        name=name or OTHER,
        created=record.created,
        waiting=waiting,
        succeeded=record.succeeded,
        failed=record.failed,
        restarts=record.restarts,
        disruptions=dict(record.disruptions),
        waits=Waits.of(record.waits),
        reason=max(own)[1] if own else "",
        refused=record.refused,
        refusal=record.refusal,
        unready=record.unready,
        unready_seconds=round(record.unready_seconds, 3),
        longest_unready=round(record.longest_unready, 3),
    )


_NUMBER: Final = re.compile(r"(\d+)")


def _rows(nodes: Mapping[str, NodeRecord], now: float) -> tuple[NodeRow, ...]:
    """The nodes by zone and name, as few rows as the report can show."""

    def place(name: str) -> tuple[str, list[str | int]]:
        parts = _NUMBER.split(name)
        return nodes[name].zone, [int(part) if index % 2 else part for index, part in enumerate(parts)]

    names = sorted(nodes, key=place)
    size = -(-len(names) // MAX_ROWS) or 1
    rows: list[NodeRow] = []
    while names:
        zone = nodes[names[0]].zone
        group = [name for name in names[:size] if nodes[name].zone == zone]
        del names[: len(group)]
        rows.append(
            NodeRow(
                names=tuple(group),
                zone=zone,
                fullness=_mean([nodes[name].fullness.means(now) for name in group]),
                readiness=_mean([nodes[name].readiness.means(now) for name in group]),
                presence=_mean([nodes[name].presence.means(now) for name in group]),
            )
        )
    return tuple(rows)


def _mean(rows: list[list[float]]) -> tuple[float, ...]:
    return _short([sum(column) / len(rows) for column in zip(*rows, strict=True)])
