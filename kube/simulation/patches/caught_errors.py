"""Notices the exceptions that servers, frameworks and schedulers catch, and then only log or print."""

import asyncio
import logging
import sys
from typing import Any

from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.patches.scheduler import RunEnded
from kube.simulation.scope import SCOPE


def observe_log_record(real: Any, logger: logging.Logger, record: logging.LogRecord) -> Any:
    if record.exc_info and isinstance(record.exc_info[1], RunEnded):
        return None  # an executor logs the unwinding of each idle worker as a critical error
    if record.levelno >= logging.ERROR:
        _report(logger, record.exc_info[1] if record.exc_info else sys.exception())
    return real(logger, record)


def observe_level(real: Any, logger: logging.Logger, level: int) -> Any:
    """A silenced logger creates no record."""
    is_enabled = real(logger, level)
    if level >= logging.ERROR and not is_enabled:
        _report(logger, sys.exception())
    return is_enabled


def _report(logger: logging.Logger, error: BaseException | None) -> None:
    loop = SCOPE.loop or asyncio._get_running_loop()  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
    # These two also log a pod's exceptions outside of its context.
    if isinstance(loop, VirtualTimeLoop) and logger.name.partition(".")[0] not in ("asyncio", "kube"):
        loop.on_logged_error(error)


def observe_report(real: Any, *arguments: Any, **options: Any) -> Any:
    """For a function that reports the current exception without a logger."""
    SCOPE.loop.on_logged_error(sys.exception())
    return real(*arguments, **options)
