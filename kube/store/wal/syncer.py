"""Runs blocking disk I/O, either in a thread or in simulated time."""

import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Protocol

from kube.base.concurrency.offload import wait_for_thread
from kube.base.unpatched import asyncio


class Syncer(Protocol):
    """Runs blocking functions one at a time, in submission order."""

    async def run[T](self, work: Callable[[], T]) -> T:
        """Runs ``work`` and returns its result or raises its exception.

        Work that has started always runs to completion, even if the caller is cancelled.
        """
        ...


class InlineIoExecutor:
    """Runs work directly on the event loop's thread. It is meant for tests and for startup, before any
    requests are served.
    """

    async def run[T](self, work: Callable[[], T]) -> T:
        return work()


class _BlockingIoJob:
    """A unit of work for the syncer thread. ``finish`` runs on the caller's event loop and resolves ``waiter``."""

    def __init__(self, loop: asyncio.AbstractEventLoop, work: Callable[[], Any]) -> None:
        self.loop = loop
        self.work = work
        self.waiter: asyncio.Future[Any] = loop.create_future()
        self._result: Any = None
        self._error: BaseException | None = None

    def run(self) -> None:
        try:
            self._result = self.work()
        except BaseException as error:  # noqa: BLE001  # re-raised in the caller
            self._error = error

    def finish(self) -> None:
        error, self._error = self._error, None
        if self.waiter.done():
            return  # the caller was cancelled
        if error is None:
            self.waiter.set_result(self._result)
        else:
            self.waiter.set_exception(error)


class ThreadedIoExecutor:
    """Runs work on a dedicated thread, which lives from the first call until ``close``. The standard
    library's thread pool would cost three times as much per call.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._queue: SimpleQueue[_BlockingIoJob | None] = SimpleQueue()
        self._thread: threading.Thread | None = None

    async def run[T](self, work: Callable[[], T]) -> T:
        if self._thread is None:
            self._thread = threading.Thread(
                target=_run_worker, args=(self._queue,), name=self._name, daemon=True
            )
            self._thread.start()
        job = _BlockingIoJob(asyncio.get_running_loop(), work)
        self._queue.put(job)
        result: T = await wait_for_thread(job.waiter)
        return result

    def close(self) -> None:
        """Finishes the queued work and stops the thread."""
        if self._thread is not None:
            self._queue.put(None)
            self._thread.join()
            self._thread = None


def _run_worker(queue: SimpleQueue[_BlockingIoJob | None]) -> None:
    while (job := queue.get()) is not None:
        job.run()
        with suppress(RuntimeError):  # the loop is closed, so no caller is waiting
            job.loop.call_soon_threadsafe(job.finish)
        del job
