"""Runs the changes to a cluster's nodes and components, so that a caller's timeout leaves none half done."""

from collections.abc import Callable, Coroutine
from contextvars import copy_context
from typing import Any, Final

from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.environment import CURRENT_POD

_MAX_WAIT_SECONDS: Final = 60.0
"""An earlier change may never end, for example if a policy rejects its Node."""


class ClusterChanges:
    def __init__(self, require_own_loop: Callable[[], None]) -> None:
        self._require_own_loop = require_own_loop
        self._tasks = TaskOwner("changes", on_error=lambda *_: None)
        self._running: dict[asyncio.Task[None], str] = {}
        self._abandoned: dict[asyncio.Task[None], str] = {}
        """The subjects of the running changes whose callers were cancelled."""

    async def run(
        self,
        subject: str,
        change: Callable[[], Coroutine[Any, Any, None]],
        on_start: Callable[[str], None] | None = None,
    ) -> None:
        """Waits for abandoned changes of the same subject first. Raises RuntimeError if the cluster stops.

        ``on_start`` gets the subject one loop iteration before ``change`` runs.
        """
        self._require_own_loop()
        if subject in self._running.values():
            await asyncio.sleep(0)  # a caller that was just cancelled abandons its change when it next runs
        for earlier in [task for task, other in self._abandoned.items() if other == subject]:
            await wait_for_task(earlier, _MAX_WAIT_SECONDS)
        if self._tasks.closed:
            raise RuntimeError("the cluster is not running")
        context = copy_context()
        context.run(CURRENT_PROCESS.set, None)  # on virtual time, a pod may kill its own node
        context.run(CURRENT_POD.set, None)
        task = context.run(self._tasks.start, change(), name=subject)
        self._running[task] = subject
        task.add_done_callback(self._running.pop)
        if on_start is not None:
            on_start(subject)
        try:
            await wait_for_task(task)
        except asyncio.CancelledError:
            self._abandoned[task] = subject
            task.add_done_callback(self._report_outcome)
            raise
        if task.cancelled():
            raise RuntimeError(f"the cluster was stopped during a change of {subject}")
        task.result()

    async def aclose(self) -> None:
        await self._tasks.aclose()

    def _report_outcome(self, task: asyncio.Task[None]) -> None:
        subject = self._abandoned.pop(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            get_logger(USER).warning(
                f"a change of {subject} failed after its caller was cancelled", error=str(error)
            )
