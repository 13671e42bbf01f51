"""What the parts of a kubelet need from the actor that runs them."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from kube.api.types.core_v1 import Pod
from kube.base.logging import Logger
from kube.base.timers import Timer, Timers

Background = Callable[[Coroutine[Any, Any, None], str], None]
"""Runs a coroutine as a named task of the pod's worker, and syncs the pod again when it is done."""


class Host(Protocol):
    @property
    def log(self) -> Logger: ...

    @property
    def stopping(self) -> bool:
        """Whether the kubelet stops and can start no more tasks. Callbacks check this first."""

    def start(self, work: Coroutine[Any, Any, None], name: str) -> "asyncio.Task[None]":
        """Run a task that is cancelled when the kubelet stops. An exception in it fails the whole kubelet."""

    def after(self, seconds: float, call: Callable[[], object]) -> Timer:
        """Call a function in so many seconds, unless the kubelet has stopped by then."""

    @property
    def timers(self) -> Timers:
        """The timers of the process."""


class WorkerHost(Host, Protocol):
    """The kubelet's functions for the workers of its pods."""

    async def read_node(self) -> None:
        """Read the Node again, because the known version may be old. Raises ApiError."""

    def pods(self) -> list[Pod]:
        """The pods of the node, each with its newest status."""

    def evict(self, pod: Pod, reason: str, message: str, disruption: str) -> None:
        """End a pod. ``disruption`` is the message of its condition DisruptionTarget, or "" if the pod has exceeded its
        own limits.
        """

    def gone(self, uid: str) -> None:
        """Forget the worker of this pod, which is finished."""

    def wake(self, uid: str) -> None:
        """Sync another pod soon."""
