"""Summarizes a simulation's effect on the cluster's users: one sentence overall, then details for each
workload. Does no I/O.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from kube.simulation.scenario.reporting.words import (
    format_approximate_duration,
    format_duration,
    format_number,
    format_percent,
    format_percent_floor,
    pluralize,
)
from kube.simulation.scenario.result import (
    OTHER_WORKLOAD_NAME,
    Availability,
    AvailabilityGap,
    Result,
    StepResult,
)

HEADINGS: Final = ("workload", "ready", "lowest", "without service", "longest gap", "gaps")
_MAX_DESCRIBED_GAPS: Final = 3
"""The maximum number of gaps described per workload."""
_INSUFFICIENT_RESOURCE_PATTERN: Final = re.compile(r"Insufficient ([\w./-]*\w)|Too many (pods)")


def describe_problems(result: Result) -> list[str]:
    """Returns a phrase for each type of problem, worst first. Each workload is counted only under its worst problem."""
    states = Counter(map(_availability_severity, result.availability))
    rows, longest = (
        result.workloads,
        max((each.downtime for each in result.availability if each.ready), default=0),
    )
    steps = [each for each in result.steps if not each.node]
    found = (
        (sum(each.outcome == "fails" for each in result.expectations), "expectation", "failed"),
        (
            sum(each.outcome == "unchecked" for each in result.expectations),
            "expectation",
            "could not be checked",
        ),
        (states[4], "workload", "ended without service"),
        (
            states[3],
            "workload",
            f"had no service for {'up to ' * (longest >= 1)}{format_approximate_duration(longest)}",
        ),
        (states[2], "workload", "ended with too few replicas"),
        (states[1], "workload", "had too few replicas for a while"),
        (sum(not each.completed for each in steps), "step", "did not complete"),
        (sum(each.refused for each in rows), "object", "could not be created"),
        (sum(each.waiting for each in rows), "pod", "ended without a node"),
        (sum(each.stuck for each in rows), "pod", "could not run"),
        (sum(each.failed for each in rows), "pod", "failed"),
        (sum(sum(each.disruptions.values()) for each in rows), "pod", "had to leave a node"),
        (
            sum(each.unready for each in rows if _is_batch_workload(each.name, result)),
            "pod",
            "did not stay ready",
        ),
        (sum(each.restarts for each in rows), "container restart", "happened"),
        (len(result.warnings), "warning", "came from controllers"),
    )
    said = [f"{pluralize(number, noun)} {what}" for number, noun, what in found if number]
    return said + (
        [f"pods waited for a node for up to {format_duration(result.waits.longest)}"]
        if result.waits.longest >= 60
        else []
    )


def format_headline(result: Result) -> str:
    found = describe_problems(result)
    text = ", ".join(found) or (
        "Every workload kept its replicas ready" if result.availability else "No pod had any trouble"
    )
    text = f"{text[0].upper()}{text[1:]}."
    if name := find_scarcest_resource(result):
        peak = max(result.requested.get(name, ()), default=None)
        text += f" The scarcest resource is {name}" + (
            "." if peak is None else f": up to {format_percent(peak)} is requested."
        )
    return text


def find_scarcest_resource(result: Result) -> str:
    """Returns the resource with the highest peak utilization. If the scheduler reported insufficient
    resources, only those are considered.
    """
    texts = [each.reason for each in result.workloads]
    texts += [cause.text for each in result.availability for gap in each.gaps for cause in gap.causes]
    missed = sorted({name for text in texts for name in parse_insufficient_resources(text)})

    def peak_and_mean_requested(name: str) -> tuple[float, float]:
        # Treat a resource without data as fully used: no pod that requests it was ever scheduled.
        values = result.requested.get(name) or (1.0,)
        return round(max(values), 2), sum(values) / len(values)

    return max(missed or result.requested, key=peak_and_mean_requested, default="")


def parse_insufficient_resources(message: str) -> list[str]:
    """Returns the resources that a scheduler message reports as insufficient."""
    return [resource or pods for resource, pods in _INSUFFICIENT_RESOURCE_PATTERN.findall(message)]


def _availability_severity(each: Availability) -> int:
    if each.ready < each.desired:
        return 2 if each.ready else 4
    return 0 if not each.gaps else 1 if each.lowest else 3


def _is_batch_workload(workload: str, result: Result) -> bool:
    """Returns whether a workload only runs to completion, as Jobs do. It then has no availability record."""
    return all((each.workload or OTHER_WORKLOAD_NAME) != workload for each in result.availability)


def sort_workloads_by_severity(result: Result) -> list[tuple[str, Availability]]:
    """Returns (display name, availability) pairs, worst first."""
    sizes = Counter(each.workload for each in result.availability)
    ordered = sorted(
        result.availability, key=lambda each: (-_availability_severity(each), each.lowest, -each.recovery)
    )
    return [
        # Show the name from the scenario, unless several objects share that name.
        (each.workload if each.workload and sizes[each.workload] == 1 else each.name, each)
        for each in ordered
    ]


def format_availability_row(name: str, each: Availability) -> tuple[str, ...]:
    """Returns a table row whose cells match HEADINGS."""
    downtime = format_duration(each.downtime) if not each.lowest else "-"
    recovery = (
        "not recovered" if each.ready < each.desired else format_duration(each.recovery) if each.gaps else "-"
    )
    return (
        name,
        f"{each.ready}/{each.desired}",
        format_percent_floor(each.lowest),
        downtime,
        recovery,
        format_number(each.gap_count),
    )


def describe_availability_gaps(named: Sequence[tuple[str, Availability]]) -> Iterator[str]:
    for name, each in named:
        worst = sorted(
            each.gaps, key=lambda gap: (gap.end is not None, gap.lowest_ready_ratio, -gap.downtime)
        )[:_MAX_DESCRIBED_GAPS]
        texts = [
            f"{name}: {_describe_gap(gap, each)} {' '.join(cause.text for cause in gap.causes)}".strip()
            for gap in sorted(worst, key=lambda gap: gap.begin)
        ]
        yield from dict.fromkeys(texts)


def _describe_gap(gap: AvailabilityGap, each: Availability) -> str:
    if gap.end is None:
        state = f"{each.ready} of {each.desired} ready" if each.ready else "without service"
        return f"{state} in the end, after a gap that began at {format_duration(gap.begin)}."
    if gap.ready:
        state = f"{gap.ready} of {gap.desired} ready"
    else:
        state = f"without service for {format_approximate_duration(gap.downtime)}"
    return f"{state} at {format_duration(gap.begin)}, recovered after {format_approximate_duration(gap.end - gap.begin)}."


def describe_steps(result: Result) -> Iterator[str]:
    """Yields a line for each step. For a node-by-node drain, only nodes whose drain was blocked get their own line."""
    for each in result.steps:
        if each.obstacle or not each.node:
            yield f"At {format_duration(each.begin)}, {each.what}: {_describe_step_outcome(each)}"


def _describe_step_outcome(step: StepResult) -> str:
    if not step.completed or step.end is None:
        return f"not completed. {step.obstacle}".strip()
    took = f"took {format_duration(step.end - step.begin)}" if step.end - step.begin >= 1 else "done"
    return f"{took}. For a while, {step.obstacle}" if step.obstacle else f"{took}."
