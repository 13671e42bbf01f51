"""Lets the command of an exec run on after its client has left, as container runtimes do."""

from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final

from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Terminal

_DISCARD_SECONDS: Final = 0.02
"""The pause after each discarded chunk, so that a command with endless output can't occupy the event loop."""


class DetachedExecs:
    def __init__(self) -> None:
        self._tasks = TaskOwner("execs", on_error=lambda *_: None)  # only the client needs the error

    async def run(self, command: Callable[[Terminal], Coroutine[Any, Any, int]], terminal: Terminal) -> int:
        """A cancellation ends only the wait. The command still gets the input that has arrived."""
        if self._tasks.closed:
            raise RuntimeServiceError("the node has stopped")
        client = _DetachableTerminal(terminal)
        task = self._tasks.start(command(client), name="exec")
        try:
            await wait_for_task(task)
        finally:
            client.is_attached = False
        if task.cancelled():
            raise RuntimeServiceError("the node has stopped")
        return task.result()

    async def aclose(self) -> None:
        await self._tasks.aclose()


class _DetachableTerminal:
    def __init__(self, terminal: Terminal) -> None:
        self.is_attached = True
        self.is_tty = terminal.is_tty
        self.has_stdin = terminal.has_stdin
        self._terminal = terminal

    async def read(self) -> bytes:
        return await self._terminal.read()

    async def write(self, data: bytes, *, error: bool = False) -> None:
        if self.is_attached:
            with suppress(ConnectionError):
                return await self._terminal.write(data, error=error)
        return await asyncio.sleep(_DISCARD_SECONDS)

    async def wait_for_resize(self) -> tuple[int, int] | None:
        return await self._terminal.wait_for_resize()
