"""Runs each container's preStop hook once, however often the container is told to stop."""

from collections.abc import Callable, Coroutine
from typing import Any

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerStatus


class PreStopHooks:
    """A failed probe, a deletion, a shorter grace period and the cluster's stop may all wait for the same hook."""

    def __init__(self, clock: Clock) -> None:
        self.outlives_kubelet = False
        """Set by a caller that continues the stops after the kubelet, and then calls ``aclose``."""
        self._clock = clock
        self._tasks = TaskOwner("preStop hooks", on_error=lambda *_: None)  # `run_once` raises the error
        self._latest: dict[str, dict[str, tuple[str, asyncio.Task[float]]]] = {}
        """The container's ID and its hook, by pod UID and container name."""

    async def run_once(
        self,
        uid: str,
        container: ContainerStatus,
        hook: Callable[[], Coroutine[Any, Any, float]],
        grace: float,
    ) -> float:
        """Returns the seconds of ``grace`` that the hook has used. One that could not finish is run again."""
        hooks = self._latest.setdefault(uid, {})
        known, task = hooks.get(container.name, ("", None))
        if task is None or known != container.id or _has_failed(task):
            task = self._tasks.start(hook(), name=container.name)
            hooks[container.name] = container.id, task
            await wait_for_task(task)
            return grace if task.cancelled() else task.result()
        began = self._clock.monotonic()
        if not task.done():
            async with TaskOwner("grace period") as timers:
                expiry = timers.start(self._clock.sleep(grace), name=container.name)
                task.add_done_callback(lambda _: expiry.cancel())
                await wait_for_task(expiry)
        return self._clock.monotonic() - began

    def forget_pod(self, uid: str) -> None:
        for _, task in self._latest.pop(uid, {}).values():
            task.cancel()

    def on_kubelet_stop(self) -> None:
        if not self.outlives_kubelet:
            for task in self._tasks.running():
                task.cancel()

    async def aclose(self) -> None:
        await self._tasks.aclose()


def _has_failed(task: asyncio.Task[float]) -> bool:
    return task.done() and (task.cancelled() or task.exception() is not None)
