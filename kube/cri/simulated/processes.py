"""Simulates container processes: their start, their exit and the resulting events.

A process that runs forever needs no task or timer. A timer is used only for a delayed start or a scheduled
exit.
"""

from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.process.exit_codes import KILLED_EXIT_CODE
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerEvent, ContainerEventType, ContainerState, EventListener
from kube.cri.simulated.annotation_values import FOREVER
from kube.cri.simulated.pod import After, SimulatedContainer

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
            self._start_container_now(container)
        elif delay < FOREVER:
            container.timer = self._after(delay, lambda: self._start_container_and_notify(container))

    def mark_running(self, container: SimulatedContainer) -> None:
        container.status = replace(
            container.status, state=ContainerState.RUNNING, started_at=self._clock.now()
        )
        container.pod.view = None

    def schedule_exit(self, container: SimulatedContainer) -> None:
        """Schedules the exit of a running container, unless it runs forever."""
        _cancel_timer(container)
        behaviour, limit = container.behaviour, container.memory_limit
        run_time, code, reason = behaviour.run_time, behaviour.exit_code, ""
        if limit and (full := behaviour.memory_usage.first_time_above(limit)) < run_time:
            run_time, code, reason = full, KILLED_EXIT_CODE, OOM_KILLED
        if run_time < FOREVER:
            age = self._clock.now() - container.status.started_at
            due = container.status.started_at + run_time
            container.timer = self._after(
                max(run_time - age, 0.0), lambda: self.exit_and_notify(container, code, reason, due)
            )

    def mark_exited(
        self, container: SimulatedContainer, code: int = KILLED_EXIT_CODE, reason: str = "", due: float = 0.0
    ) -> None:
        """Marks a container as exited without emitting an event. Use this when the kubelet requested the
        exit. Idempotent.

        ``due`` is the time of a scheduled exit. A timer can fire before that by the wall clock, especially on
        uvloop, and the log would then lack its last lines.
        """
        _cancel_timer(container)
        status = container.status
        if status.state is ContainerState.EXITED:
            return
        container.status = replace(
            status,
            state=ContainerState.EXITED,
            finished_at=max(self._clock.now(), due),
            exit_code=code,
            reason=reason or ("Error" if code else "Completed"),
            message=container.behaviour.termination_message,
        )
        container.pod.view = None
        if container.program is not None:
            container.program.kill()
        for waiter in container.waiters or ():
            _wake_waiter(waiter)

    def exit_and_notify(
        self, container: SimulatedContainer, code: int, reason: str = "", due: float = 0.0
    ) -> None:
        """Marks a container as exited and emits the STOPPED event."""
        self.mark_exited(container, code, reason, due)
        self._emit_event(ContainerEventType.STOPPED, container)

    async def sleep_until_exit(self, container: SimulatedContainer, seconds: float) -> None:
        """Waits for ``seconds`` or until the container exits."""
        if container.status.state is ContainerState.EXITED:
            return
        waiter = asyncio.get_running_loop().create_future()
        if container.waiters is None:
            container.waiters = set()
        container.waiters.add(waiter)
        timer = self._after(seconds, partial(_wake_waiter, waiter)) if seconds < FOREVER else None
        try:
            await waiter
        finally:
            container.waiters.discard(waiter)
            if timer is not None:
                timer.cancel()

    def _start_container_and_notify(self, container: SimulatedContainer) -> None:
        self._start_container_now(container)
        self._emit_event(ContainerEventType.STARTED, container)

    def _start_container_now(self, container: SimulatedContainer) -> None:
        container.timer = None
        self.mark_running(container)
        if not container.behaviour.run_time:
            self.mark_exited(container, container.behaviour.exit_code)
        else:
            self.schedule_exit(container)

    def _emit_event(self, type_: ContainerEventType, container: SimulatedContainer) -> None:
        if self.listener is not None:
            event = ContainerEvent(type_, container.status.id, container.pod.sandbox.uid, self._clock.now())
            self.listener(event)


def _cancel_timer(container: SimulatedContainer) -> None:
    if container.timer is not None:
        container.timer.cancel()
        container.timer = None


def _wake_waiter(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)
