"""The lifecycle of actors and the decisions of their supervisor, as a pure state machine.

Each method of `SupervisorCore` takes an event and returns instructions, which `cell.Supervisor` carries out.
No other module changes an actor's state.
"""

import itertools
import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto
from operator import attrgetter
from typing import NamedTuple

from kube.actors.runtime.errors import ActorStoppedError, RestartIntensityError, UnrecoverableError
from kube.actors.runtime.supervision import ActorState, Restart, Strategy, Supervision


class ActorPhase(Enum):
    """How far an actor's current instance has come. A restart leads from BACKING_OFF to STARTING."""

    STARTING = auto()
    RUNNING = auto()
    HALTED = auto()
    """The instance handles no more messages, and waits for later siblings to shut down first."""
    SHUTTING_DOWN = auto()
    DOWN = auto()
    BACKING_OFF = auto()
    REMOVED = auto()


class Action(Enum):
    DISPATCH = auto()
    """Begin to handle messages."""
    HALT = auto()
    """Take no more messages from the mailbox."""
    SEAL_MAILBOX = auto()
    """Refuse new messages, and call `stop` when the queued ones are handled."""
    CLOSE_MAILBOX = auto()
    """Refuse new messages, and drop the queued ones."""
    SHUT_DOWN = auto()
    """End the instance, then call `on_shut_down`."""
    BACK_OFF = auto()
    """Call `on_backoff_ended` after `Instruction.seconds`."""
    RESTART = auto()
    """Start a new instance, then call `on_started` or `on_failed`."""
    GIVE_UP = auto()
    """Report `Child.failure` to the supervisor's owner."""
    REMOVE = auto()
    """Free the name, and notify those who wait for the actor's end."""


@dataclass(slots=True, eq=False)
class Child:
    """The lifecycle state of one actor."""

    name: str
    path: str
    restart: Restart
    is_awaited: bool = False
    """Whether a caller waits for the first start. A failure then goes to that caller, and causes no restart."""
    position: int = 0
    phase: ActorPhase = ActorPhase.STARTING
    is_draining: bool = False
    is_stopping: bool = False
    failure: BaseException | None = None
    """Why the current instance has failed, or why the supervisor has given up."""
    has_caused_restart: bool = False
    """Whether the next restart counts against the limit. That of a failed child's sibling does not."""
    restart_times: list[float] = field(default_factory=list)
    recovery: _Recovery | None = None

    @property
    def is_active(self) -> bool:
        return self.phase in (ActorPhase.STARTING, ActorPhase.RUNNING)

    @property
    def has_instance(self) -> bool:
        return self.phase not in (ActorPhase.DOWN, ActorPhase.BACKING_OFF, ActorPhase.REMOVED)

    @property
    def state(self) -> ActorState:
        if self.is_stopping or self.is_draining:
            return ActorState.STOPPED if self.phase is ActorPhase.REMOVED else ActorState.STOPPING
        if self.phase is ActorPhase.RUNNING:
            return ActorState.RUNNING
        return ActorState.STARTING if self.phase is ActorPhase.STARTING else ActorState.RESTARTING


class Instruction(NamedTuple):
    action: Action
    child: Child
    seconds: float = 0.0


@dataclass(slots=True)
class _Recovery:
    """Children that restart together, in start order. All shut down, last first, before the first starts."""

    to_shut_down: list[Child] = field(default_factory=list)
    to_start: deque[Child] = field(default_factory=deque)

    def include(self, children: list[Child]) -> None:
        position = attrgetter("position")
        self.to_shut_down = sorted({*self.to_shut_down, *children}, key=position)
        self.to_start = deque(sorted({*self.to_start, *children}, key=position))
        for child in children:
            child.recovery = self


class SupervisorCore:
    """Decides when the children of one parent stop and restart.

    If it ``escalates``, giving up on one child ends the restarts of all, because their parent fails.
    """

    def __init__(
        self, plan: Supervision, now: Callable[[], float], rng: random.Random, *, escalates: bool = True
    ) -> None:
        self._plan = plan
        self._now = now
        self._rng = rng
        self._escalates = escalates
        self._children: dict[Child, None] = {}
        self._positions = itertools.count()
        self._shared_recovery = _Recovery()
        self.is_closed = False

    def add(self, child: Child) -> None:
        """Adds a child whose first instance is about to start."""
        child.position = next(self._positions)
        self._children[child] = None

    def close(self) -> list[Child]:
        """Ends all restarts. Returns the children in the order in which they must be stopped."""
        self.is_closed = True
        return list(reversed(self._children))

    def stop(self, child: Child, *, drain: bool = False) -> list[Instruction]:
        """Stops a child permanently. A draining child is still restarted, so that it can finish its queue."""
        if child.is_stopping:
            return []
        if drain:
            child.is_draining = True
            return [Instruction(Action.SEAL_MAILBOX, child)]
        child.is_stopping = True
        rest = self._shut_down(child) if child.has_instance else self._remove(child)
        return [Instruction(Action.CLOSE_MAILBOX, child), *rest]

    def on_started(self, child: Child) -> list[Instruction]:
        if child.phase is not ActorPhase.STARTING:
            return []
        child.phase = ActorPhase.RUNNING
        child.is_awaited = False
        return [Instruction(Action.DISPATCH, child), *self._continue_recovery(child)]

    def on_failed(self, child: Child, error: BaseException) -> list[Instruction]:
        if not child.is_active:
            return []
        child.failure = error
        return self.stop(child) if child.restart is Restart.NEVER else self._begin_recovery(child)

    def on_finished(self, child: Child, *, drain: bool = False) -> list[Instruction]:
        """Handles a child's own request to stop."""
        if child.restart is Restart.ALWAYS:
            return self._begin_recovery(child) if child.is_active else []
        return self.stop(child, drain=drain) if child.failure is None else []

    def on_shut_down(self, child: Child) -> list[Instruction]:
        assert child.phase is ActorPhase.SHUTTING_DOWN, child
        child.phase = ActorPhase.DOWN
        return self._remove(child) if child.is_stopping else self._continue_recovery(child)

    def on_backoff_ended(self, child: Child) -> list[Instruction]:
        assert child.phase is ActorPhase.BACKING_OFF, child
        assert child.recovery is not None
        if self.is_closed or child.recovery.to_shut_down or child.recovery.to_start[0] is not child:
            child.phase = ActorPhase.DOWN
            return []
        child.phase = ActorPhase.STARTING
        child.failure = None
        return [Instruction(Action.RESTART, child)]

    def _begin_recovery(self, child: Child) -> list[Instruction]:
        if child.is_awaited or self.is_closed:
            return self.stop(child)
        child.phase = ActorPhase.HALTED
        child.has_caused_restart = True
        if self._plan.strategy is Strategy.ONE_FOR_ONE:
            _Recovery().include([child])
        else:
            rest = [each for each in self._children if each.position >= child.position]
            self._shared_recovery.include(rest)
        return [Instruction(Action.HALT, child), *self._continue_recovery(child)]

    def _continue_recovery(self, child: Child) -> list[Instruction]:
        """Returns the next step of the recovery that includes ``child``, unless a step is in progress."""
        recovery = child.recovery
        if recovery is None or self.is_closed:
            return []
        while recovery.to_shut_down:
            last = recovery.to_shut_down[-1]
            if last.has_instance:
                return self.stop(last) if last.restart is Restart.NEVER else self._shut_down(last)
            recovery.to_shut_down.pop()
        while recovery.to_start:
            first = recovery.to_start[0]
            if first.phase not in (ActorPhase.RUNNING, ActorPhase.REMOVED):
                return self._back_off(first) if first.phase is ActorPhase.DOWN else []
            recovery.to_start.popleft().recovery = None
        return []

    def _shut_down(self, child: Child) -> list[Instruction]:
        if child.phase is ActorPhase.SHUTTING_DOWN:
            return []
        child.phase = ActorPhase.SHUTTING_DOWN
        return [Instruction(Action.HALT, child), Instruction(Action.SHUT_DOWN, child)]

    def _back_off(self, child: Child) -> list[Instruction]:
        seconds = 0.0
        if child.has_caused_restart:
            plan, now = self._plan, self._now()
            recent = [at for at in child.restart_times if now - at < plan.period]
            if isinstance(child.failure, UnrecoverableError):
                return self._give_up(child)
            if len(recent) >= plan.max_restarts:
                last = ActorStoppedError(child.path) if child.failure is None else child.failure
                child.failure = RestartIntensityError(child.path, plan.max_restarts, plan.period, last)
                return self._give_up(child)
            child.has_caused_restart = False
            child.restart_times = [*recent, now]
            seconds = plan.backoff.delay(len(recent), self._rng)
        child.phase = ActorPhase.BACKING_OFF
        return [Instruction(Action.BACK_OFF, child, seconds)]

    def _give_up(self, child: Child) -> list[Instruction]:
        self.is_closed = self._escalates
        return [*self.stop(child), Instruction(Action.GIVE_UP, child)]

    def _remove(self, child: Child) -> list[Instruction]:
        child.phase = ActorPhase.REMOVED
        del self._children[child]
        return [Instruction(Action.REMOVE, child), *self._continue_recovery(child)]
