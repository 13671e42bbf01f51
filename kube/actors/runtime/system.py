"""The actor system: the root of all actors of one cluster."""

import asyncio
import itertools
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any, Final, Self

from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.cell import Cell
from kube.actors.runtime.errors import StopTimeoutError
from kube.actors.runtime.introspection import ActorInfo, ActorMetrics, draw
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.supervision import Restart, Supervision
from kube.base.callbacks import require_sync
from kube.base.cause import Causes
from kube.base.chance import Chance
from kube.base.checkpoints import loop_scheduler
from kube.base.clock import Clock, SystemClock, stopwatch_of
from kube.base.metrics import Metrics
from kube.base.tasks import TaskOwner
from kube.base.timers import Timers

STOP_TIMEOUT: Final = 2.0


class ActorSystem:
    """Owns actors, clock, chance, causes and metrics. Create it inside its loop, which several may share.

    `spawn` and `start` are those of `Context`, for actors below the root.

    `stopwatch` measures handlers and turns in seconds. By default it is the processor's for a SystemClock,
    guarded or not, and otherwise the clock's, so that a run under virtual time does not depend on the speed
    of the host. The newest system of a loop also measures the loop's time slices with it.
    """

    def __init__(
        self,
        *,
        clock: Clock | None = None,
        chance: Chance | None = None,
        supervision: Supervision | None = None,
        stopwatch: Callable[[], float] | None = None,
        metrics: Metrics | None = None,
        causes: Causes | None = None,
    ) -> None:
        self.clock: Clock = clock if clock is not None else SystemClock()
        self.chance = chance if chance is not None else Chance.system()
        self.jitter = self.chance.fork("supervision")
        self.metrics = metrics if metrics is not None else Metrics()
        self.causes = causes if causes is not None else Causes()
        require_sync("stopwatch", stopwatch)
        self.stopwatch = stopwatch if stopwatch is not None else stopwatch_of(self.clock)
        self.loop_scheduler = loop_scheduler()
        self.loop_scheduler.stopwatch = self.stopwatch
        self.objects = itertools.count(1)
        """Numbers the actor objects."""
        self.hooks = TaskOwner("", on_error=lambda *_: None)
        """Hooks and handlers that wait. Their actors end them and deal with their exceptions."""
        self.left_over: list[str] = []
        """The names of tasks that ignored their cancellation. `stop` reports them."""
        self._tasks = TaskOwner("actors")
        self.timers = Timers(self.clock, self._tasks)
        self._failure: BaseException | None = None
        self._numbers = ActorMetrics(self.metrics, self.describe)
        plan = supervision if supervision is not None else Supervision()
        self._root = Cell(self, None, "/", lambda: _Root(plan), restart=Restart.NEVER)
        self._root.begin()
        self.spawn = self._root.children.spawn
        self.start = self._root.children.start

    async def stop_actor(self, ref: Ref[Any]) -> None:
        """Stop any actor, and wait until it has stopped. An actor can't call this in its own handler."""
        cell = self._find(ref.path)
        if cell is not None and cell.parent is not None:
            await cell.parent.children.stop(cell)

    async def stop_all(self, kind: type[Behavior[Any]]) -> None:
        """Stop the actors of a class that have no parent, all at the same time."""
        await self._root.children.stop_all(kind, asyncio.get_running_loop().time() + STOP_TIMEOUT)

    async def wait(self) -> None:
        """Wait until everything has stopped. Raises the failure that reached the root, if one did."""
        await self._root.ref.wait_stopped()
        if self._failure is not None:
            raise self._failure

    async def stop(self, timeout: float = STOP_TIMEOUT) -> None:  # noqa: ASYNC109  # shared out among the actors
        """Stop everything, the last started first. No task, timer or future is left; not from within an
        actor.

        Raises StopTimeoutError if a task did not end within `timeout` and ignored its cancellation.
        """
        await self._root.stop(asyncio.get_running_loop().time() + timeout)
        await self._tasks.aclose()
        if self.left_over:
            paths, self.left_over = self.left_over, []
            raise StopTimeoutError(paths)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.stop()

    def describe(self) -> tuple[ActorInfo, ...]:
        """All actors but the root, parents before children, children in the order of their start."""
        return tuple(cell.describe() for cell in self._cells())

    def draw(self) -> str:
        """The tree of actors as text, one line each."""
        return draw(self.describe())

    def lookup(self, path: str) -> Ref[Any] | None:
        """The actor that has this path now."""
        cell = self._find(path)
        return None if cell is None else cell.ref

    def _find(self, path: str) -> Cell | None:
        return next((cell for cell in self._cells() if cell.path == path), None)

    def _cells(self) -> Iterator[Cell]:
        stack = [self._root]
        while stack:
            cell = stack.pop()
            if cell.parent is not None:
                yield cell
            stack.extend(reversed(cell.children.cells.values()))

    # For cells

    def root_failed(self, error: BaseException) -> None:
        """A failure has reached the root: stop everything; `wait` raises it."""
        self._failure = error
        self._tasks.start(
            self._root.stop(asyncio.get_running_loop().time() + STOP_TIMEOUT), name="stop after failure"
        )

    def retire(self, cell: Cell) -> None:
        """An actor has stopped."""
        if cell.parent is not None:
            self._numbers.retire(cell.describe())


class _Root(Behavior[None]):
    """The parent of all; it handles no messages."""

    def __init__(self, plan: Supervision) -> None:
        self.supervision = plan  # type: ignore[misc]  # the one actor whose plan is not of its class
