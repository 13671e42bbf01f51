"""Names the user's code that blocks the event loop, while it still does."""

import asyncio
import inspect
import sys
import threading
import traceback
from functools import partial
from typing import Final

from kube.base.logging import ROOT, USER, get_logger
from kube.base.terminal import BackgroundStderr

_PERIOD_SECONDS: Final = 0.5
_MIN_BLOCKED_SECONDS: Final = 1.0
_SHOWN_FRAMES: Final = 6


class BlockedLoopReporter:
    """Watches the running loop from a thread, and reports each call once."""

    def __init__(self, terminal: BackgroundStderr | None) -> None:
        self._terminal = terminal
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        self._closed = threading.Event()
        self._responded = threading.Event()
        self._reported: set[tuple[str, int | None]] = set()
        threading.Thread(target=self._watch, name="kube blocked loop", daemon=True).start()

    def close(self) -> None:
        self._closed.set()
        self._responded.set()

    def _watch(self) -> None:
        while not self._closed.wait(_PERIOD_SECONDS):
            self._responded.clear()
            try:
                self._loop.call_soon_threadsafe(self._responded.set)
            except RuntimeError:  # the loop is closed
                return
            earlier = None
            # Two samples in one task tell a blocking call from a loop that is only busy.
            while not self._responded.wait(_MIN_BLOCKED_SECONDS / 2) and not self._closed.is_set():
                task = asyncio.current_task(self._loop)
                if task is not None and task is earlier:
                    self._report()
                earlier = task

    def _report(self) -> None:
        frames = []
        for frame, line in traceback.walk_stack(sys._current_frames().get(self._loop_thread)):  # noqa: SLF001  # documented
            package = frame.f_globals.get("__name__", "").partition(".")[0]
            if package == ROOT:
                return
            frames.append((frame, line))
            if frame.f_code.co_flags & inspect.CO_COROUTINE:
                break
        stack = traceback.StackSummary.extract(reversed(frames), limit=_SHOWN_FRAMES)
        if (place := (stack[0].filename, stack[0].lineno)) not in self._reported:
            self._reported.add(place)
            message = (
                "This call blocks the event loop, and with it the whole cluster. Use an async library or "
                f"asyncio.to_thread, or run the pod as module:name:\n{''.join(stack.format()).rstrip()}"
            )
            log = partial(get_logger(USER).warning, message)
            if self._terminal is None:
                log()
            else:
                # On a stalled terminal, this thread would keep the handler's lock, which Python needs to exit.
                self._terminal.submit(log, len(message))
