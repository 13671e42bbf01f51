"""An event loop that runs on virtual time: when no callback is ready, the clock jumps to the next timer.

TCP connections stay in memory, and using threads or subprocesses raises an error, so a run depends only on its seed.
"""

import asyncio
import itertools
import math
import signal
import sys
import threading
from collections import deque
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import Context, copy_context
from functools import partial
from heapq import heapify, heappop, heappush
from typing import Any, NoReturn

from kube.base.concurrency import offload
from kube.base.concurrency.host_tasks import STOP_SECONDS, abort_tasks, wait_for_tasks
from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.simulation.network.event_loop import InMemoryNetworkLoop
from kube.simulation.network.findings import REAL_TIME_ADVICE, UnsupportedIOError
from kube.simulation.network.hosts import find_process

RESOLUTION = 1e-9
"""Clock resolution in seconds. Timers closer together than this fire in the same iteration."""

MINUTE = 60.0
MIN_CANCELLATIONS = 100
"""The number of cancelled timers below which compacting the heap is not worthwhile."""
_UNWIND_ATTEMPTS = 5
"""How often the tasks of ended containers are cancelled at the end of a run, before they are aborted."""
_CTRL_C_POLL_SECONDS = 0.1
"""On Windows, Ctrl-C does not interrupt a wait."""


class DeadlockError(RuntimeError):
    """No callback is ready and no timer is pending, so the loop can never make progress."""


class LivelockError(RuntimeError):
    """The loop has run so many iterations in so little virtual time that it is probably stuck."""


class CallbackHandle(asyncio.TimerHandle):
    """A handle for ``call_soon`` callbacks and timers. It omits the standard handle's debugging support,
    because simulations create millions of handles.
    """

    __slots__ = ()
    _callback: Callable[..., object]
    _cancelled: bool
    _context: Context
    _loop: asyncio.AbstractEventLoop
    _when: float

    def __init__(
        self,
        when: float,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        loop: asyncio.AbstractEventLoop,
        context: Context | None,
    ) -> None:
        self._when = when
        self._callback = callback
        self._args = args
        self._loop = loop
        self._context = copy_context() if context is None else context
        self._cancelled = False

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._callback} {self._args}>"


def _missing_asyncio_internals(loop: asyncio.BaseEventLoop) -> list[str]:
    """Returns the private asyncio attributes that this module relies on but this Python version lacks."""
    needed = (
        (asyncio.TimerHandle, ("_args", "_callback", "_cancelled", "_context", "_loop", "_when")),
        (asyncio.BaseEventLoop, ("_run_once", "_timer_handle_cancelled", "_write_to_self")),
        (loop, ("_stopping",)),
    )
    return [name for owner, names in needed for name in names if not hasattr(owner, name)]


class VirtualTimeLoop(InMemoryNetworkLoop):
    """An event loop on virtual time. Callbacks run in the order in which they became ready. ``time`` starts
    at 0 and advances only between iterations.

    Timers with the same deadline fire in the order in which they were scheduled.
    """

    def __init__(self) -> None:
        super().__init__()
        if missing := _missing_asyncio_internals(self):
            super().close()
            raise RuntimeError(
                f"virtual time needs private parts of asyncio that Python {sys.version.split()[0]} lacks: "
                f"{', '.join(missing)}. Use an older Python or a newer kube-actors."
            )
        self._now = 0.0
        self.turns = 0
        self.max_turns = 1_000_000
        """The maximum number of loop iterations per minute of virtual time. The total length of a run is not
        limited.
        """
        self._minute = (0, 0.0)
        """The (iteration count, virtual time) at the last livelock check."""
        self._due: deque[CallbackHandle] = deque()
        self._timers: list[tuple[float, int, CallbackHandle]] = []
        """A heap of (deadline, sequence number, handle) tuples."""
        self._numbers = itertools.count()
        self._cancellations = 0
        """The number of timers cancelled since the heap was last compacted."""
        self._frozen: list[CallbackHandle] = []
        """The callbacks that were held back because their container has ended."""
        self.on_background_work: Callable[[asyncio.Future[Any]], None] = lambda _: None
        """Is called with each future of ``run_in_executor``."""
        self.on_unhandled_error: Callable[[dict[str, Any]], None] = lambda _: None
        """Is called in addition to the exception handler, which the code under test may replace."""
        self.on_logged_error: Callable[[BaseException | None], None] = lambda _: None
        """Is called with each exception that is logged or printed as an error."""
        self._needs_admission = False
        """Whether ``_admit`` must see each callback even if no container has ended."""

    def time(self) -> float:
        return self._now

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        handle = CallbackHandle(self._now, callback, args, self, context)
        self._due.append(handle)
        return handle

    def call_at[*Ts](
        self,
        when: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        timer = CallbackHandle(when, callback, args, self, context)
        heappush(self._timers, (when, next(self._numbers), timer))
        return timer

    def call_later[*Ts](
        self,
        delay: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        when = self._now + delay
        timer = CallbackHandle(when, callback, args, self, context)
        heappush(self._timers, (when, next(self._numbers), timer))
        return timer

    def _check_for_livelock(self) -> None:
        turns, seconds = self.turns - self._minute[0], self._now - self._minute[1]
        if seconds < MINUTE:
            raise LivelockError(f"{turns} event loop iterations took only {seconds:.3f} s of virtual time")
        self._minute = (self.turns, self._now)

    def _run_once(self) -> None:
        timers, due = self._timers, self._due
        self.turns += 1
        if self.turns - self._minute[0] > self.max_turns:
            self._check_for_livelock()
        if not due and not self._stopping:  # type: ignore[attr-defined]  # set by stop()
            self._advance_clock(math.inf)
        end = self._now + RESOLUTION
        while timers and timers[0][0] <= end:
            due.append(heappop(timers)[2])
        self._run_callbacks(len(due))

    def _advance_clock(self, limit: float) -> None:
        """Moves the clock to the next timer or to ``limit``, unless a real server sends something first."""
        timers = self._timers
        while timers and timers[0][2].cancelled():
            heappop(timers)
        if timers and timers[0][0] < limit:
            limit = timers[0][0]
        servers = self.network.real_servers if self._has_network else None
        if servers and servers.relays and not servers.wait(limit, self.set_time):
            return
        if limit == math.inf:
            raise DeadlockError("nothing is ready and no timer is armed")
        self._now = max(self._now, limit)

    def set_time(self, time: float) -> None:
        self._now = max(self._now, time)

    def _run_callbacks(self, count: int) -> None:
        due, ended = self._due, self._ended_processes
        for _ in range(count):
            if not due:  # other iterations have run while a callback was blocked
                break
            handle = due.popleft()
            if handle._cancelled or ((ended or self._needs_admission) and not self._admit(handle)):  # noqa: SLF001  # an event loop may use the internals of its handles
                continue
            context = handle._context  # noqa: SLF001  # an event loop may use the internals of its handles
            try:
                context.run(handle._callback, *handle._args)  # noqa: SLF001  # an event loop may use the internals of its handles
            except KeyboardInterrupt:
                raise
            except SystemExit as error:
                if (process := context.get(CURRENT_PROCESS)) is None:
                    raise
                process.exit(error.code)
            except BaseException as error:  # noqa: BLE001  # same handling as in the standard loop
                details = {
                    "message": f"Exception in callback {handle!r}",
                    "exception": error,
                    "handle": handle,
                }
                context.copy().run(self.call_exception_handler, details)

    def _admit(self, handle: CallbackHandle) -> bool:
        """Returns whether a callback may run now, and keeps it otherwise."""
        process = handle._context.get(CURRENT_PROCESS)  # noqa: SLF001  # an event loop may use the internals of its handles
        if process is not None and process.has_ended and self._ended_processes:
            self._frozen.append(handle)
            return False
        return True

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        self.on_unhandled_error(context)
        super().call_exception_handler(context)

    def run_until_complete(self, future: Any) -> Any:
        errors: list[BaseException] = []
        try:
            result = super().run_until_complete(future)
        except BaseException as error:  # noqa: BLE001  # raised below, or it would be the context of every error in between
            errors.append(error)
        if self._ended_processes and not self.is_running():
            self._minute = (self.turns, self._now)
            super().run_until_complete(self._unwind_frozen_tasks())
        if not errors:
            return result
        if self.findings.failure not in (None, errors[0]):
            errors[0].add_note(f"Before this error, {self.findings.failure}")
        raise errors.pop()

    async def _unwind_frozen_tasks(self) -> None:
        """Lets the tasks of ended containers clean up, now that the run is over. Python can't discard a coroutine
        without running its ``finally`` blocks, and the garbage collector would run them during a later run.
        """
        for _ in range(_UNWIND_ATTEMPTS):
            tasks = [
                task for task in asyncio.all_tasks() if (owner := find_process(task)) and owner.has_ended
            ]
            self._ended_processes.clear()
            self._due.extend(self._frozen)
            self._frozen.clear()
            for task in tasks:
                task.cancel()
                task.add_done_callback(lambda done: done.cancelled() or done.exception())
            await wait_for_tasks(tasks, STOP_SECONDS)
        await abort_tasks([task for task in tasks if not task.done()])

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:  # noqa: ARG002  # signature required by asyncio
        """Removes cancelled timers once they make up more than half of the heap. The remaining timers keep
        their order.
        """
        self._cancellations += 1
        if self._cancellations > max(MIN_CANCELLATIONS, len(self._timers) // 2):
            self._cancellations = 0
            self._timers[:] = [timer for timer in self._timers if not timer[2].cancelled()]
            heapify(self._timers)

    def _write_to_self(self) -> None:
        """Does nothing, because this loop has no selector to wake."""

    def call_soon_threadsafe[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Behaves like ``call_soon``. Raises UnsupportedIOError if called from another thread."""
        if asyncio._get_running_loop() is not self:  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
            raise self.findings.refuse("a call from a thread", _NO_THREADS)
        return self.call_soon(callback, *args, context=context)

    def run_in_executor[T, *Ts](
        self, executor: Any, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        # The cluster's own code catches this error and does the work directly, so it must not fail a test.
        if sys._getframe(1).f_globals is vars(offload):  # noqa: SLF001  # a documented function
            raise UnsupportedIOError
        return self._submit(executor, partial(func, *args))

    def _submit[T](self, executor: Any, work: Callable[[], T]) -> asyncio.Future[T]:  # noqa: ARG002  # for subclasses
        raise self.findings.refuse("run_in_executor", _NO_THREADS)


def _build_unsupported_method(name: str) -> Callable[..., NoReturn]:
    def raise_unsupported(self: VirtualTimeLoop, *_: object, **__: object) -> NoReturn:
        raise self.findings.refuse(name, UNSUPPORTED_METHODS[name])

    raise_unsupported.__name__ = name
    return raise_unsupported


_NO_THREADS = "the clock can't wait for a thread that it does not control. Pass patch=True, and start the thread during the run"
_NO_DESCRIPTORS = (
    f"the loop watches no real files or sockets. Use asyncio's streams or transports, or {REAL_TIME_ADVICE}"
)
UNSUPPORTED_METHODS = {
    **dict.fromkeys(("add_reader", "remove_reader", "add_writer", "remove_writer"), _NO_DESCRIPTORS),
    **dict.fromkeys(("sock_recv", "sock_recv_into", "sock_sendall", "sock_accept"), _NO_DESCRIPTORS),
    **dict.fromkeys(("connect_accepted_socket", "connect_read_pipe", "connect_write_pipe"), _NO_DESCRIPTORS),
    "sock_sendfile": _NO_DESCRIPTORS,
    **dict.fromkeys(
        ("create_datagram_endpoint", "sock_recvfrom", "sock_recvfrom_into", "sock_sendto"),
        f"the network has no UDP. Use TCP, or {REAL_TIME_ADVICE}",
    ),
    **dict.fromkeys(
        ("create_unix_connection", "create_unix_server"),
        "the network has no Unix sockets. Use TCP on 127.0.0.1",
    ),
    **dict.fromkeys(
        ("add_signal_handler", "remove_signal_handler"),
        "the loop gets no signals. Pass patch=True, or catch CancelledError, which a pod's coroutine gets in place of SIGTERM",
    ),
    **dict.fromkeys(
        ("subprocess_exec", "subprocess_shell"),
        f"the clock can't wait for a process. Use a coroutine in its place, or {REAL_TIME_ADVICE}",
    ),
}
"""The event loop methods that the virtual-time loop does not support, with the cause and a remedy. Calling one raises
UnsupportedIOError immediately, even before it is awaited.
"""

for _name in UNSUPPORTED_METHODS:
    setattr(VirtualTimeLoop, _name, _build_unsupported_method(_name))


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """The same as ``kube.simulation.run`` without patches."""
    return run_on_loop(main, VirtualTimeLoop())


def run_on_loop[T](main: Coroutine[Any, Any, T], loop: VirtualTimeLoop) -> T:
    """Like ``run``, on the given loop, which is closed afterwards."""
    if asyncio._get_running_loop() is not None:  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
        return _run_in_thread(main, loop)
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        return runner.run(main)


def _run_in_thread[T](main: Coroutine[Any, Any, T], loop: VirtualTimeLoop) -> T:
    """Runs the loop in a new thread, because a thread can run only one. As in ``asyncio.run``, the first Ctrl-C
    cancels ``main``, and the second stops waiting for it.
    """
    task, ended = loop.create_task(main), threading.Event()
    errors: list[BaseException] = []
    is_interrupted = False

    def run_loop() -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: loop):
                loop.run_until_complete(task)
        except BaseException as error:  # noqa: BLE001  # re-raised in the caller's thread
            errors.append(error)
        finally:
            ended.set()

    def interrupt(*_: object) -> None:
        nonlocal is_interrupted
        if is_interrupted:
            raise KeyboardInterrupt
        is_interrupted = True
        loop.call_soon(task.cancel)  # this loop never sleeps, so it needs no wake-up from this thread

    thread = threading.Thread(
        target=copy_context().run, args=(run_loop,), name="kube simulation", daemon=True
    )
    with _handle_ctrl_c(interrupt):
        try:
            thread.start()
            while not ended.wait(_CTRL_C_POLL_SECONDS):
                pass
        except BaseException:  # the second Ctrl-C, or a test's timeout
            loop.call_soon(sys.exit)
            raise
    thread.join()
    if errors and is_interrupted and isinstance(errors[0], asyncio.CancelledError):
        raise KeyboardInterrupt
    if errors:
        raise errors.pop()
    return task.result()


@contextmanager
def _handle_ctrl_c(interrupt: Callable[..., None]) -> Iterator[None]:
    """Replaces the handler of Ctrl-C during the block, if this thread gets that signal. The handlers of
    ``asyncio.run`` and of a Jupyter cell with ``await`` would only leave a callback for their loop, which is blocked.
    """
    if threading.current_thread() is not threading.main_thread() or not callable(
        signal.getsignal(signal.SIGINT)
    ):
        yield
        return
    handler = signal.signal(signal.SIGINT, interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, handler)
