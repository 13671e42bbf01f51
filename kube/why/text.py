"""Formats the output of ``kube why`` to fit on one screen, regardless of cluster size."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from textwrap import wrap
from typing import Any, Final

from kube.base.table import format_table
from kube.base.text import escape_for_terminal
from kube.why.answer import PodAnswer, WhyAnswer
from kube.why.evidence import WhyFinding
from kube.why.summary import (
    MAX_EXAMPLE_NODES,
    SchedulingDecisionSummary,
    format_node_count,
    summarize_scheduling_decision,
)
from kube.why.workloads import WorkloadAnswer

_MAX_NAME_LENGTH: Final = 24
_NODE_RANK_LABELS: Final = ("chosen", "next best", "then")
_NODE_COMPARISON_LABELS: Final = ("chosen", "asked about", "next best")


def format_answer(answer: WhyAnswer, width: int, other: str = "") -> Iterator[str]:
    """Returns the output lines, with control characters escaped. Lines are wrapped at ``width`` unless a single
    word or command is longer. ``other`` names a node to compare with the pod's node.
    """
    return map(escape_for_terminal, _format_answer_lines(answer, width, other))


def _wrap(text: str, width: int, **options: Any) -> list[str]:
    """Escapes take room, so they come first. Names are not split at hyphens."""
    return wrap(escape_for_terminal(re.sub(r"\s", " ", text)), width, break_on_hyphens=False, **options)


def _format_answer_lines(answer: WhyAnswer, width: int, other: str) -> Iterator[str]:
    if answer.workload is not None:
        yield from _format_workload(answer.workload, width)
    yield from islice(_format_findings(answer.deleted, width), 1, None)
    pod = answer.pod
    if pod is None:
        return
    if answer.workload is not None:
        yield ""
    yield from _format_pod(pod, width, other)


def _format_workload(found: WorkloadAnswer, width: int) -> Iterator[str]:
    pods = sum(len(group.pods) for group in found.groups)
    ready = sum(len(group.pods) for group in found.groups if group.is_ready)
    verb = "is" if found.wanted == 1 else "are"
    wanted = f", and {found.wanted} {verb} wanted" if found.wanted not in (None, pods) else ""
    done = " or have succeeded" if found.kind in ("Job", "CronJob") else ""
    have = f"{ready} of {pods} pods are ready{done}" if pods else "there are no pods"
    yield f"{found.kind} {found.namespace}/{found.name}: {have}{wanted}."
    yield from _format_findings(found.findings, width)
    if len(found.groups) > 1:
        for group in found.groups:
            yield f"  {len(group.pods):>6}  {group.status}: {_format_example_names(group.pods, len(group.pods))}"


def _format_pod(pod: PodAnswer, width: int, other: str) -> Iterator[str]:
    where = f"on {pod.node}" if pod.node else "without a node"
    yield (
        f"Pod {pod.namespace}/{pod.name}: {pod.status}, {pod.ready} ready, restarts: {pod.restarts}, age: {pod.age}, "
        f"{where}"
    )
    if pod.simulated:
        yield from _wrap("The pod is simulated: its node runs no images.", width)
    for name in pod.coroutines:
        yield from _wrap(f"The container {name} is a coroutine in the cluster's process.", width)
    for name in pod.host_programs:
        yield from _wrap(f"The container {name} is a program on the cluster's host.", width)
    for text in pod.unsupported:
        yield from _wrap(f"Not supported: {text}.", width, subsequent_indent="  ")
    for name in pod.commands_not_run:
        yield from _wrap(
            f"The command of the container {name} was not run, so its state and exit code say nothing about it.",
            width,
        )
    yield from _format_findings(pod.findings, width)
    if pod.decision is not None:
        said, held_back = pod.decision.explanation.message, pod.decision.held_back
        is_said = any(said in finding.text for finding in pod.findings) or (held_back and held_back in said)
        if not said or not is_said:
            yield ""
            yield from _format_scheduling_decision(
                summarize_scheduling_decision(pod.decision, other), width, other
            )
    for note in (*pod.notes, *(pod.decision.notes if pod.decision is not None else ())):
        yield from _wrap(f"Note: {note}", width, subsequent_indent="  ")


def _format_findings(found: Iterable[WhyFinding], width: int) -> Iterator[str]:
    for finding in found:
        yield ""
        yield from _wrap_except_command(f"{finding.reason}: {finding.text}", width, "  ")
        for line in finding.lines:
            yield escape_for_terminal(f"  | {line.expandtabs()}")[:width]
        if finding.advice:
            yield from _wrap_except_command(f"  What to do: {finding.advice}", width, "    ")


def _wrap_except_command(text: str, width: int, indent: str) -> list[str]:
    """A command at the end gets one line, without a period, so that it can be pasted."""
    start, found, arguments = text.rpartition(": kubectl ")
    if not found or ". " in arguments:
        return _wrap(text, width, subsequent_indent=indent)
    return [*_wrap(f"{start}:", width, subsequent_indent=indent), f"{indent}kubectl {arguments.rstrip('.')}"]


def _format_scheduling_decision(made: SchedulingDecisionSummary, width: int, other: str) -> Iterator[str]:
    yield from _wrap(made.title, width, subsequent_indent="  ")
    if made.nodes:
        yield from _wrap(f"{made.state} In brackets are the plugins' own scores, before weighting.", width)
        yield from _format_score_table(
            made, _NODE_COMPARISON_LABELS if other in made.nodes[1:] else _NODE_RANK_LABELS
        )
        if made.rejected:
            yield f"{format_node_count(made.rejected)} did not fit:"
    for reason in made.reasons:
        plugin = f" ({reason.plugin})" if reason.plugin else ""
        yield f"  {reason.count:>6}  {reason.text}{plugin}: {_format_example_names(reason.examples, reason.count)}"
    if made.more_reasons:
        yield f"          and {made.more_reasons} more reasons; --output json has all"
    yield from made.shortages
    yield from _wrap(made.why_not, width, subsequent_indent="  ")


def _format_score_table(made: SchedulingDecisionSummary, ranks: Sequence[str]) -> Iterator[str]:
    rows = [["", "", *map(_truncate_name, made.nodes)]]
    for each in made.plugins:
        cells = (f"{score} ({raw})" for score, raw in zip(each.scores, each.raw, strict=True))
        rows.append([each.plugin, str(each.weight), *cells])
    rows.append(["total", "", *map(str, made.totals)])
    for line in format_table(("plugin", "weight", *ranks[: len(made.nodes)]), rows).splitlines():
        yield f"  {line}"


def _format_example_names(names: Sequence[str], count: int) -> str:
    return ", ".join(
        (*map(_truncate_name, names[:MAX_EXAMPLE_NODES]), *(["…"] if count > MAX_EXAMPLE_NODES else []))
    )


def _truncate_name(name: str) -> str:
    return name if len(name) <= _MAX_NAME_LENGTH else f"{name[: _MAX_NAME_LENGTH - 1]}…"
