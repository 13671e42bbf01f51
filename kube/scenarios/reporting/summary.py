"""Summarizes a result in a few key figures, for the terminal and the HTML report. Does no I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from kube.scenarios.reporting.verdict import (
    find_scarcest_resource,
    is_ownerless,
    select_judged_workloads,
)
from kube.scenarios.reporting.words import (
    format_duration,
    format_money,
    format_number,
    format_percent,
    format_percent_floor,
    pluralize,
)
from kube.scenarios.result import ScenarioResult, WorkloadResult

MAX_TEXT_ROWS: Final = 20
WORKLOAD_HEADINGS: Final = (
    *("workload", "pods", "succeeded", "failed", "not ready", "displaced"),
    *("median wait", "95% wait", "longest wait", "still waiting"),
)


def format_title(result: ScenarioResult) -> str:
    """Returns a title such as ``zone-failure: 30m, 12 nodes, seed 1``."""
    lasted = format_duration(result.simulated)
    if result.simulated < result.duration:
        lasted = f"{lasted} of {format_duration(result.duration)}, interrupted"
    nodes = pluralize(sum(len(row.names) for row in result.nodes), "node")
    return f"{result.name}: {lasted}, {nodes}, seed {result.seed}"


def select_eventful_workloads(result: ScenarioResult) -> list[WorkloadResult]:
    """Returns the workloads to whose pods something happened, worst first if there are too many to list. A dump
    has many others.
    """
    found = [
        each
        for each in result.workloads
        if "/" not in each.name
        or each.created
        or each.waiting
        or each.unready
        or each.disruptions
        or each.restarts
        or each.failed
        or each.succeeded
    ]
    if len(found) > MAX_TEXT_ROWS:
        found.sort(key=lambda each: (-each.waiting, -each.failed, -each.waits.longest, -each.created))
    return found


def format_workload_table_row(each: WorkloadResult) -> tuple[str, ...]:
    """Returns a table row whose cells match WORKLOAD_HEADINGS."""
    counts = (each.created, each.succeeded, each.failed, each.unready, sum(each.disruptions.values()))
    waits = (each.waits.median, each.waits.p95, each.waits.longest)
    return (each.name, *map(format_number, counts), *map(format_duration, waits), format_number(each.waiting))


class KeyFigure(NamedTuple):
    name: str
    value: float | None
    """The statistic's value, or None if it does not apply to this simulation run."""
    write: Callable[[float], str]

    @property
    def text(self) -> str:
        return "-" if self.value is None else self.write(self.value)


def _compute_summary_figures(result: ScenarioResult, resources: Iterable[str]) -> Iterator[KeyFigure]:
    workloads, replicas = result.workloads, select_judged_workloads(result)
    yield KeyFigure(
        "lowest share of ready replicas",
        min((each.lowest for each in replicas), default=None),
        format_percent_floor,
    )
    yield KeyFigure(
        "longest time without service",
        max((each.downtime for each in replicas), default=None),
        format_duration,
    )
    yield KeyFigure(
        "load not served", max((each.unserved for each in result.load), default=None), format_percent
    )
    yield KeyFigure("pods created", sum(each.created for each in workloads), format_number)
    yield KeyFigure("95% waited at most", result.waits.p95, format_duration)
    yield KeyFigure("longest wait for a node", result.waits.longest, format_duration)
    yield KeyFigure("still waiting in the end", sum(each.waiting for each in workloads), format_number)
    yield KeyFigure("pods were not ready", sum(each.unready for each in workloads), format_number)
    yield KeyFigure(
        "displaced from their nodes", sum(sum(each.disruptions.values()) for each in workloads), format_number
    )
    for name in filter(None, resources):
        yield KeyFigure(f"{name} requested on average", mean(result.requested.get(name, ())), format_percent)
    yield KeyFigure("nodes in use on average", mean(result.nodes_in_use), _format_tenths)
    yield KeyFigure("node-hours", result.node_hours, format_money)
    yield KeyFigure("cost per hour at the start", result.initial_cost_per_hour, format_money)
    yield KeyFigure("cost per hour at the end", result.final_cost_per_hour, format_money)
    yield KeyFigure("cost", result.cost, format_money)


def _format_tenths(value: float) -> str:
    return f"{value:,.1f}".removesuffix(".0")


def format_key_figures(result: ScenarioResult) -> Iterator[tuple[str, str]]:
    """Returns the key figures as (name, formatted value) pairs."""
    return (
        (each.name, each.text)
        for each in _compute_summary_figures(result, [find_scarcest_resource(result)])
        if each.value is not None
    )


def build_comparison_table(results: Sequence[ScenarioResult]) -> tuple[list[str], list[list[str]]]:
    """Returns the headings and rows of a comparison table. Each run after the first has an extra column with
    its difference from the first run.
    """
    resources = list(dict.fromkeys(map(find_scarcest_resource, results)))
    headings = [
        "",
        results[0].name,
        *(cell for result in results[1:] for cell in (result.name, "difference")),
    ]
    rows = []
    for first, *others in zip(
        *(_compute_summary_figures(result, resources) for result in results), strict=True
    ):
        if any(each.value is not None for each in (first, *others)):
            rows.append(
                [
                    first.name,
                    first.text,
                    *(cell for each in others for cell in (each.text, _format_difference(first, each))),
                ]
            )
    return headings, rows


def _format_difference(first: KeyFigure, other: KeyFigure) -> str:
    if first.value is None or other.value is None:
        return "-"
    change = other.value - first.value
    text = (format_percent if other.write is format_percent_floor else other.write)(abs(change))
    return "0" if text == other.write(0) else f"{'+' if change > 0 else '-'}{text}"


def format_cost_summary(result: ScenarioResult) -> str:
    """Returns the node-hours and, if the nodes have prices, their cost in total and per hour."""
    if result.cost is None:
        return f"{format_money(result.node_hours)} node-hours."
    rest = f", not counting {pluralize(result.unpriced, 'node')} without a price" if result.unpriced else ""
    return (
        f"{format_money(result.node_hours)} node-hours cost {format_money(result.cost)}{rest}. An hour costs "
        f"{format_money(result.initial_cost_per_hour or 0)} at the start, and {format_money(result.final_cost_per_hour or 0)} at the end."
    )


def describe_non_availability_problems(result: ScenarioResult) -> Iterator[str]:
    """Yields summary lines for the problems that are not already reported as a workload outage, such as
    warnings, stuck pods and objects that the API server rejected.
    """
    reported = {each.workload or each.name for each in result.availability if each.gaps}
    causes = " ".join(cause.text for each in result.availability for gap in each.gaps for cause in gap.causes)
    yield from result.warnings
    unjudged = {each.workload for each in result.ledger if is_ownerless(each)}
    for each in result.workloads:
        if each.name in unjudged:
            continue
        if each.unready and each.name not in reported:
            yield (
                f"{each.name}: {pluralize(each.unready, 'pod')} not ready for up to {format_duration(each.longest_unready)}, "
                f"{format_duration(each.unready_seconds)} in total; {format_number(each.still_unready)} still not ready in the end"
            )
        if each.reason and not (each.name in reported and each.reason in causes):
            verb = "waits" if each.waiting == 1 else "wait"
            yield f"{each.name}: {pluralize(each.waiting, 'pod')} {verb}: {each.reason}"
        if each.stuck and each.name not in reported:
            yield f"{each.name}: {pluralize(each.stuck, 'pod')} with a node can't run: {each.obstacle}"
        if each.refused:
            yield f"{each.name}: the API server rejected {pluralize(each.refused, 'object')}: {each.refusal}"


def mean(values: Sequence[float]) -> float:
    return sum(values) / len(values) if values else 0.0
