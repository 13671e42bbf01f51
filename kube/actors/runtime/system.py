"""The actor system: the root of all actors of one cluster."""

import asyncio
import itertools
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from types import TracebackType
from typing import Any, Final, Self

from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.cell import ActorCell, ApplicationSupervisor
from kube.actors.runtime.errors import StopTimeoutError
from kube.actors.runtime.introspection import ActorInfo, ActorMetrics, format_tree
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.supervision import Restart, Supervision
from kube.base.aliases import accept_chance_as_rng
from kube.base.callbacks import require_non_async_function
from kube.base.cause import CauseFactory
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, SystemClock, get_time_function_for_metrics
from kube.base.concurrency.backpressure import Backpressure
from kube.base.concurrency.checkpoints import get_checkpoint_scheduler
from kube.base.concurrency.tasks import TaskOwner, finish_despite_cancellation
from kube.base.concurrency.timers import TimerScheduler
from kube.base.durations import Span, to_seconds
from kube.base.metrics import Metrics

STOP_TIMEOUT: Final = 2.0
_MAX_ABANDONED: Final = 20


class ActorSystem:
    """Owns a tree of actors and their shared clock, random source and metrics. Create it inside a running
    event loop.

    `spawn` and `start` create top-level actors. See `Context` for their arguments.
    """

    @accept_chance_as_rng
    def __init__(
        self,
        *,
        clock: Clock | None = None,
        rng: SeededRandom | None = None,
        supervision: Supervision | None = None,
        stopwatch: Callable[[], float] | None = None,
        metrics: Metrics | None = None,
        causes: CauseFactory | None = None,
    ) -> None:
        self.clock: Clock = clock if clock is not None else SystemClock()
        """The clock of all actors and their timers."""
        self.rng = self.chance = rng if rng is not None else SeededRandom.system()
        self.jitter = self.rng.fork("supervision")
        self.metrics = metrics if metrics is not None else Metrics()
        """The metrics registry that all actors share."""
        self.causes = causes if causes is not None else CauseFactory()
        require_non_async_function("stopwatch", stopwatch)
        self.stopwatch = stopwatch if stopwatch is not None else get_time_function_for_metrics(self.clock)
        """Times message handlers, in seconds. Defaults to ``perf_counter``, or to `clock` on virtual time."""
        self.loop_scheduler = get_checkpoint_scheduler()
        # If several systems share an event loop, the newest one's stopwatch measures the loop's time slices.
        self.loop_scheduler.stopwatch = self.stopwatch
        self.backpressure = Backpressure()
        self.objects = itertools.count(1)
        """A counter that gives each actor instance a unique number."""
        self.hooks = TaskOwner("", on_error=lambda *_: None)
        """Owns the tasks that run all actors' async hooks and handlers. Exceptions are ignored here, because
        each actor deals with the failure and cancellation of its own tasks.
        """
        self.left_over: list[str] = []
        """The names of tasks that ignored their cancellation. `stop` reports them."""
        self.abandoned: deque[ActorInfo] = deque(maxlen=_MAX_ABANDONED)
        """The last actors that failed and were not restarted. `describe` no longer lists them."""
        self._tasks = TaskOwner("actors")
        self.timers = TimerScheduler(self.clock, self._tasks)
        self._failure: BaseException | None = None
        self.has_raised_failure = False
        """Whether `wait` has reported the failure to a caller."""
        self._actor_metrics = ActorMetrics(self.metrics, self.describe)
        plan = supervision if supervision is not None else Supervision()
        self._root = ActorCell(self, None, "/", lambda: _RootBehavior(plan), restart=Restart.NEVER)
        self._root.start_nowait()
        self._application: ActorCell | None = None
        self.components = self._root.children
        """The supervisor of the top-level actors whose repeated failure stops the system."""
        self.spawn = self.components.spawn
        """Starts a top-level actor without waiting. See `Context.spawn`."""
        self.start = self.components.start
        """Starts a top-level actor and waits for its `on_start`. See `Context.start`."""

    def isolate_application(self) -> None:
        """Gives the actors of `spawn` and `start` a supervisor of their own, which never stops the system."""
        root = ActorCell(self, None, "/", lambda: _RootBehavior(Supervision()), restart=Restart.NEVER)
        root.children = ApplicationSupervisor(root, self.components.cells)
        root.start_nowait()
        self._application = root
        self.spawn = root.children.spawn
        self.start = root.children.start

    async def stop_application(self) -> None:
        if self._application is not None:
            await self._application.stop(asyncio.get_running_loop().time() + STOP_TIMEOUT)

    async def stop_actor(self, ref: Ref[Any]) -> None:
        """Stop any actor, and wait until it has stopped. An actor can't call this in its own handler."""
        cell = self._find_cell(ref.path)
        if cell is not None and cell.parent is not None:
            await cell.parent.children.stop(cell)

    async def stop_all(self, kind: type[Behavior[Any]]) -> None:
        """Stop all top-level actors of a class concurrently."""
        for root in filter(None, (self._application, self._root)):
            await root.children.stop_all(kind, asyncio.get_running_loop().time() + STOP_TIMEOUT)

    async def wait(self) -> None:
        """Wait until everything has stopped. Raises the failure that reached the root, if one did."""
        await self._root.ref.wait_stopped()
        if self._failure is not None:
            self.has_raised_failure = True
            raise self._failure

    async def stop(self, timeout: Span = STOP_TIMEOUT) -> None:  # noqa: ASYNC109  # one deadline for all actors
        """Stop all actors in reverse start order, leaving no task, timer or future behind. Must not be called
        from an actor.

        Raises StopTimeoutError if a task did not end within `timeout` and ignored its cancellation.
        """
        await self._stop_actors(to_seconds(timeout, "timeout"))
        await self._tasks.aclose()
        if self.left_over:
            paths, self.left_over = self.left_over, []
            raise StopTimeoutError(paths)

    async def _stop_actors(self, seconds: float) -> None:
        await self.stop_application()
        await self._root.stop(asyncio.get_running_loop().time() + seconds)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await finish_despite_cancellation(self.stop(), name="actors")

    @property
    def failure(self) -> BaseException | None:
        """The error that has stopped the system, if any."""
        return self._failure

    def describe(self) -> tuple[ActorInfo, ...]:
        """Return a snapshot of all actors except the root, with parents before children and siblings in start order."""
        return tuple(cell.describe() for cell in self.walk_cells())

    def draw(self) -> str:
        """Return the actor tree as text, one line per actor."""
        return format_tree(self.describe())

    def lookup(self, path: str) -> Ref[Any] | None:
        """Return the actor at this path, or None."""
        cell = self._find_cell(path)
        return None if cell is None else cell.ref

    def _find_cell(self, path: str) -> ActorCell | None:
        return next((cell for cell in self.walk_cells() if cell.path == path), None)

    def walk_cells(self) -> Iterator[ActorCell]:
        components = self._root.children.cells.values()
        return walk_subtrees([*components, *self.list_application_cells()])

    def list_application_cells(self) -> list[ActorCell]:
        """Returns the host program's top-level actors."""
        return [] if self._application is None else list(self._application.children.cells.values())

    # Callbacks used by ActorCell

    def on_root_failed(self, error: BaseException) -> None:
        """Stops all actors after a failure has reached the root. `wait` then raises the error."""
        self._failure = error
        self._tasks.start(self._stop_actors(STOP_TIMEOUT), name="stop after failure")

    def on_actor_stopped(self, cell: ActorCell) -> None:
        """Records the final statistics of a stopped actor."""
        if cell.parent is not None:
            info = cell.describe()
            self._actor_metrics.record_stopped(info)
            if cell.failure is not None:
                self.abandoned.append(info)


class _RootBehavior(Behavior[None]):
    """The root of the actor tree. It handles no messages."""

    @accept_chance_as_rng
    def __init__(self, plan: Supervision) -> None:
        self.supervision = plan  # type: ignore[misc]  # overrides a ClassVar per instance


def walk_subtrees(cells: Iterable[ActorCell]) -> Iterator[ActorCell]:
    """Yields each cell, followed by its descendants."""
    stack = list(cells)[::-1]
    while stack:
        cell = stack.pop()
        yield cell
        if children := cell.children.cells:
            stack.extend(reversed(children.values()))
