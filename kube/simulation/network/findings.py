"""Collects what must reach the user even if the code under test catches every exception."""

import sys
import time
import traceback
from collections.abc import Callable
from typing import Final

from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.simulation.scope import is_user_code

REAL_TIME_ADVICE: Final = "run this test on real time, where cluster.faults works too"


class UnsupportedIOError(NotImplementedError):
    """Code on virtual time tried to use something that is not simulated, such as UDP or a subprocess."""


class Findings:
    def __init__(self) -> None:
        self.failure: BaseException | None = None
        """The first error that makes the run's result worthless."""
        self.on_failure: Callable[[], object] = lambda: None
        self.warnings: dict[str, None] = {}
        self.notes: dict[str, None] = {}
        """The limits that the run has met. As warnings, they would fail tests that turn warnings into errors."""
        self.doubts: list[str] = []
        """Why a pass can't be trusted, with remedies. These are known only after the run, and hide no other failure."""

    def fail(self, error: BaseException) -> None:
        process = CURRENT_PROCESS.get()
        if self.failure is not None or (process and process.has_ended):
            return
        self.failure = error
        if process:
            error.add_note(f"It happened in {process.name}.")
            process.record_exception(error)
        self.on_failure()

    def refuse(self, what: str, why: str) -> UnsupportedIOError:
        """Fails the run, and returns the error for the caller to raise. ``why`` includes the remedy."""
        error = UnsupportedIOError(f"{what} does not work on virtual time: {why}")
        self.fail(error)
        return error

    def warn(self, message: str) -> None:
        self.warnings[message] = None

    def note(self, message: str) -> None:
        self.notes[message] = None

    def note_shared_connection(self) -> None:
        """Names the library that the container's code has called, which probably has a global pool."""
        remedy = "Create a client in each container"
        library = ""
        for frame, _ in traceback.walk_stack(None):
            if is_user_code(frame.f_code):
                break
            package = frame.f_globals.get("__name__", "").partition(".")[0]
            if package != "kube" and package not in sys.stdlib_module_names:
                library = package
        if library:
            remedy += f', or use module:name and add "{library}" to fresh_modules'
        self.note(
            f"a container wrote to a connection that another container or the test had opened. {remedy}."
        )

    def check_time_zone(self, zone: str) -> None:
        """Takes a container's ``TZ``."""
        if zone and zone.removeprefix("Etc/") not in time.tzname:
            self.note(f"TZ={zone} has no effect, because containers have the test's time zone. Use zoneinfo.")
