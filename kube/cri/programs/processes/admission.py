"""Lets a container's process start only if the host keeps its reserve of file descriptors."""

from collections.abc import Callable
from typing import Final

from kube.base.process.descriptors import count_free_descriptors
from kube.base.unpatched import asyncio

_PER_START: Final = 12
"""A start briefly needs both ends of its pipes, and may open listeners for Services."""
_PER_JOB: Final = 4
"""What stays free for the connections of each process that runs to completion. Otherwise, a burst of Jobs would
take all descriptors, and then fail to reach the API or a Service.
"""
_PER_LASTING_JOB: Final = 2
_STALL_SECONDS: Final = 2.0
"""If no process exits for so long, the running ones may be waiting for the others, and get a smaller share."""


class ProcessAdmission:
    """Pods are identified by their UID. Each starts one container at a time."""

    def __init__(self) -> None:
        self._starting: set[str] = set()
        self._jobs: set[object] = set()
        self._waiting: dict[str, Callable[[], None]] = {}
        self._per_job = _PER_JOB
        self._stall_timer: asyncio.TimerHandle | None = None

    def admit(self, pod_uid: str, retry: Callable[[], None]) -> bool:
        """After True, call ``finish_start``. After False, ``retry`` is called when there may be room."""
        if count_free_descriptors() < _PER_START * (len(self._starting) + 1) + self._per_job * len(
            self._jobs
        ):
            self._waiting[pod_uid] = retry
            if self._stall_timer is None and self._jobs:
                self._stall_timer = asyncio.get_running_loop().call_later(_STALL_SECONDS, self._on_stall)
            return False
        self._waiting.pop(pod_uid, None)
        self._starting.add(pod_uid)
        return True

    def finish_start(self, pod_uid: str) -> None:
        if pod_uid in self._starting:
            self._starting.remove(pod_uid)
            self._wake_next()

    def add_job(self, process: object) -> None:
        self._jobs.add(process)

    def on_exit(self, process: object) -> None:
        self._jobs.discard(process)
        self._per_job = _PER_JOB
        if self._stall_timer is not None:
            self._stall_timer.cancel()
            self._stall_timer = None
        self._wake_next()

    def _on_stall(self) -> None:
        self._per_job = _PER_LASTING_JOB
        self._wake_next()

    def forget_pod(self, pod_uid: str) -> None:
        self._waiting.pop(pod_uid, None)

    def _wake_next(self) -> None:
        if self._waiting:
            self._waiting.pop(next(iter(self._waiting)))()
