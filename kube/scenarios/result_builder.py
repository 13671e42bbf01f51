"""Builds the result of a run from its measurements. Does no I/O."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import POD_SCHEDULED
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.scenarios.measuring.collector import (
    NodeRecord,
    PodStage,
    WorkloadPodStats,
    container_start_error,
    is_unschedulable,
)
from kube.scenarios.measuring.measurements import ScenarioMeasurements
from kube.scenarios.measuring.periods import (
    DurationHistogram,
    TimeWeightedGauge,
    count_started_periods,
)
from kube.scenarios.result import (
    AutoscalerAtMaximum,
    Availability,
    ControlPlaneLoss,
    Load,
    NodeRow,
    ScenarioResult,
    WaitTimes,
    WorkloadResult,
    round_values,
)

MAX_HEATMAP_ROWS: Final = 90
"""If there are more nodes than this, adjacent nodes share a row in the heat map."""
WAIT_SMOOTHING_PERIODS: Final = 4
"""Scheduling wait times are smoothed over this many periods before and after each period."""


def build_scenario_result(
    measured: ScenarioMeasurements,
    now: float,
    pods: Iterable[Pod],
    group_maxima: Mapping[str, int],
    **facts: Any,
) -> ScenarioResult:
    """Finalizes the measurements and builds the scenario's result. ``measured`` must not be updated
    afterwards.

    ``pods`` are the pods that currently exist, and ``group_maxima`` has the maximum size of each autoscaled node group. The keyword arguments supply the remaining fields of the
    result.
    """
    collector, fleet, quorum = measured.collector, measured.fleet, measured.tracker.quorum
    still: Counter[str] = Counter()
    reasons: Counter[tuple[str, str]] = Counter()
    stuck: Counter[str] = Counter()
    obstacles: dict[str, Counter[str]] = defaultdict(Counter)
    unready: Counter[str] = Counter()
    for pod in pods:
        name = collector.get_workload_name(pod)
        unready[name] += collector.end_unready_interval(now, pod)
        if pod.metadata.uid in collector.waiting:
            still[name] += 1
            scheduled = find_condition(pod.status.conditions, POD_SCHEDULED)
            if scheduled is not None and is_unschedulable(scheduled):
                reasons[name, scheduled.message] += 1
            collector.record_scheduling_wait_time(now, pod)
        elif why := container_start_error(pod):
            stuck[name] += 1
            obstacles[name][why] += 1
    every = DurationHistogram()
    for record in collector.workloads.values():
        every.merge(record.waits)
    periods = range(count_started_periods(now, collector.length))
    return ScenarioResult(
        simulated=now,
        period=collector.length,
        workloads=tuple(
            replace(
                _build_workload_result(name, record, still[name], reasons),
                stuck=stuck[name],
                still_unready=unready[name],
                obstacle=max(obstacles[name], key=obstacles[name].__getitem__, default=""),
            )
            for name, record in collector.workloads.items()
        ),
        waits=WaitTimes.from_histogram(every),
        pods={
            each.value: round_values(collector.stages[each].period_means(now))
            for each in PodStage
            if each is not PodStage.ENDED
        },
        wait={
            name: round_values(_rolling_p95_wait(record.waits_then, periods))
            for name, record in collector.workloads.items()
        },
        decisions=round_values(collector.bound.rates(now)),
        refusals=round_values(collector.turned_away.rates(now)),
        requested={
            name: round_values(
                [
                    share and share / room if room else 0.0
                    for share, room in zip(
                        level.period_means(now), collector.allocatable[name].period_means(now), strict=True
                    )
                ]
            )
            for name, level in sorted(collector.requested.items(), key=_resource_sort_key)
            if level.highest
        },
        nodes=_build_node_heatmap_rows(collector.nodes, now),
        availability=tuple(
            Availability.from_stats(each, now) for each in measured.tracker.workloads.values()
        ),
        warnings=tuple(
            f"{name}: {reason}: {message}" for (name, reason), message in measured.warnings.items()
        ),
        node_counts={name: round_values(level.period_means(now)) for name, level in fleet.groups.items()},
        nodes_in_use=round_values(collector.nodes_in_use.period_means(now)),
        node_hours=round(fleet.node_hours(now), 4),
        cost=None if (cost := fleet.total_cost(now)) is None else round(cost, 4),
        unpriced=len(fleet.unpriced),
        initial_cost_per_hour=fleet.initial_cost_per_hour or (0.0 if fleet.is_priced else None),
        final_cost_per_hour=fleet.cost_per_hour,
        load=tuple(Load.from_tracker(name, each, now) for name, each in measured.loads.items()),
        autoscalers_at_maximum=tuple(_iter_autoscalers_at_maximum(measured, now, group_maxima)),
        control_plane_loss=None
        if quorum.lost_at is None
        else ControlPlaneLoss(
            at=round(quorum.lost_at, 3),
            nodes=quorum.lost,
            what="its last API server" if quorum.has_quorum else "its majority",
        ),
        **facts,
    )


def _iter_autoscalers_at_maximum(
    measured: ScenarioMeasurements, now: float, group_maxima: Mapping[str, int]
) -> Iterator[AutoscalerAtMaximum]:
    for (name, maximum), held in measured.at_maximum.items():
        if seconds := round(held.time_integral_until(now), 3):
            yield AutoscalerAtMaximum(target=name, maximum=maximum, seconds=seconds)
    waiting = measured.collector.stages[PodStage.WAITING].period_means(now)
    for name, size in measured.fleet.groups.items():
        if (most := group_maxima.get(name)) is not None:
            held_periods = sum(
                round(nodes, 4) >= most and round(pods, 4) >= 1
                for nodes, pods in zip(size.period_means(now), waiting, strict=True)
            )
            if held_periods:
                seconds = round(held_periods * measured.collector.length, 3)
                yield AutoscalerAtMaximum(target=f"node group {name}", maximum=most, seconds=seconds)


def _resource_sort_key(resource: tuple[str, TimeWeightedGauge]) -> tuple[bool, str]:
    """Sorts extended resources last, so that the standard resources get the same colors in compared charts."""
    name, _ = resource
    return "/" in name, name


def _rolling_p95_wait(waits: Mapping[int, DurationHistogram], periods: range) -> Iterator[float]:
    """Yields each period's 95th percentile wait over a sliding window, because a single period may have few
    pods. An empty window repeats the previous value.
    """
    last = 0.0
    if not waits:
        yield from (last for _ in periods)
        return
    for period in periods:
        around = DurationHistogram()
        for near in range(period - WAIT_SMOOTHING_PERIODS, period + WAIT_SMOOTHING_PERIODS + 1):
            if near in waits:
                around.merge(waits[near])
        if around.count:
            last = around.quantile(0.95)
        yield last


def _build_workload_result(
    name: str, record: WorkloadPodStats, waiting: int, reasons: Counter[tuple[str, str]]
) -> WorkloadResult:
    own = [(count, message) for (owner, message), count in reasons.items() if owner == name]
    return WorkloadResult(
        name=name,
        created=record.created,
        waiting=waiting,
        succeeded=record.succeeded,
        failed=record.failed,
        restarts=record.restarts,
        disruptions=dict(record.disruptions),
        waits=WaitTimes.from_histogram(record.waits),
        reason=max(own)[1] if own else "",
        refused=record.refused,
        refusal=record.refusal,
        unready=record.unready,
        unready_seconds=round(record.unready_seconds, 3),
        longest_unready=round(record.longest_unready, 3),
    )


_DIGITS_PATTERN: Final = re.compile(r"(\d+)")


def _build_node_heatmap_rows(nodes: Mapping[str, NodeRecord], now: float) -> tuple[NodeRow, ...]:
    """Sorts the nodes by zone and name, and groups them into as many rows as the report can show."""

    def node_sort_key(name: str) -> tuple[str, list[str | int]]:
        parts = _DIGITS_PATTERN.split(name)
        return nodes[name].zone, [int(part) if index % 2 else part for index, part in enumerate(parts)]

    names = sorted(nodes, key=node_sort_key)
    size = -(-len(names) // MAX_HEATMAP_ROWS) or 1
    rows: list[NodeRow] = []
    while names:
        zone = nodes[names[0]].zone
        group = [name for name in names[:size] if nodes[name].zone == zone]
        del names[: len(group)]
        rows.append(
            NodeRow(
                names=tuple(group),
                zone=zone,
                fullness=_column_means([nodes[name].fullness.period_means(now) for name in group]),
                readiness=_column_means([nodes[name].readiness.period_means(now) for name in group]),
                presence=_column_means([nodes[name].presence.period_means(now) for name in group]),
            )
        )
    return tuple(rows)


def _column_means(rows: list[list[float]]) -> tuple[float, ...]:
    return round_values([sum(column) / len(rows) for column in zip(*rows, strict=True)])
