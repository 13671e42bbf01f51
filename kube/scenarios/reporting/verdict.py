"""Summarizes a simulation's effect on the cluster's users: one sentence overall, then details for each
workload. Does no I/O.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from kube.scenarios.ledger import NOT_ASKED, OWNER_REASONS, LedgerEntry
from kube.scenarios.names import format_name_list
from kube.scenarios.reporting.words import (
    format_approximate_duration,
    format_duration,
    format_number,
    format_percent,
    format_percent_floor,
    pluralize,
)
from kube.scenarios.result import (
    Availability,
    AvailabilityGap,
    ScenarioResult,
    StepResult,
)

HEADINGS: Final = ("workload", "ready", "lowest", "without service", "longest gap", "gaps")
MIN_GROUP_SIZE: Final = 4
"""From this many workloads on, an expected gap gets one line for all of them."""
_MAX_DESCRIBED_GAPS: Final = 3
"""The maximum number of gaps described per workload."""
_INSUFFICIENT_RESOURCE_PATTERN: Final = re.compile(r"Insufficient ([\w./-]*\w)|Too many (pods)")


def is_ownerless(entry: LedgerEntry) -> bool:
    """Returns whether the entry is a pod whose controller does not run here. Its gaps are no finding."""
    return entry.outcome == "unchecked" and not OWNER_REASONS.isdisjoint(entry.reasons)


def select_judged_workloads(result: ScenarioResult) -> list[Availability]:
    ownerless = {each.subject for each in result.ledger if is_ownerless(each)}
    return [each for each in result.availability if each.name not in ownerless]


def _count_phrases(*found: tuple[int, str, str]) -> list[str]:
    return [f"{pluralize(number, noun)} {what}" for number, noun, what in found if number]


def describe_problems(result: ScenarioResult) -> list[str]:
    """Returns a phrase for each type of problem, worst first. Each workload is counted only under its worst problem."""
    workloads = select_judged_workloads(result)
    states = Counter(map(_availability_severity, workloads))
    longest = max((each.downtime for each in workloads if each.ready), default=0)
    singles = sum(map(_is_replaced_single_replica, workloads))
    outcomes, loss = Counter(each.outcome for each in result.expectations), result.control_plane_loss
    return [
        *([f"the control plane lost {loss.what} at {format_duration(loss.at)}"] if loss else []),
        *_count_phrases(
            (outcomes["fails"], "expectation", "failed"),
            (outcomes["unchecked"], "expectation", "could not be checked"),
            (states[4], "workload", "ended without service"),
            (
                states[3],
                "workload",
                f"had no service for {'up to ' * (longest >= 1)}{format_approximate_duration(longest)}"
                + f" ({singles:,} of them have a single replica)" * (singles >= MIN_GROUP_SIZE),
            ),
            (states[2], "workload", "ended with too few replicas"),
            (states[1], "workload", "had too few replicas for a while"),
        ),
        *describe_other_problems(result),
    ]


def describe_other_problems(result: ScenarioResult) -> list[str]:
    """Returns a phrase for each type of problem other than missing replicas and failed expectations."""
    rows, long_running = result.workloads, {each.workload or each.name for each in result.availability}
    waited = result.waits.longest
    return [
        *(
            f"{format_percent(each.unserved) if each.unserved >= 0.01 else 'under 1 %'} of the load of {each.name} was not served"
            for each in result.load
            if each.unserved
        ),
        *(
            f"the autoscaler of {each.target} was held at its maximum of {each.maximum} for {format_duration(each.seconds)}"
            for each in result.autoscalers_at_maximum
        ),
        *_count_phrases(
            (sum(not each.completed for each in result.steps if not each.node), "step", "did not complete"),
            (sum(each.refused for each in rows), "object", "could not be created"),
            (sum(each.waiting for each in rows), "pod", "ended without a node"),
            (sum(each.stuck for each in rows), "pod", "could not run"),
            (sum(each.failed for each in rows), "pod", "failed"),
            (sum(sum(each.disruptions.values()) for each in rows), "pod", "had to leave a node"),
            (
                sum(each.unready for each in rows if each.name not in long_running),
                "pod",
                "did not stay ready",
            ),
            (sum(each.restarts for each in rows), "container restart", "happened"),
            (len(result.warnings), "warning", "came from controllers"),
        ),
        *([f"pods waited for a node for up to {format_duration(waited)}"] if waited >= 60 else []),
    ]


def format_headline(result: ScenarioResult) -> str:
    """Returns the ledger's verdict, followed by the problems that were observed."""
    sentences = [", ".join(describe_problems(result))]
    if result.outcome == "unchecked":
        sentences.insert(0, "Not everything could be checked")
    elif result.outcome == "holds":
        calm = "Every workload kept its replicas ready" if result.availability else "No pod had any trouble"
        is_partial = any(each.accepted and NOT_ASKED not in each.reasons for each in result.ledger)
        holds = "The expectations hold" if result.expectations else calm
        sentences.insert(0, f"{holds}, as far as was checked" if is_partial else holds)
    text = " ".join(f"{each[0].upper()}{each[1:]}." for each in sentences if each)
    if name := find_scarcest_resource(result):
        peak = max(result.requested.get(name, ()), default=None)
        text += f" The scarcest resource is {name}" + (
            "." if peak is None else f": up to {format_percent(peak)} is requested."
        )
    return text


def find_scarcest_resource(result: ScenarioResult) -> str:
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


def group_expected_gaps(
    named: Sequence[tuple[str, Availability]],
) -> tuple[list[tuple[str, Availability]], list[str]]:
    """Returns the workloads that deserve their own rows, and one line for each kind of gap that follows from a
    workload's design, if many have it.
    """
    groups: dict[str, list[str]] = defaultdict(list)
    for name, each in named:
        if each.gaps and each.kind == "DaemonSet" and all(_is_node_loss(gap) for gap in each.gaps):
            groups["DaemonSets lost the pods on the nodes that were lost"].append(name)
        elif _is_replaced_single_replica(each):
            groups["workloads with a single replica were down until it was replaced"].append(name)
    large = {text: names for text, names in groups.items() if len(names) >= MIN_GROUP_SIZE}
    hidden = {name for names in large.values() for name in names}
    lines = [f"{len(names):,} {text}: {format_name_list(names)}" for text, names in large.items()]
    return [(name, each) for name, each in named if name not in hidden], lines


def _is_replaced_single_replica(each: Availability) -> bool:
    return not each.lowest and each.ready == each.desired == each.initial == 1


def _is_node_loss(gap: AvailabilityGap) -> bool:
    return any(each.reason in ("NodeOff", "NodeRemoved") for each in gap.causes)


def sort_workloads_by_severity(result: ScenarioResult) -> list[tuple[str, Availability]]:
    """Returns (display name, availability) pairs, worst first."""
    sizes = Counter(each.workload for each in result.availability)
    ordered = sorted(
        select_judged_workloads(result),
        key=lambda each: (-_availability_severity(each), each.lowest, -each.recovery),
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


def describe_steps(result: ScenarioResult) -> Iterator[str]:
    """Yields a line for each step, and for what the steps destroyed. For a node-by-node drain, only nodes whose drain was blocked get their own line."""
    if loss := result.control_plane_loss:
        yield (
            f"At {format_duration(loss.at)}, the control plane lost {loss.what} with {format_name_list(loss.nodes)}. "
            "A real cluster would replace no pod and update no Service until it is back."
        )
    for each in result.steps:
        if each.obstacle or not each.node:
            yield f"At {format_duration(each.begin)}, {each.what}: {_describe_step_outcome(each)}"
    if destroyed := [name for each in result.steps for name in each.destroyed]:
        yield f"Destroyed for good, because no controller creates them again: {format_name_list([*dict.fromkeys(destroyed)])}"
    if lost := [name for each in result.steps for name in each.lost_data]:
        yield f"Data lost with the evicted pods: {format_name_list([*dict.fromkeys(lost)])}"


def _describe_step_outcome(step: StepResult) -> str:
    if not step.completed or step.end is None:
        return f"not completed. {step.obstacle}".strip()
    took = f"took {format_duration(step.end - step.begin)}" if step.end - step.begin >= 1 else "done"
    return f"{took}. For a while, {step.obstacle}" if step.obstacle else f"{took}."
