"""Shows the user what programs write: their failures always, and every line on request."""

from collections import deque
from collections.abc import Callable
from contextvars import Context
from functools import partial
from math import inf
from typing import Final

from kube.base.cache import LruCache
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, Checked, get_logger
from kube.base.recent_output import RECORDERS
from kube.base.terminal import BackgroundStderr, to_printable
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig
from kube.cri.programs.rule_advice import suggest_rule_fields
from kube.cri.programs.rules import ImageRule
from kube.health.evidence import record_traceback

_TRACEBACK: Final = b"Traceback (most recent call last):"
_TRACEBACK_SECONDS: Final = 0.3
"""How long to wait for the rest of a traceback, and for an exit that it explains."""
_REPORTED_LINES: Final = 20
_REPORTED_LINE_BYTES: Final = 500
_REPEAT_SECONDS: Final = 600.0
_MAX_REPORTS_PER_MINUTE: Final = 10


class ProgramOutput:
    """Serves all programs of a cluster."""

    def __init__(self, *, prints_logs: bool = False) -> None:
        self.terminal = BackgroundStderr() if prints_logs else None
        self.followers = TaskOwner("logs of real containers")
        self._reported: LruCache[object, float] = LruCache(1024)
        self._report_times = deque([-inf] * _MAX_REPORTS_PER_MINUTE, maxlen=_MAX_REPORTS_PER_MINUTE)

    def report_failure(self, key: object, message: str) -> None:
        """Logs a failure, unless one with an equal key was logged recently, or too many others were."""
        now = asyncio.get_running_loop().time()
        if now < (self._reported.get(key) or -inf) or now - self._report_times[0] < 60:
            return
        self._reported[key] = now + _REPEAT_SECONDS
        self._report_times.append(now)
        what = "Further failures in this minute" if now - self._report_times[0] < 60 else "Repetitions"
        self._log(get_logger(USER).error, Checked(f"{message}\n{what} are only in the pods' logs."))

    def warn_once(self, key: object, message: str) -> None:
        if self._reported.get(key) is None:
            self._reported[key] = inf
            self._log(get_logger(USER).warning, message)

    def _log(self, write: Callable[..., None], message: str) -> None:
        # Without the context, the line does not name the reconcile that once created the pod as its cause.
        log = partial(Context().run, partial(write, message))
        if self.terminal is None:
            log()
        else:
            self.terminal.submit(log, len(message))

    async def aclose(self) -> None:
        await self.followers.aclose()
        if self.terminal is not None:
            self.terminal.close()


class ContainerOutput:
    """Follows one run of a container. Tracebacks are found in its text, so this works for processes too."""

    def __init__(
        self,
        output: ProgramOutput,
        namespace: str,
        pod: str,
        container: ContainerConfig,
        rule: ImageRule | None,
    ) -> None:
        self._output = output
        self._container = container
        self._rule = rule
        self._label = f"{namespace}/{pod}/{container.name}".removeprefix("default/")
        self._pod = namespace, pod
        self._workload = namespace, container.name, container.image
        self._tail: deque[bytes] = deque(maxlen=_REPORTED_LINES)
        self._traceback: deque[bytes] = deque(maxlen=_REPORTED_LINES)
        self._is_in_traceback = False
        self._timer: asyncio.TimerHandle | None = None

    def print_line(self, line: bytes) -> None:
        for recorder in RECORDERS:
            recorder.add(self._label, line)
        if self._output.terminal is not None:
            self._output.terminal.write(f"{self._label} | {to_printable(line)}\n")

    def add_line(self, line: bytes) -> None:
        self.print_line(line)
        line = line[:_REPORTED_LINE_BYTES]
        self._tail.append(line)
        if line.rstrip().endswith(_TRACEBACK):
            self._traceback.append(line)
            self._is_in_traceback = True
            self._timer = self._timer or asyncio.get_running_loop().call_later(
                _TRACEBACK_SECONDS, self._report_traceback
            )
        elif self._is_in_traceback:
            self._traceback.append(line)
            self._is_in_traceback = line.startswith(b" ")  # the exception's own line is not indented

    def _report_traceback(self) -> None:
        self._timer = None
        record_traceback(*self._pod, self._traceback[-1].decode(errors="replace").strip())
        self._report("has raised an exception", self._traceback)
        self._traceback.clear()

    def finish(self, failure: int, cause: str = "", *, is_isolated: bool = False) -> None:
        """``failure`` is the exit code, or 0 if the container was asked to stop. ``cause`` is the runtime's message."""
        if self._timer is not None:
            self._timer.cancel()
            if not failure:
                self._report_traceback()
        if failure:
            advice = [f"Its node reports: {cause}"] if cause else []
            if self._rule is not None and self._rule.is_process:
                log = "\n".join(each.decode(errors="replace").rstrip() for each in self._tail)
                advice += suggest_rule_fields(self._rule, self._container, log, is_isolated=is_isolated)
            self._report(f"has exited with the code {failure}", self._tail, *advice)

    def _report(self, what: str, lines: deque[bytes], *advice: str) -> None:
        # Messages vary with times and requests, so the innermost frames identify a failure.
        frames = tuple(each for each in lines if b' File "' in each)[-3:]
        text = "".join(f"\n  {to_printable(each)}" for each in lines)
        message = f"The container {self._label} {what}{':' if lines else '.'}{text}"
        self._output.report_failure((self._workload, what, frames), "\n".join((message, *advice)))
