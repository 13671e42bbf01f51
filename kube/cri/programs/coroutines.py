"""Runs a coroutine function as a container's main process, and turns its outcome into an exit code."""

import inspect
import traceback
from collections.abc import Awaitable, Callable
from typing import Any

from kube.base.callbacks import to_exception
from kube.base.concurrency.host_tasks import call_async_host_function
from kube.base.running_test import report_error
from kube.cri.programs.log import Stream

PodFunction = Callable[[Any], Awaitable[object]]
"""A coroutine function that takes a ``kube.PodProgram``."""


class _NotAsyncError(TypeError):
    """Its traceback would show only this module."""


async def run_to_exit_code(run: PodFunction, pod: object, write_log: Callable[[str, Stream], None]) -> int:
    """An exception is written to the log, and gives the exit code 1."""
    try:
        return _to_exit_code(await call_async_host_function(_call_until_exit, run, pod))
    except _NotAsyncError as error:
        write_log(f"TypeError: {error}", "stderr")
        return 1
    except Exception as error:  # noqa: BLE001  # reported in the container's log
        write_log(traceback.format_exc().removesuffix("\n"), "stderr")
        report_error(error)
        return 1


async def _call_until_exit(run: PodFunction, pod: object) -> object:
    """Lets ``sys.exit`` end the container, as it would end a process."""
    try:
        started: object = run(pod)
        if not inspect.isawaitable(started):
            raise _NotAsyncError(f"{run!r} is not a coroutine function: define it with async def")
        return await started
    except SystemExit as error:
        failure = to_exception(error)
        if not isinstance(error.code, int | None):
            raise failure from error
        return int(error.code or 0)


def _to_exit_code(result: object) -> int:
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"the coroutine returned {result.__qualname__}(), which never ran: await it")
    if not isinstance(result, int):
        return 0
    # True is 1 for sys.exit, but its author probably means success.
    if isinstance(result, bool) or not -(1 << 31) <= result < 1 << 31:
        raise ValueError(
            f"the coroutine returned {result}, which is not an exit code: return None or 0 for success, "
            "and 1 to 255 for a failure"
        )
    return int(result)
