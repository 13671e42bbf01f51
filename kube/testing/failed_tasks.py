"""Finds the failures of background work. asyncio would only log them, often at a garbage collection after the test."""

import gc
import inspect
import traceback
from contextvars import Context
from functools import partial
from typing import Any, Final

from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.network.hosts import SimulatedProcess, find_process
from kube.simulation.scope import is_user_code

_RETRIEVAL_SECONDS: Final = 0.01
"""A task that awaits another one gets its exception within this time."""
_RETRYING_PACKAGES: Final = frozenset(("kube", "backoff", "stamina", "tenacity"))
"""These handle the exceptions that they log."""
_DISCONNECTS: Final = (
    "BrokenPipe",
    "ConnectionReset",
    "ConnectionClosed",
    "ClientConnectionReset",
    "ClientDisconnect",
)


class FailedTasks:
    """Follows the work that starts from now on. The loop must have its network already."""

    def __init__(self, loop: VirtualTimeLoop) -> None:
        self._loop = loop
        self._context = Context()
        self._test_task = asyncio.current_task(loop)
        """What it calls directly, such as a framework's test client, is no background work."""
        self._logged: list[Exception] = []
        self._failed: dict[asyncio.Future[Any], SimulatedProcess | None] = {}
        self._own_errors: dict[int, BaseException] = {}
        """The exceptions of the test's own tasks, handled or not, by ``id``."""
        self._unhandled: list[BaseException] = []
        create: Any = loop.get_task_factory()

        def create_and_follow(*arguments: Any, **options: Any) -> Any:
            task = create(*arguments, **options)
            self._follow(task)
            return task

        loop.set_task_factory(create_and_follow)
        loop.on_background_work = self._follow
        loop.on_logged_error = self._on_logged_error
        loop.on_unhandled_error = self._on_unhandled_error

    def _follow(self, future: asyncio.Future[Any]) -> None:
        creator = CURRENT_PROCESS.get()
        is_started_by_test = creator is None and _is_called_by_user()
        future.add_done_callback(partial(self._on_done, creator, is_started_by_test), context=self._context)

    def _on_done(
        self, creator: SimulatedProcess | None, is_started_by_test: bool, future: asyncio.Future[Any]
    ) -> None:
        error: BaseException | None = future._exception  # noqa: SLF001  # exception() would mark it as retrieved
        if error is None:
            return
        process = find_process(future) if isinstance(future, asyncio.Task) else creator
        self._failed[future] = process
        if process is not None:
            self._loop.call_later(_RETRIEVAL_SECONDS, self._add_to_timeline, future, process)
        elif is_started_by_test or _has_passed_user_code(error):
            self._own_errors[id(error)] = error

    def _add_to_timeline(self, future: asyncio.Future[Any], process: SimulatedProcess) -> None:
        if (error := _peek_at_exception(future)) is not None:
            process.record_exception(error)

    def _on_unhandled_error(self, details: dict[str, Any]) -> None:
        error = details.get("exception")
        if error is None or isinstance(error, asyncio.CancelledError):
            return
        if id(error) in self._own_errors:
            self._unhandled.append(error)
        elif "future" in details:  # the garbage collector reports it, in the context of any process
            return
        elif process := CURRENT_PROCESS.get():
            process.record_exception(error)
        elif "thread" in details or "handle" in details or _has_passed_user_code(error):
            self._unhandled.append(error)

    def _on_logged_error(self, error: BaseException | None) -> None:
        # A handler is not at fault if its client disappears.
        if not isinstance(error, Exception) or type(error).__name__.startswith(_DISCONNECTS):
            return
        if _is_in_users_error_handler(error):
            return
        if process := CURRENT_PROCESS.get():
            if _is_dropped_by_library(error):
                process.record_exception(error)
        elif asyncio.current_task(self._loop) is not self._test_task:
            self._logged.append(error)

    def collect(self) -> list[BaseException]:
        """Logs the exceptions that nothing has retrieved, and returns those of the test's own work."""
        # gather and shield pass an exception on to a future that only the garbage collector knows.
        referrers = gc.get_referrers(*asyncio.Future.__subclasses__()) if self._own_errors else []
        holders = [each for each in referrers if issubclass(type(each), asyncio.Future)]
        for future in filter(_peek_at_exception, [*self._failed, *holders]):
            is_own = id(_peek_at_exception(future)) in self._own_errors
            if is_own or future in self._failed:
                error: Any = future.exception()
                process = self._failed.get(future)
                get_logger(USER).error(
                    "a task has failed", owner=process.name if process else "the test", exc_info=error
                )
                if is_own:
                    self._unhandled.append(error)
        for job in list(getattr(self._loop, "unretrieved", ())):
            if job.done() and not job.cancelled() and job.exception():
                self._unhandled.append(job.exception())
        return [*self._unhandled, *filter(_is_dropped_by_library, self._logged)]


def _is_called_by_user() -> bool:
    frame = inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").startswith(
        ("asyncio.", "kube.simulation.", __name__)
    ):
        frame = frame.f_back
    return frame is not None and is_user_code(frame.f_code)


def _is_in_users_error_handler(error: Exception) -> bool:
    """Returns whether the frame that has caught the exception has called the user's code, which now logs it."""
    callers = [frame for frame, _ in traceback.walk_stack(inspect.currentframe())]
    if error.__traceback__ is None or error.__traceback__.tb_frame not in callers:
        return False
    return any(is_user_code(each.f_code) for each in callers[: callers.index(error.__traceback__.tb_frame)])


def _is_dropped_by_library(error: Exception) -> bool:
    """A traceback begins at the frame that has caught the exception last."""
    if error.__traceback__ is None:
        return False
    catcher = error.__traceback__.tb_frame
    package = catcher.f_globals.get("__name__", "").partition(".")[0]
    return (
        not is_user_code(catcher.f_code)
        and package not in _RETRYING_PACKAGES
        and _has_passed_user_code(error)
    )


def _has_passed_user_code(error: BaseException) -> bool:
    return any(is_user_code(frame.f_code) for frame, _ in traceback.walk_tb(error.__traceback__))


def _peek_at_exception(future: Any) -> BaseException | None:
    """Returns an exception that nothing has retrieved. ``future.exception()`` would mark it as retrieved."""
    return future._exception if future._log_traceback else None  # noqa: SLF001  # asyncio has no public way
