"""The interfaces through which the kubelet's components call the actor that runs the kubelet."""

from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from kube.api.types.core_v1 import Pod
from kube.base.concurrency.timers import Timer, TimerScheduler
from kube.base.logging import Logger
from kube.base.unpatched import asyncio

BackgroundRunner = Callable[[Coroutine[Any, Any, None], str], None]
"""Runs a coroutine in a named background task, and syncs the pod again when the task finishes."""


class Host(Protocol):
    @property
    def log(self) -> Logger: ...

    @property
    def is_stopping(self) -> bool:
        """Whether the kubelet is stopping and cannot start new tasks. Callbacks check this first."""

    def start(self, work: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        """Run a task that is cancelled when the kubelet stops. An exception in it fails the whole kubelet."""

    def call_later(self, seconds: float, call: Callable[[], object]) -> Timer:
        """Calls a function after ``seconds``, unless the kubelet has stopped by then."""

    @property
    def timers(self) -> TimerScheduler:
        """The process-wide timers."""


class PodWorkerHost(Host, Protocol):
    """The kubelet operations that pod workers can call."""

    async def refetch_node(self) -> None:
        """Fetches the Node again, because the cached version may be stale. Raises ApiError."""

    def pods(self) -> list[Pod]:
        """Returns the node's pods, each with its latest status."""

    def evict(self, pod: Pod, reason: str, message: str, disruption: str) -> None:
        """Evicts a pod. ``disruption`` is the message for its DisruptionTarget condition. Pass an empty
        string if the pod is evicted for exceeding its own limits.
        """

    def remove_worker(self, uid: str) -> None:
        """Removes the finished worker of the pod with this UID."""

    def request_sync(self, uid: str) -> None:
        """Schedules a sync of the pod with this UID."""
