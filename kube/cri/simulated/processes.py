"""Simulates container processes: their start, their exit and the resulting events.

A process that runs forever needs no task or timer. A timer is used only for a delayed start or a scheduled
exit.
"""

import asyncio
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.base.clock import Clock
from kube.cri.interface import ContainerEvent, ContainerState, EventListener, EventType
from kube.cri.simulated.annotation_values import FOREVER
from kube.cri.simulated.pod import After, SimulatedContainer

KILLED_EXIT_CODE: Final = 137
OOM_KILLED: Final = "OOMKilled"
"""The termination reason of a container that exceeded its memory limit."""


class SimulatedProcesses:
    """The simulated processes of one node."""

    def __init__(self, clock: Clock, after: After) -> None:
        self.listener: EventListener | None = None
        self._clock = clock
        self._after = after

    def start(self, container: SimulatedContainer, delay: float = 0.0) -> None:
        if not delay:
            self._begin(container)
        elif delay < FOREVER:
            container.timer = self._after(delay, lambda: self._begin_late(container))

    def began(self, container: SimulatedContainer) -> None:
        container.status = replace(
            container.status, state=ContainerState.RUNNING, started_at=self._clock.now()
        )
        container.pod.view = None

    def plan_end(self, container: SimulatedContainer) -> None:
        """Schedules the exit of a running container, unless it runs forever."""
        _cancel(container)
        behaviour, limit = container.behaviour, container.memory_limit
        run_time, code, reason = behaviour.run_time, behaviour.exit_code, ""
        if limit and (full := behaviour.memory_usage.first_above(limit)) < run_time:
            run_time, code, reason = full, KILLED_EXIT_CODE, OOM_KILLED
        if run_time < FOREVER:
            age = self._clock.now() - container.status.started_at
            container.timer = self._after(
                max(run_time - age, 0.0), lambda: self.ended(container, code, reason)
            )

    def end(self, container: SimulatedContainer, code: int = KILLED_EXIT_CODE, reason: str = "") -> None:
        """Marks a container as exited without emitting an event, since the caller already knows. Idempotent."""
        _cancel(container)
        status = container.status
        if status.state is ContainerState.EXITED:
            return
        container.status = replace(
            status,
            state=ContainerState.EXITED,
            finished_at=self._clock.now(),
            exit_code=code,
            reason=reason or ("Error" if code else "Completed"),
            message=container.behaviour.termination_message,
        )
        container.pod.view = None
        if container.program is not None:
            container.program.kill()
        for waiter in container.waiters or ():
            _resolve(waiter)

    def ended(self, container: SimulatedContainer, code: int, reason: str = "") -> None:
        """Marks a container as exited and emits the STOPPED event."""
        self.end(container, code, reason)
        self._notify(EventType.STOPPED, container)

    async def pause(self, container: SimulatedContainer, seconds: float) -> None:
        """Waits for ``seconds`` or until the container exits."""
        if container.status.state is ContainerState.EXITED:
            return
        waiter = asyncio.get_running_loop().create_future()
        if container.waiters is None:
            container.waiters = set()
        container.waiters.add(waiter)
        timer = self._after(seconds, partial(_resolve, waiter)) if seconds < FOREVER else None
        try:
            await waiter
        finally:
            container.waiters.discard(waiter)
            if timer is not None:
                timer.cancel()

    def _begin_late(self, container: SimulatedContainer) -> None:
        self._begin(container)
        self._notify(EventType.STARTED, container)

    def _begin(self, container: SimulatedContainer) -> None:
        container.timer = None
        self.began(container)
        if not container.behaviour.run_time:
            self.end(container, container.behaviour.exit_code)
        else:
            self.plan_end(container)

    def _notify(self, type_: EventType, container: SimulatedContainer) -> None:
        if self.listener is not None:
            event = ContainerEvent(type_, container.status.id, container.pod.sandbox.uid, self._clock.now())
            self.listener(event)


def _cancel(container: SimulatedContainer) -> None:
    if container.timer is not None:
        container.timer.cancel()
        container.timer = None


def _resolve(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)
