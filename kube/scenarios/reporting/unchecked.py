"""Describes the entries of a ledger that were not checked. Does no I/O."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from kube.scenarios.ledger import (
    ACCEPTABLE_REASONS,
    CLUSTER,
    NOT_ASKED,
    NOT_TRIED,
    LedgerEntry,
    Outcome,
)
from kube.scenarios.names import format_name_list

_EXPLANATIONS: Final = frozendict({**ACCEPTABLE_REASONS, NOT_TRIED: "the run gave no evidence about them"})


def describe_unchecked(entries: Iterable[LedgerEntry]) -> list[str]:
    """Returns one line for each reason, which names the workloads and nodes that it applies to."""
    names: dict[str, dict[str, str]] = defaultdict(dict)
    accepted = {NOT_ASKED}
    for entry in entries:
        if entry.outcome == "unchecked":
            accepted.update(entry.reasons if entry.accepted else entry.accepted_reasons)
            for reason, detail in entry.reasons.items():
                names[reason].setdefault(entry.workload or entry.subject, detail)
    names.pop(NOT_ASKED, None)
    lines = []
    for reason, found in names.items():
        listed = [
            detail if name == CLUSTER else f"{name} ({detail})" if detail else name
            for name, detail in found.items()
        ]
        state = "Accepted" if reason in accepted else "Not checked"
        lines.append(
            f"{state} [{reason}]: {_EXPLANATIONS[reason]}: {format_name_list(listed)}".removesuffix(": ")
        )
    remaining = [reason for reason in names if reason not in accepted]
    if remaining and NOT_TRIED not in remaining:
        lines.append(f"To get a verdict on the rest, add --accept {','.join(remaining)}")
    return lines


def describe_assumptions(outcome: Outcome, assumptions: Sequence[str]) -> list[str]:
    """Returns a heading and its items. A no holds without them."""
    if outcome == "fails" or not assumptions:
        return []
    return [
        "This answer is about capacity and placement. It assumes that:",
        *(f"- {each}" for each in assumptions),
    ]
