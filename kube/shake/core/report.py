"""The result of all trials, and its text."""

import re
from collections.abc import Iterable, Sequence
from typing import Final, Literal

from msgspec import Struct, field

from kube.shake.core.judge import Difference
from kube.shake.core.records import Run, Write

_BEFORE: Final = 4
_AFTER: Final = 6
_DIFFERENCES: Final = 6
_GO_FRAME: Final = r"\S.*\n\t\S+\.(?:go|s):\d+.*\n"
_GO_TRACE: Final = re.compile(rf"^({_GO_FRAME})(?:{_GO_FRAME}|goroutine \d+ .*\n|\n)+", re.MULTILINE)
OUT_OF_BUDGET: Final = "the time budget has ended"

Verdict = Literal["clean", "finding", "not confirmed", "not reached", "not run"]


class Outcome(Struct, frozen=True):
    """How a planned trial has ended. ``reason`` is empty only if it is clean."""

    trial: str
    verdict: Verdict
    reason: str = ""
    seconds: float = 0.0

    def __str__(self) -> str:
        return f"{self.verdict}: {self.trial}" + (f" ({self.reason})" if self.reason else "")


class Finding(Struct, kw_only=True, rename="camel"):
    """A fault that has led to the same differences twice. ``writes`` are those around it, and ``log`` is the end of the
    operator's output. ``also`` names the other trials with these differences, and ``is_known`` says that ``--known`` accepts it.
    """

    trial: str
    fault: str
    differences: list[Difference]
    writes: list[str]
    log: list[str]
    replay: str
    also: list[str] = field(default_factory=list)
    is_known: bool = False

    @property
    def trials(self) -> list[str]:
        """The names of all trials that had this finding."""
        return [self.trial, *self.also]


class ShakeResult(Struct, kw_only=True, rename="camel"):
    """``trials`` of the ``planned`` ones have run, and ``outcomes`` has the verdict of each planned one. In ``not_reached``
    the fault did not happen, and in ``not_repeated`` a difference did not show again, or showed without a fault too.
    """

    findings: list[Finding] = field(default_factory=list)
    planned: int = 0
    trials: int = 0
    not_reached: list[str] = field(default_factory=list)
    not_repeated: list[str] = field(default_factory=list)
    left_out: dict[str, int] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    seconds: float = 0.0
    outcomes: list[Outcome] = field(default_factory=list)


def add_outcome(result: ShakeResult, outcome: Outcome) -> None:
    result.outcomes.append(outcome)
    result.trials += outcome.verdict != "not run"
    if outcome.verdict == "not reached":
        result.not_reached.append(outcome.trial)
    elif outcome.verdict == "not confirmed":
        result.not_repeated.append(outcome.trial)


def exit_status(result: ShakeResult) -> int:
    """1 for a new finding, and otherwise 3 if a trial has run without deciding anything."""
    if not all(each.is_known for each in result.findings):
        return 1
    return 3 if result.not_reached or result.not_repeated else 0


def writes_around(run: Run) -> list[str]:
    """The writes of the operator and the test next to the fault, with a line for the fault itself."""

    def lines(writes: Sequence[Write]) -> list[str]:
        shown = (each for each in writes if each.by != "cluster" and (each.changed or not each.is_ok))
        # A retry that fails in the same way adds no line.
        return [*{each if not each.changed else at: _line(each) for at, each in enumerate(shown)}.values()]

    if run.fault_at is None:  # a trial that needs no fault
        return lines(run.writes)[-_BEFORE - _AFTER :]
    before, after = lines(run.writes[: run.fault_at]), lines(run.writes[run.fault_at :])
    return [*before[-_BEFORE:], "-- the fault --", *_first(after, _AFTER)]


def _line(write: Write) -> str:
    target = f"{write.ref}/{write.subresource}".rstrip("/")
    outcome = "" if write.is_ok else f" -> {write.status or 'no answer'}"
    fields = f" ({', '.join(_first(write.fields, 3))})" if write.fields else ""
    return f"{write.by:8} {write.verb} {target}{outcome}{fields}"


def _first(lines: Sequence[str], count: int) -> list[str]:
    return [*lines] if len(lines) <= count + 1 else [*lines[:count], f"and {len(lines) - count} more"]


def without_stack_traces(log: str) -> str:
    """Go prints them after the error, which the last lines of a log would then not show. The first frame stays."""
    return _GO_TRACE.sub(r"\1", log)


def section(heading: str, lines: Iterable[str]) -> str:
    """The heading with indented lines, or "" without lines."""
    body = "".join(f"\n    {line}" for line in lines)
    return f"\n  {heading}:{body}" if body else ""


def finding_text(number: int, finding: Finding) -> str:
    differences = [": ".join(filter(None, (each.what, each.detail))) for each in finding.differences]
    return (
        f"Finding {number}{' (known)' * finding.is_known}: {finding.fault}"
        + section("Difference", _first(differences, _DIFFERENCES))
        + section("Writes", finding.writes)
        + section("The operator's log", finding.log)
        + section("The same difference in", _first(finding.also, 2))
        + f"\n  Replay:\n    {finding.replay}\n"
    )


def counted(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' * (number != 1)}"


def left_out_lines(result: ShakeResult) -> list[str]:
    reasons = ", ".join(f"{count} {reason}" for reason, count in result.left_out.items())
    return [f"Left out {counted(sum(result.left_out.values()), 'trial')}: {reasons}."] if reasons else []


def text(result: ShakeResult) -> str:
    lines = [finding_text(number, finding) for number, finding in enumerate(result.findings, 1)]
    lines += result.notes
    lines += left_out_lines(result)
    undecided = []
    for verdict in ("not confirmed", "not reached", "not run"):
        named = [each for each in result.outcomes if each.verdict == verdict and each.reason != OUT_OF_BUDGET]
        if named:
            lines += [f"{verdict.capitalize()}:", *(f"  {each.trial} ({each.reason})" for each in named)]
            undecided.append(f", {len(named)} {verdict}")
    trials = counted(result.planned, "trial")
    if result.trials < result.planned:
        trials = f"{result.trials} of {trials}"
    findings = counted(len(result.findings), "finding") if result.findings else "No findings"
    if known := sum(each.is_known for each in result.findings):
        findings += f" ({known} known)"
    return "\n".join([*lines, f"{findings} in {trials}{''.join(undecided)}, {result.seconds:.0f} s."])
