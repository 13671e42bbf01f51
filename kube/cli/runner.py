"""Runs a command's coroutine until the process is asked to stop."""

import asyncio
import os
import select
import signal
import stat
import sys
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, TypeVar

from kube.actors.runtime.errors import HopelessError, RestartIntensityError, StopTimeoutError
from kube.base import descriptors
from kube.cli.errors import CommandError
from kube.cli.heap import tend_heap

T = TypeVar("T")


def end_at_ctrl_c() -> None:
    """Let Ctrl-C end the process at once until ``at_signals`` is called: before that, nothing has to be
    stopped.

    Python's exception for Ctrl-C could be lost, because it ignores exceptions in callbacks of the import
    system. On Windows there is only that exception.
    """
    if sys.platform != "win32":
        signal.signal(signal.SIGINT, signal.SIG_DFL)


def at_signals(stop: Callable[[], object]) -> None:
    """From now on, Ctrl-C and SIGTERM call ``stop`` on the running loop, but not on Windows. So does the end
    of a program that reads standard output through a pipe, as in ``kube up | head -1``.
    """
    if sys.platform != "win32":
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, stop)
        if stat.S_ISFIFO(os.fstat(1).st_mode):

            def wait_for_closed_pipe() -> None:
                pipe = select.poll()
                pipe.register(1, select.POLLHUP)
                pipe.poll()
                with suppress(RuntimeError):  # the loop has ended
                    loop.call_soon_threadsafe(stop)

            # uvloop's add_reader would make the pipe non-blocking, also for the other programs that write to it.
            threading.Thread(target=wait_for_closed_pipe, name="stdout", daemon=True).start()


def run(main: Coroutine[Any, Any, T]) -> T:
    """asyncio.run with as many open files as the system allows, and on uvloop except on Windows. Raises CommandError if
    an actor does not stop in time.
    """
    descriptors.raise_limit()
    factory: Callable[[], asyncio.AbstractEventLoop] | None = None
    with suppress(ImportError):
        import uvloop  # noqa: PLC0415  # see above

        factory = uvloop.new_event_loop
    try:
        with asyncio.Runner(loop_factory=factory) as runner:
            return runner.run(main)
    except StopTimeoutError as error:
        raise CommandError(str(error)) from None


async def until(
    stopped: asyncio.Event, work: Coroutine[Any, Any, object], *beside: Coroutine[Any, Any, None]
) -> bool:
    """Run ``work`` until it ends (True) or ``stopped`` is set (False), with ``beside`` running concurrently.

    Raises what ``work`` raises; actors that have failed for good become a CommandError.
    """
    working = asyncio.ensure_future(work)  # noqa: TID251  # awaited below
    waiting = asyncio.ensure_future(stopped.wait())  # noqa: TID251  # cancelled below
    waiting.add_done_callback(lambda _: working.cancel())
    others = [asyncio.ensure_future(each) for each in (tend_heap(), *beside)]  # noqa: TID251  # as above
    try:
        await working
    except (HopelessError, RestartIntensityError) as error:  # the log has the details
        raise CommandError(str(error)) from None
    except asyncio.CancelledError:
        if not stopped.is_set():
            raise
        return False
    finally:
        for task in (waiting, *others):
            task.cancel()
    return True
