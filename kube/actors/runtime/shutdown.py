"""Runs the steps of an instance's shutdown to their end, whatever happens to those who wait for it."""

from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextvars import Context as Variables
from typing import Any

from kube.base.unpatched import asyncio

Wait = Callable[[], Awaitable[object]]
"""A step of a shutdown that takes time. It can be repeated if it is cancelled."""


class Shutdown:
    """Begins in the next loop iteration, or when `begin` is called. Only waits need a task.

    ``on_done`` is called once, with the error if the steps could not be completed.
    """

    def __init__(
        self,
        steps: Iterator[Wait],
        variables: Variables,
        start_task: Callable[[Coroutine[Any, Any, None], str], asyncio.Task[None]],
        on_done: Callable[[BaseException | None], None],
    ) -> None:
        self._steps = steps
        self._variables = variables
        self._start_task = start_task
        self._on_done = on_done
        self._wait: Wait | None = None
        self._has_begun = False
        self._was_interrupted = False
        asyncio.get_running_loop().call_soon(self.begin, context=variables.copy())

    def begin(self) -> None:
        if not self._has_begun:
            self._has_begun = True
            self._variables.run(self._advance)
            self._start_waiting()

    def _advance(self) -> None:
        self._wait = None
        try:
            self._wait = next(self._steps, None)
        except Exception as error:  # noqa: BLE001  # the actor must end nevertheless
            self._on_done(error)
            return
        if self._wait is None:
            self._on_done(None)

    def _start_waiting(self) -> None:
        if self._wait is not None:
            task = self._variables.run(self._start_task, self._run_waits(), "stop")
            task.add_done_callback(self._on_task_done)

    async def _run_waits(self) -> None:
        while self._wait is not None:
            await self._wait()
            self._advance()

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        """A program may cancel all tasks of its loop. If it does so twice, the loop is probably closing."""
        if self._wait is None:
            return
        if self._was_interrupted:
            self._on_done(asyncio.CancelledError() if task.cancelled() else task.exception())
        else:
            self._was_interrupted = True
            self._start_waiting()
