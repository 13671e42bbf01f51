"""Decides how often two alternating versions run, and which of their runs are compared."""

import secrets

from msgspec.structs import replace

from kube.bench.reporting import busy, compare
from kube.bench.reporting.results import RunResult

TURNS = compare.LOOKS[0]
TIME_LIMIT = 900
"""After this many seconds, the number of turns is not doubled again."""
Turn = tuple[RunResult, RunResult]
"""One run of the earlier version, and one of the later version."""


def merge_turns(turns: list[Turn]) -> tuple[RunResult, RunResult]:
    """Returns a result for each version. Turns on a busy machine are left out if enough others remain."""
    quiet = _quiet(turns)
    used = quiet if len(quiet) >= TURNS and not is_invalid(turns[-1]) else turns
    alternation = secrets.token_hex(8)
    before, after = (
        replace(compare.merged(list(runs)), alternation=alternation) for runs in zip(*used, strict=True)
    )
    if len(used) < len(turns):
        for merged, runs in zip((before, after), zip(*turns, strict=True), strict=True):
            merged.guarantees = compare.merged(list(runs)).guarantees  # a busy machine excuses no lost write
            merged.checks = merged.check_thresholds()
        note = f"The machine was busy in {len(turns) - len(used)} of {len(turns)} turns, which were left out."
        before, after = (replace(each, notes=[*each.notes, note]) for each in (before, after))
    return before, after


def needs_another_turn(turns: list[Turn], seconds: float = 0.0) -> bool:
    """Returns whether more turns could lead to a verdict. ``seconds`` is the time that the turns have taken."""
    if len(turns) not in compare.LOOKS:
        return True
    if len(turns) == compare.LOOKS[-1] or seconds > TIME_LIMIT:
        return False
    merged = merge_turns(turns)
    changes = compare.compare_rows(*merged)
    if compare.are_two_files(*merged) and any(each.verdict == "worse" for each in changes):
        return False  # that answers whether the change has made it slower
    return 0 < len(_quiet(turns)) < TURNS or any(each.doubt == compare.SCATTER for each in changes)


def is_invalid(turn: Turn) -> bool:
    return any(run.invalid for run in turn)


def _quiet(turns: list[Turn]) -> list[Turn]:
    return [turn for turn in turns if not any(busy.warning(run.machine) for run in turn)]
