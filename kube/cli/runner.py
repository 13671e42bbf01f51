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
from pathlib import Path
from typing import Any

from kube.actors.runtime.errors import RestartIntensityError, StopTimeoutError, UnrecoverableError
from kube.base.process import descriptors
from kube.cli.errors import CommandError
from kube.cli.heap import trim_heap_periodically


def exit_on_ctrl_c() -> None:
    """Makes Ctrl-C kill the process until ``install_stop_handlers`` is called. Does nothing on Windows.

    A KeyboardInterrupt is not reliable at startup, because Python can swallow it during an import.
    """
    if sys.platform != "win32":
        signal.signal(signal.SIGINT, signal.SIG_DFL)


def install_stop_handlers(stop: Callable[[], object]) -> None:
    """Calls ``stop`` on SIGINT, on SIGTERM, or when the terminal or a stdout pipe is closed
    (``kube up | head -1``). Does nothing on Windows.
    """
    if sys.platform != "win32":
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, stop)
        if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:  # nohup ignores it
            terminals = [each for each in (1, 2) if os.isatty(each)]
            loop.add_signal_handler(signal.SIGHUP, _stop_after_hangup, stop, terminals)
        if stat.S_ISFIFO(os.fstat(1).st_mode):

            def wait_for_closed_pipe() -> None:
                pipe = select.poll()
                pipe.register(1, select.POLLHUP)
                pipe.poll()
                with suppress(RuntimeError):  # the loop is already closed
                    loop.call_soon_threadsafe(stop)

            # Wait in a thread. uvloop's add_reader would make the pipe non-blocking, which would also affect
            # other processes that write to it.
            threading.Thread(target=wait_for_closed_pipe, name="stdout", daemon=True).start()


def _stop_after_hangup(stop: Callable[[], object], terminals: list[int]) -> None:
    """Writing to a closed terminal raises an error, which must not interrupt the shutdown."""
    with Path(os.devnull).open("wb") as null:
        for descriptor in terminals:
            if not os.isatty(descriptor):
                os.dup2(null.fileno(), descriptor)
    stop()


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Like asyncio.run, but raises the open file limit and uses uvloop (except on Windows). Raises
    CommandError if an actor does not stop in time.
    """
    descriptors.raise_open_file_limit()
    factory: Callable[[], asyncio.AbstractEventLoop] | None = None
    with suppress(ImportError):
        import uvloop  # noqa: PLC0415  # lazy import: not available on Windows

        factory = uvloop.new_event_loop
    try:
        with asyncio.Runner(loop_factory=factory) as runner:
            return runner.run(main)
    except StopTimeoutError as error:
        raise CommandError(str(error)) from None


async def run_until_stopped(
    stopped: asyncio.Event, work: Coroutine[Any, Any, object], *beside: Coroutine[Any, Any, None]
) -> bool:
    """Runs ``work`` until it finishes (True) or ``stopped`` is set (False). The ``beside`` coroutines run
    alongside it.

    A permanent actor failure is raised as CommandError. Other exceptions propagate.
    """
    working = asyncio.ensure_future(work)  # noqa: TID251  # awaited below
    waiting = asyncio.ensure_future(stopped.wait())  # noqa: TID251  # cancelled below
    waiting.add_done_callback(lambda _: working.cancel())
    others = [asyncio.ensure_future(each) for each in (trim_heap_periodically(), *beside)]  # noqa: TID251  # cancelled below
    try:
        await working
    except (UnrecoverableError, RestartIntensityError) as error:  # the log has the details
        raise CommandError(str(error)) from None
    except asyncio.CancelledError:
        if not stopped.is_set():
            raise
        return False
    finally:
        for task in (waiting, *others):
            task.cancel()
    return True
