"""Searches an operator's log for objects that it keeps failing to reconcile.

controller-runtime requeues such an object with a back-off of up to 1,000 s. The cluster is idle meanwhile, but
its state is not final.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from kube.shake.core.records import ObjectRef, RecordedRun

_MIN_FAILURES: Final = 5
"""An injected fault causes fewer failures than this, and their back-off is over within 0.1 s."""
_STALE_CACHE_ERROR: Final = re.compile(r"the object has been modified|already exists")
"""The retry after such an error often succeeds without a write, which looks as if it were still pending."""
_FAILED_RECONCILE: Final = re.compile(r"Reconciler error|\breconcile failed controller=")
"""The messages of controller-runtime and of ``kube.Controller``."""
_RETRIES: Final = re.compile(r"\bretries=(\d{1,9})\b")
"""``kube.Controller`` does not log every failure, but it counts them."""
_ERROR_MESSAGE: Final = re.compile(r'\berr(?:or)?"?[:=] ?"((?:[^"\\]|\\.)*)"')


def find_failing_reconciles(
    refs: Iterable[ObjectRef],
    log: str,
    recent_log: str,
    is_permanent: Callable[[str], object] = lambda _: False,
) -> dict[ObjectRef, str]:
    """Returns the latest error for each of ``refs`` whose reconcile has failed repeatedly, and also recently.

    ``recent_log`` is the part of ``log`` after the operator's last write. An earlier error may have been
    resolved by that write. ``is_permanent`` recognizes a line whose error no retry can resolve. One such line is
    enough, because each attempt may take many seconds to time out.
    """
    errors, recent_errors = _reconcile_errors(log), _reconcile_errors(recent_log)
    failing = {}
    for ref in refs:
        recent = _lines_about(ref, recent_errors)
        if not recent:
            continue
        retries = _RETRIES.search(recent[-1])
        failures = int(retries[1]) + 1 if retries else len(_lines_about(ref, errors))
        if failures >= _MIN_FAILURES or is_permanent(recent[-1]):
            message = _ERROR_MESSAGE.search(recent[-1])
            failing[ref] = message[1] if message else recent[-1]
    return failing


def describe_failing_reconciles(baseline: Sequence[RecordedRun]) -> list[str]:
    """Returns a note for each object that the operator fails to reconcile at the end of a baseline run."""
    errors = {ref: error for run in baseline for ref, error in run.reconcile_errors.items()}
    return [
        f"The reconcile of {ref} fails even without faults, so the code after this error was not tested: {error}"
        for ref, error in sorted(errors.items())
    ]


def _reconcile_errors(log: str) -> list[str]:
    return [
        line
        for line in log.splitlines()
        if _FAILED_RECONCILE.search(line) and not _STALE_CACHE_ERROR.search(line)
    ]


def _lines_about(ref: ObjectRef, lines: Iterable[str]) -> list[str]:
    # Early versions of controller-runtime log "request": "namespace/name", and no kind.
    name = re.compile(rf'\b(?:name|request|key)"?[:=] ?"?(?:[\w-]*/)?{re.escape(ref.name)}(?![\w.-])')
    kind = re.compile(rf'controllerKind"?[:=] ?"?{re.escape(ref.kind)}\b')
    return [
        line for line in lines if name.search(line) and (kind.search(line) or "controllerKind" not in line)
    ]
