"""Starts the guard's process, and talks to it. Nothing here needs an event loop."""

import json
import subprocess
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple, Self

from kube.apiserver.request_log import RequestLog
from kube.base.durations import Span, parse_positive_duration
from kube.base.process.forks import close_in_forks
from kube.base.process.interpreter import require_python
from kube.existing.request_file import RequestReader

REFUSAL: Final = "the guard of this cluster refuses this request"
"""The start of the message with which the proxy refuses a write."""
_PLAIN_ERRORS: Final = frozendict({"TimeoutError": TimeoutError, "ValueError": ValueError})


class GuardError(Exception):
    """The kubeconfig can't be used, the cluster does not answer, or the guard's process has ended."""


class Addresses(NamedTuple):
    server: str
    """The URL of the cluster itself."""
    url: str
    """The URL of the proxy."""
    kubeconfig: str
    """The path of a kubeconfig that leads to the proxy."""
    fixture_kubeconfig: str
    """The same for the client that plays the part of ``Cluster.client``."""
    request_file: str
    pid: int


class GuardProcess:
    """Leaving the ``with`` block waits until all that is left is cleaned up. The methods raise GuardError."""

    addresses: Addresses

    def __init__(self, kubeconfig: Path, context: str | None = None) -> None:
        self._arguments = [str(kubeconfig), context] if context else [str(kubeconfig)]
        self._unanswered = 0
        self._lock = threading.Lock()

    def __enter__(self) -> Self:
        # Neither Ctrl-C nor a signal for the parent's process group may end the cleanup.
        self._process = subprocess.Popen(  # noqa: S603  # runs this package
            [require_python(), "-P", "-m", "kube.existing.process", *self._arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
        )
        close_in_forks(self._process.stdin)
        try:
            self.addresses = Addresses(*self._ask("start"))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None = None, *_: object) -> None:
        with suppress(BrokenPipeError):
            self._process.__exit__(kind, None, None)  # after Ctrl-C, the cleanup goes on by itself

    def require_direct_route(self) -> None:
        """Raises GuardError if the user's clients would reach the cluster through another proxy, which this one can't."""
        self._ask("require_direct_route")

    def require_label(self) -> None:
        """Raises GuardError unless the cluster is labelled as disposable."""
        self._ask("require_label")

    def begin(self, labels: Mapping[str, str] | None = None) -> None:
        """Lets the proxy accept writes. Calls can be nested. New objects with ``labels`` are cleaned up too."""
        self._ask("begin", dict(labels or {}))

    def end(self, *, notes_strangers: bool = True) -> tuple[list[str], list[str]]:
        """Undoes what has happened since the last ``begin``. Returns what is not undone, and notes for the user.

        With ``notes_strangers``, these include the objects that others have created or deleted meanwhile.
        """
        failures, notes = self._ask("end", notes_strangers)
        return failures, notes

    def take_refusals(self) -> list[str]:
        """Returns why the proxy has refused writes since the last call, or since ``begin``."""
        return list(self._ask("take_refusals"))

    def settle(self, quiet: Span, timeout: Span) -> None:
        """See ``Cluster.settled``. Only the writes through the proxy count."""
        self._ask(
            "settle", parse_positive_duration(quiet, "quiet"), parse_positive_duration(timeout, "timeout")
        )

    def read_delay(self) -> float:
        """Returns the total of the seconds for which writes have waited in the proxy."""
        return float(self._ask("read_delay"))

    def open_reader(self) -> RequestReader:
        return RequestReader(Path(self.addresses.request_file))

    def open_log(self) -> RequestLog:
        """Returns a log of the requests that the proxy serves from now on."""
        return RequestLog(self.open_reader().copy_to)

    def _ask(self, *command: object) -> Any:
        __tracebackhide__ = True
        process, line = self._process, b""
        assert process.stdin is not None
        assert process.stdout is not None
        with self._lock:
            self._unanswered += 1
            with suppress(OSError):
                process.stdin.write(json.dumps(command).encode() + b"\n")
                process.stdin.flush()
            while self._unanswered:  # a timeout may have interrupted an earlier call
                line = process.stdout.readline()
                self._unanswered -= 1
        if not line:
            raise GuardError("the process that cleans up the cluster has ended")
        answer = json.loads(line)
        if "error" in answer:
            raise _PLAIN_ERRORS.get(answer["kind"], GuardError)(answer["error"])
        return answer["result"]
