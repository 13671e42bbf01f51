"""Notices the exceptions that servers, frameworks and schedulers catch, and then only log or print."""

import asyncio
import logging
import sys
from typing import Any

from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.scope import SCOPE


def observe_log_record(real: Any, logger: logging.Logger, record: logging.LogRecord) -> Any:
    loop = SCOPE.loop or asyncio._get_running_loop()  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
    # These two also log a pod's exceptions outside of its context.
    is_foreign = logger.name.partition(".")[0] not in ("asyncio", "kube")
    if isinstance(loop, VirtualTimeLoop) and is_foreign and record.levelno >= logging.ERROR:
        loop.on_logged_error(record.exc_info[1] if record.exc_info else sys.exception())
    return real(logger, record)


def observe_report(real: Any, *arguments: Any, **options: Any) -> Any:
    """For a function that reports the current exception without a logger."""
    SCOPE.loop.on_logged_error(sys.exception())
    return real(*arguments, **options)
