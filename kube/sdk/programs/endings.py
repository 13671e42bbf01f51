"""Ends the tasks of a coroutine's container with it, as a container's processes would end.

Virtual time stops running a dead container's tasks. That is impossible on the host's loop, and would leave the
host's locks held. So the tasks are cancelled at every ``await`` until they have ended. Their ``finally`` blocks
release what they hold, but can't wait for anything, and ``host_clusters`` keeps them from the cluster and the volumes.
"""

import gc
import io
import os
import sys
from contextlib import suppress
from contextvars import Context
from typing import Any, Final

from kube.base.concurrency.tasks import TaskOwner, close_task
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.environment import CURRENT_POD, PodAccess
from kube.cri.programs.context import ContainerContext
from kube.sdk.programs.shared_objects import HostObjects, list_locals

_MAX_CANCELLATIONS: Final = 30
_SWEEPS: Final[dict[asyncio.AbstractEventLoop, _Sweep]] = {}
"""Finding a container's tasks means looking at all tasks, so the containers that end together share one search."""


def end_tasks(pod: PodAccess, context: ContainerContext, main: asyncio.Task[Any]) -> None:
    """Call it when the container has exited or is killed."""
    loop = main.get_loop()
    if loop not in _SWEEPS:
        _SWEEPS[loop] = _Sweep(loop)
    sweep = _SWEEPS[loop]
    sweep.containers[id(pod)] = pod, context, main
    context.cleanups.append(sweep.wait)


class _Sweep:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.containers: dict[int, tuple[PodAccess, ContainerContext, asyncio.Task[Any]]] = {}
        self._loop = loop
        self._done = asyncio.Event()
        self._cancelled: set[asyncio.Task[Any]] = set()
        loop.call_soon(self._start, context=Context())

    async def wait(self) -> None:
        await self._done.wait()

    def _start(self) -> None:
        del _SWEEPS[self._loop]
        self._cancel(self._find_tasks(), _MAX_CANCELLATIONS)

    def _find_tasks(self) -> list[asyncio.Task[Any]]:
        found: dict[int, list[asyncio.Task[Any]]] = {}
        for task in asyncio.all_tasks(self._loop) - self._cancelled:
            if (key := id(task.get_context().get(CURRENT_POD))) in self.containers:
                found.setdefault(key, []).append(task)
        own = []
        for key, tasks in found.items():
            pod, context, main = self.containers[key]
            of_host = HostObjects(context.function)
            for task in tasks:
                if task is not main and _has_owner(task):
                    continue
                if task is not main and of_host.owns_task(task):
                    task.get_context().run(CURRENT_POD.set, None)
                else:
                    _detach_open_files(task, pod, of_host)
                    task.add_done_callback(_ignore_outcome)
                    own.append(task)
        self._cancelled.update(own)
        return own

    def _cancel(self, tasks: list[asyncio.Task[Any]], attempts: int) -> None:
        running = [task for task in tasks if not task.done()]
        if tasks and not running:
            running = self._find_tasks()  # a finally block may have started another task
        for task in running:
            if attempts:
                task.cancel()
            else:
                close_task(task)
        if running and attempts:
            self._loop.call_soon(self._cancel, running, attempts - 1)
        else:
            self._done.set()


def _ignore_outcome(task: asyncio.Task[Any]) -> None:
    """Asyncio would log the errors with which a dead container's writes are refused."""
    if not task.cancelled():
        task.exception()


def _has_owner(task: asyncio.Task[Any]) -> bool:
    """The cluster starts tasks on a pod's behalf, such as those of a Service's listener, and ends them itself."""
    return any(isinstance(getattr(each, "__self__", None), TaskOwner) for each in gc.get_referents(task))


def _detach_open_files(task: asyncio.Task[Any], pod: PodAccess, of_host: HostObjects) -> None:
    """A file that is open already raises no audit event. Its buffer is lost, and a transaction is rolled back."""
    sqlite = sys.modules.get("sqlite3")
    for each in list_locals(task):
        if isinstance(each, io.IOBase) and not of_host.has(each):
            _detach_file(each, pod)
        elif sqlite is not None and isinstance(each, sqlite.Connection) and not of_host.has(each):
            with suppress(sqlite.Error):
                if pod.is_in_volume(each.execute("PRAGMA database_list").fetchone()[2]):
                    each.rollback()
                    each.execute("PRAGMA query_only = ON")


def _detach_file(file: Any, pod: PodAccess) -> None:
    with suppress(OSError, ValueError, AttributeError):
        if file.writable() and pod.is_in_volume(file.name):
            with open(os.devnull, "r+b") as nowhere:  # noqa: PTH123  # not a path on Windows
                os.dup2(nowhere.fileno(), file.fileno(), inheritable=False)
