"""Stops a child process when its parent ends, even if the parent is killed."""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any

if sys.platform == "win32":
    import _winapi

_VARIABLE = "KUBE_BENCH_LIFELINE"
"""The descriptor of a pipe whose other end only the parent holds. On Windows, it is the parent's PID."""


@contextmanager
def start_child(
    command: Sequence[str], environment: dict[str, str], **options: Any
) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a process that calls ``stop_with_parent``. ``options`` are those of ``Popen``."""
    with ExitStack() as stack:
        if sys.platform == "win32":
            lifeline = os.getpid()
        else:
            lifeline, write_end = os.pipe()
            stack.callback(os.close, lifeline)
            stack.callback(os.close, write_end)
            options["pass_fds"] = [lifeline]
        environment = environment | {_VARIABLE: str(lifeline)}
        with subprocess.Popen(command, env=environment, **options) as child:  # noqa: S603  # runs this package
            yield child


def stop_with_parent(is_stopping: Callable[[], bool] = lambda: False) -> None:
    """Sends SIGTERM to the main thread when the parent ends. Does nothing without ``start_child``."""
    if lifeline := os.environ.pop(_VARIABLE, None):
        threading.Thread(target=_watch_parent, args=(int(lifeline), is_stopping), daemon=True).start()


def _watch_parent(lifeline: int, is_stopping: Callable[[], bool]) -> None:
    if sys.platform == "win32":
        with suppress(OSError):  # the parent has ended already
            parent = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, lifeline)
            _winapi.WaitForSingleObject(parent, _winapi.INFINITE)
        send_signal = signal.raise_signal
    else:
        # Only a signal that the main thread receives interrupts its system calls.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        os.read(lifeline, 1)
        send_signal = partial(os.kill, os.getpid())
    if not is_stopping():
        send_signal(signal.SIGTERM)
