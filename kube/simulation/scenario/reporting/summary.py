"""Summarizes a result in a few key figures, for the terminal and the HTML report. Does no I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from kube.simulation.scenario.reporting.verdict import scarcest
from kube.simulation.scenario.reporting.words import count, money, percent, several, share, span
from kube.simulation.scenario.result import OTHER, Result, WorkloadResult

WORKLOAD_HEADINGS: Final = (
    *("workload", "pods", "succeeded", "failed", "not ready", "displaced"),
    *("median wait", "95% wait", "longest wait", "still waiting"),
)


def title(result: Result) -> str:
    """Returns a title such as ``zone-failure: 30m, 12 nodes, seed 1``."""
    lasted = span(result.simulated)
    if result.simulated < result.duration:
        lasted = f"{lasted} of {span(result.duration)}, interrupted"
    nodes = several(sum(len(row.names) for row in result.nodes), "node")
    return f"{result.name}: {lasted}, {nodes}, seed {result.seed}"


def workload_row(each: WorkloadResult) -> tuple[str, ...]:
    """Returns a table row whose cells match WORKLOAD_HEADINGS."""
    counts = (each.created, each.succeeded, each.failed, each.unready, sum(each.disruptions.values()))
    waits = (each.waits.median, each.waits.p95, each.waits.longest)
    return (each.name, *map(count, counts), *map(span, waits), count(each.waiting))


class Figure(NamedTuple):
    name: str
    value: float | None
    """None if the figure does not apply to the run."""
    write: Callable[[float], str]

    @property
    def text(self) -> str:
        return "-" if self.value is None else self.write(self.value)


def _figures(result: Result, resources: Iterable[str]) -> Iterator[Figure]:
    workloads, replicas = result.workloads, result.availability
    yield Figure(
        "lowest share of ready replicas", min((each.lowest for each in replicas), default=None), percent
    )
    yield Figure(
        "longest time without service", max((each.downtime for each in replicas), default=None), span
    )
    yield Figure("pods created", sum(each.created for each in workloads), count)
    yield Figure("95% waited at most", result.waits.p95, span)
    yield Figure("longest wait for a node", result.waits.longest, span)
    yield Figure("still waiting in the end", sum(each.waiting for each in workloads), count)
    yield Figure("pods were not ready", sum(each.unready for each in workloads), count)
    yield Figure(
        "displaced from their nodes", sum(sum(each.disruptions.values()) for each in workloads), count
    )
    for name in filter(None, resources):
        yield Figure(f"{name} requested on average", mean(result.requested.get(name, ())), share)
    yield Figure("node-hours", result.node_hours, money)
    yield Figure("cost", result.cost, money)


def figures(result: Result) -> Iterator[tuple[str, str]]:
    """Returns the key figures as (name, formatted value) pairs."""
    return ((each.name, each.text) for each in _figures(result, [scarcest(result)]) if each.value is not None)


def comparison(results: Sequence[Result]) -> tuple[list[str], list[list[str]]]:
    """Returns the headings and rows of a comparison table. Each run after the first has an extra column with
    its difference from the first run.
    """
    resources = list(dict.fromkeys(map(scarcest, results)))
    headings = [
        "",
        results[0].name,
        *(cell for result in results[1:] for cell in (result.name, "difference")),
    ]
    rows = []
    for first, *others in zip(*(_figures(result, resources) for result in results), strict=True):
        if any(each.value is not None for each in (first, *others)):
            rows.append(
                [
                    first.name,
                    first.text,
                    *(cell for each in others for cell in (each.text, _difference(first, each))),
                ]
            )
    return headings, rows


def _difference(first: Figure, other: Figure) -> str:
    if first.value is None or other.value is None:
        return "-"
    change = other.value - first.value
    text = (share if other.write is percent else other.write)(abs(change))
    return "0" if text == other.write(0) else f"{'+' if change > 0 else '-'}{text}"


def spending(result: Result) -> str:
    """Returns a sentence such as ``6.00 node-hours cost 2.28.``"""
    if result.cost is None:
        return f"{money(result.node_hours)} node-hours."
    rest = f", not counting {several(result.unpriced, 'node')} without a price" if result.unpriced else ""
    return f"{money(result.node_hours)} node-hours cost {money(result.cost)}{rest}."


def remarks(result: Result) -> Iterator[str]:
    """Yields notes on problems that the availability gaps don't cover: warnings, problems of other pods, and
    objects that the API server rejected.
    """
    told = {each.workload or OTHER for each in result.availability if each.gaps}
    causes = " ".join(cause.text for each in result.availability for gap in each.gaps for cause in gap.causes)
    yield from result.warnings
    for each in result.workloads:
        if each.unready and each.name not in told:
            yield (
                f"{each.name}: {several(each.unready, 'pod')} not ready for up to {span(each.longest_unready)}, "
                f"{span(each.unready_seconds)} in total; {count(each.still_unready)} still not ready in the end"
            )
        if each.reason and not (each.name in told and each.reason in causes):
            verb = "waits" if each.waiting == 1 else "wait"
            yield f"{each.name}: {several(each.waiting, 'pod')} {verb}: {each.reason}"
        if each.stuck and each.name not in told:
            yield f"{each.name}: {several(each.stuck, 'pod')} with a node can't run: {each.obstacle}"
        if each.refused:
            yield f"{each.name}: the API server rejected {several(each.refused, 'object')}: {each.refusal}"


def mean(values: Sequence[float]) -> float:
    return sum(values) / len(values) if values else 0.0
