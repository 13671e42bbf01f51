"""Tells a check that has failed in a pod or a reconciler from an error that the code under test may survive."""

import logging
import sysconfig
import traceback
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kube.base.errors import HostFunctionError
from kube.base.running_test import report_error


def find_failed_check(error: BaseException) -> BaseException | None:
    """Returns the failed ``assert`` or the call of ``pytest.fail`` that an error is or contains."""
    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(find_failed_check, error.exceptions)), None)
    if isinstance(error, HostFunctionError) and error.__cause__ is not None:
        return find_failed_check(error.__cause__)
    return error if isinstance(error, AssertionError | pytest.fail.Exception) else None


class _LoggedChecks(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info else None
        if error is not None and (failed := find_failed_check(error)) is not None:
            frames = [frame for frame, _ in traceback.walk_tb(failed.__traceback__)]
            if not isinstance(failed, AssertionError) or (
                frames and not _is_library(frames[-1].f_code.co_filename)
            ):
                report_error(failed)


def _is_library(path: str) -> bool:
    return "site-packages" in path or path.startswith(sysconfig.get_path("stdlib"))


@contextmanager
def reporting_logged_checks() -> Iterator[None]:
    """Web frameworks and asyncio catch the exceptions of a pod's handlers and tasks, and only log them."""
    logging.root.addHandler(handler := _LoggedChecks(logging.ERROR))
    try:
        yield
    finally:
        logging.root.removeHandler(handler)
