"""The answer to ``--survive``, ``--fit`` or ``--fewest-nodes``. Does no I/O."""

from collections.abc import Iterable

from msgspec import Struct

from kube.scenarios.ledger import NOT_ASKED, LedgerEntry, Outcome, compute_verdict
from kube.scenarios.reporting.unchecked import describe_unchecked
from kube.scenarios.result import ScenarioResult


class SimulationAnswer(Struct, frozen=True, kw_only=True):
    outcome: Outcome
    summary: str
    headings: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    reasons: tuple[str, ...]
    """The findings, followed by what was not checked."""
    notes: tuple[str, ...]
    """Notes on what the simulation does not model."""
    ledger: tuple[LedgerEntry, ...]
    assumptions: tuple[str, ...]


def build_answer(
    ledger: tuple[LedgerEntry, ...],
    summary: str,
    table: tuple[tuple[str, ...], Iterable[tuple[str, ...]]],
    findings: Iterable[str],
    result: ScenarioResult,
) -> SimulationAnswer:
    """Derives the outcome from the ledger, and qualifies the summary if the ledger does not fully support it.
    ``table`` is (headings, rows).
    """
    outcome = compute_verdict(ledger)
    reasons = {reason for each in ledger if not each.accepted for reason in each.reasons}
    if outcome == "unchecked" and reasons == {"no-quotas"}:  # common, since many clusters have none
        summary = f"{summary.removesuffix('.')}, but quotas or policies could not be checked."
    elif outcome == "unchecked":
        summary = f"Not all could be checked: {summary[0].lower()}{summary[1:]}"
    elif outcome == "holds" and any(each.accepted and NOT_ASKED not in each.reasons for each in ledger):
        summary += " You accepted that some things were not checked."
    return SimulationAnswer(
        outcome=outcome,
        summary=summary,
        headings=table[0],
        rows=tuple(table[1]),
        reasons=(*findings, *describe_unchecked(ledger)),
        notes=result.notes,
        assumptions=result.assumptions,
        ledger=ledger,
    )
