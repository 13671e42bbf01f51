"""Collects what must reach the user even if the code under test catches every exception."""

from collections.abc import Callable
from typing import Final

from kube.base.concurrency.virtual_process import CURRENT_PROCESS

REAL_TIME_ADVICE: Final = "run this test on real time, where cluster.faults works too"


class UnsupportedIOError(NotImplementedError):
    """Code on virtual time tried to use something that is not simulated, such as UDP or a subprocess."""


class Findings:
    def __init__(self) -> None:
        self.failure: BaseException | None = None
        """The first error that makes the run's result worthless."""
        self.on_failure: Callable[[], object] = lambda: None
        self.warnings: dict[str, None] = {}

    def fail(self, error: BaseException) -> None:
        process = CURRENT_PROCESS.get()
        if self.failure is not None or (process and process.has_ended):
            return
        if process:
            error.add_note(f"It happened in {process.name}.")
            process.record_exception(error)
        self.failure = error
        self.on_failure()

    def refuse(self, what: str, why: str) -> UnsupportedIOError:
        """Fails the run, and returns the error for the caller to raise. ``why`` includes the remedy."""
        error = UnsupportedIOError(f"{what} does not work on virtual time: {why}")
        self.fail(error)
        return error

    def warn(self, message: str) -> None:
        self.warnings[message] = None
