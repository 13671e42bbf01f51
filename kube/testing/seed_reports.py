"""Shortens pytest's summary when several seeds of a test fail in the same way. Each still counts as a failed test."""

import re
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import chain
from typing import Any, Final

from kube.simulation.scope import is_user_code

_VARYING_TEXT: Final = re.compile(
    r"(-[b-df-hj-np-tv-xz2-9]{5,10})+\b"  # the generated part of a pod's name
    r"|\b(0x)?[0-9a-f-]{8,}\b"
    r"|(?<![\d.])(?![45]\d\d(?![\d.]))\d[\d.]*"  # a number, unless it looks like the status of an HTTP error
)
_SETTING: Final = re.compile(r"^settings \((\S+)\) ")
_MAX_NAMED_TESTS: Final = 3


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
    """Writes a line for each limit, with the tests that have met it. Settings with the same outcome share a line."""
    tests: dict[str, set[str]] = {}
    settings: dict[str, set[str]] = {}
    for report in chain.from_iterable(reporter.stats.values()):
        for note in getattr(report, "kube_notes", ()):
            text = _SETTING.sub("", note)
            tests.setdefault(text, set()).add(report.nodeid.partition("[")[0])
            settings.setdefault(text, set()).update(_SETTING.findall(note))
    for text in sorted(filter(tests.get, tests)):
        subject = f"settings ({', '.join(sorted(settings[text]))}) " if settings[text] else ""
        names = ", ".join(sorted(tests[text])[:_MAX_NAMED_TESTS])
        if len(tests[text]) > _MAX_NAMED_TESTS:
            names += f" and {len(tests[text]) - _MAX_NAMED_TESTS} more"
        reporter.write_line(f"kube_simulation: {subject}{text} (in {names})")
