"""Decides how often two alternating versions run, and which of their runs are compared."""

from msgspec.structs import replace

from benchmarks import busy, compare
from benchmarks.results import Result

TURNS = 5
MOST_TURNS = 15
Turn = tuple[Result, Result]
"""One run of the earlier version, and one of the later version."""


def merge_turns(turns: list[Turn]) -> tuple[Result, Result]:
    """Returns a result for each version. Turns on a busy machine are left out if enough others remain."""
    quiet = _quiet(turns)
    used = quiet if len(quiet) >= TURNS else turns
    before, after = (compare.merged(list(runs)) for runs in zip(*used, strict=True))
    if len(used) < len(turns):
        note = f"The machine was busy in {len(turns) - len(used)} of {len(turns)} turns, which were left out."
        before, after = (replace(each, notes=[*each.notes, note]) for each in (before, after))
    return before, after


def needs_another_turn(turns: list[Turn]) -> bool:
    """Returns whether another turn could lead to a verdict, or confirm one."""
    if not TURNS <= len(turns) < MOST_TURNS:
        return len(turns) < TURNS
    if 0 < len(_quiet(turns)) < TURNS:
        return True
    changes = compare.compare_rows(*merge_turns(turns))
    return any(each.needs_more_runs for each in changes if not each.after.is_detail)


def _quiet(turns: list[Turn]) -> list[Turn]:
    return [turn for turn in turns if not any(busy.warning(run.machine) for run in turn)]
