"""Shortens pytest's summary when several seeds of a test fail in the same way. Each still counts as a failed test."""

import re
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from kube.simulation.scope import is_user_code

_VARYING_TEXT: Final = re.compile(
    r"(-[b-df-hj-np-tv-xz2-9]{5,10})+\b"  # the generated part of a pod's name
    r"|\b(0x)?[0-9a-f-]{8,}\b"
    r"|(?<![\d.])(?![45]\d\d(?![\d.]))\d[\d.]*"  # a number, unless it looks like the status of an HTTP error
)


def identify_failure(test: str, seed: int, error: BaseException) -> str:
    """Returns a string that is equal for failures that differ only in names and numbers."""
    return f"{test.replace(f'seed{seed}', 'seed')} {_describe_error(error)}"


def _describe_error(error: BaseException) -> str:
    if isinstance(error, BaseExceptionGroup):
        return str(sorted(set(map(_describe_error, error.exceptions))))
    frames = traceback.walk_tb(error.__traceback__)
    places = [(frame.f_code.co_filename, line) for frame, line in frames if is_user_code(frame.f_code)]
    message = traceback.format_exception_only(error)[0].partition("\n")[0]
    if message.startswith("AssertionError: assert "):  # the rest has the values of this seed
        message = str(sorted(set(re.findall(r"(?<![\w.])[45]\d\d(?![\w.])", message))))
    return f"{places} {_VARYING_TEXT.sub('_', message)}"


@contextmanager
def show_each_failure_once(stats: dict[str, list[Any]]) -> Iterator[None]:
    """Hides the repetitions from the terminal reporter's statistics during the block."""
    failed = stats.get("failed", [])
    complete = list(failed)
    groups: dict[object, list[Any]] = {}
    for report in complete:
        groups.setdefault(getattr(report, "kube_failure", id(report)), []).append(report)
    for group in groups.values():
        if len(group) > 1:
            group.sort(key=lambda report: report.kube_seed)
            seeds = ", ".join(str(report.kube_seed) for report in group)
            group[0].sections.append((f"{len(group)} seeds fail in this way", seeds))
    failed[:] = [group[0] for group in groups.values()]
    try:
        yield
    finally:
        failed[:] = complete


def show_notes(reporter: Any) -> None:
    reports = [report for each in reporter.stats.values() for report in each]
    for note in sorted({each for report in reports for each in getattr(report, "kube_notes", ())}):
        reporter.write_line(f"kube_simulation: {note}")
