"""The policy by which a cluster finishes work before it accepts more: a backlog throttles what causes it.

Each actor system has its own throttles, so a cluster is not held back by another one, or by a user's controller.
"""

import math
from collections.abc import Awaitable, Hashable, Iterable
from contextvars import ContextVar
from typing import Final, Literal, cast
from weakref import WeakValueDictionary

from kube.base.concurrency.checkpoints import (
    DEFAULT_COST_MICROSECONDS,
    QUEUE,
    CheckpointScheduler,
    Queue,
    Throttle,
    WriteCounter,
    get_checkpoint_scheduler,
)

Stage = Literal["apiServer", "store", "watches", "scheduler", "controllers", "kubelets", "events"]
"""The part of a cluster in which a backlog is."""

POD_CREATIONS: Final = "controllers' pod creations"
POD_SYNCS: Final = "kubelets' pod syncs"
"""The two kinds of internal work that have a throttle. All other throttles are named after a resource."""
_WORKLOADS: Final = frozenset(
    {"cronjobs", "daemonsets", "deployments", "jobs", "replicasets", "replicationcontrollers", "statefulsets"}
)
"""The resources that share the throttle of pods, because their writes create pods."""
_HEARTBEAT_RESOURCES: Final = frozenset({("leases", ""), ("nodes", "status")})
_REQUEST_COST_MICROSECONDS: Final = 125
_POD_SYNC_COST_MICROSECONDS: Final = 250
MAX_PENDING_WRITES: Final = 256
MAX_PENDING_BYTES: Final = 8 << 20
"""A resource is throttled while its writes that wait for the store exceed either limit."""
MAX_PENDING_COSTLY_WRITES: Final = 32
"""The limit for objects that a controller handles a few at a time. Its backlog shows only after they are stored."""


class Backpressure:
    """The throttles of one cluster."""

    def __init__(self, clock: object = None) -> None:
        self.clock = clock
        """Identifies the cluster, because its components and the operators of its in-process clients share it."""
        self.writes = WriteCounter()
        self.throttled_writes: dict[Stage, tuple[int, str]] = {}
        """How many of the clients' writes each stage's backlogs have delayed, and the resource of the last one."""
        self._throttles: WeakValueDictionary[str, Throttle] = WeakValueDictionary()
        """The references are weak, because a request can name any resource."""
        self._last_used: Throttle | None = None
        """Without this reference, each write of an unthrottled resource would create a throttle."""
        self._scheduler: CheckpointScheduler | None = None
        """Likewise, each request on a quiet loop would create a scheduler."""
        self._pod_creations = _WaitingWork(self, POD_CREATIONS, "controllers", ("pods",), "controllers")
        self._pod_syncs = _WaitingWork(self, POD_SYNCS, "pods", ("pods", POD_CREATIONS), "kubelets")

    def get_throttle(self, name: str) -> Throttle:
        name = "pods" if name in _WORKLOADS else name
        return self._throttles.get(name) or self._throttles.setdefault(name, Throttle(self.writes))

    async def admit_request(
        self, client: Hashable, resource: str, subresource: str, *, is_write: bool, max_wait: float = math.inf
    ) -> bool:
        """Waits until a request from outside the cluster may begin. Returns False if ``max_wait`` seconds pass first.

        Waiting requests are admitted round-robin by client and resource, so a flood delays mostly itself.
        """
        queue: Queue = "requests"
        throttle = None
        if (resource, subresource) in _HEARTBEAT_RESOURCES:
            queue = "heartbeats"
        elif is_write:
            queue = "writes"
            throttle = self._last_used = self.get_throttle(resource)
        scheduler = self._scheduler = get_checkpoint_scheduler()
        if scheduler.may_continue_without_yielding(_REQUEST_COST_MICROSECONDS, queue, throttle):
            return True
        flow = client, resource, subresource
        is_admitted = await scheduler.wait_for_time_slice(
            _REQUEST_COST_MICROSECONDS, queue, throttle, flow, max_wait
        )
        if throttle is not None and throttle.backlogs:
            self._count_throttled_write(throttle, resource)
        return is_admitted

    def _count_throttled_write(self, throttle: Throttle, resource: str) -> None:
        for stage in sorted({backlog.stage for backlog in cast("Iterable[Backlog]", throttle.backlogs)}):
            count, _ = self.throttled_writes.get(stage, (0, ""))
            self.throttled_writes[stage] = count + 1, resource

    def admit_pod_creation(self, owner: Hashable) -> Awaitable[None]:
        """Waits until a controller may create a pod. Owners are served round-robin.

        One write can ask for thousands of pods, so throttling clients alone would not bound the pods that wait to start.
        """
        return self._pod_creations.admit(DEFAULT_COST_MICROSECONDS, owner)

    def admit_pod_sync(self, group: Hashable) -> Awaitable[None]:
        """Waits until a kubelet may sync a pod. Groups of pods are served round-robin."""
        QUEUE.set("pods")
        return self._pod_syncs.admit(_POD_SYNC_COST_MICROSECONDS, group)


class Backlog:
    """A component's waiting work. ``causes`` names the throttles that apply while it is too much."""

    __slots__ = ("_backpressure", "_throttles", "causes", "stage")

    def __init__(
        self,
        causes: Iterable[str] = (),
        backpressure: Backpressure | None = None,
        *,
        stage: Stage = "apiServer",
    ) -> None:
        self.causes = set(causes)
        self.stage = stage
        self._backpressure = backpressure
        self._throttles: dict[str, Throttle] = {}

    def report(self, is_backlogged: bool) -> None:
        """Call this whenever the work makes progress. Without progress, the backlog soon counts as stuck."""
        if is_backlogged:
            for name in self.causes - self._throttles.keys():
                self._throttles[name] = (self._backpressure or get_backpressure()).get_throttle(name)
            for throttle in self._throttles.values():
                throttle.backlogs[self] = throttle.pauses
        else:
            while self._throttles:
                self._throttles.popitem()[1].backlogs.pop(self, None)


class PendingWrites:
    """The writes of one resource that wait for the store."""

    def __init__(self, resource: str) -> None:
        self._backlog = Backlog(
            (resource, POD_CREATIONS) if resource == "pods" else (resource,), stage="store"
        )
        is_costly = resource in _WORKLOADS or resource == "customresourcedefinitions"
        self._max_count = MAX_PENDING_COSTLY_WRITES if is_costly else MAX_PENDING_WRITES
        self._count = 0
        self._bytes = 0
        self._is_backlogged = False

    async def track[T](self, write: Awaitable[T], size: int) -> T:
        backpressure = BACKPRESSURE.get()
        if backpressure is None:
            return await write
        backpressure.writes.started += 1
        self._count += 1
        self._bytes += size
        if self._count > self._max_count or self._bytes > MAX_PENDING_BYTES:
            self._report()
        try:
            return await write
        finally:
            backpressure.writes.finished += 1
            self._count -= 1
            self._bytes -= size
            if self._is_backlogged:
                self._report()

    def _report(self) -> None:
        self._is_backlogged = self._count > self._max_count or self._bytes > MAX_PENDING_BYTES
        self._backlog.report(self._is_backlogged)


class _WaitingWork:
    """Throttled work whose waiting tasks are a backlog themselves."""

    def __init__(
        self, backpressure: Backpressure, name: str, queue: Queue, causes: Iterable[str], stage: Stage
    ) -> None:
        self._throttle = backpressure.get_throttle(name)
        self._queue = queue
        self._backlog = Backlog(causes, backpressure, stage=stage)
        self._waiting = 0

    async def admit(self, cost: int, client: Hashable) -> None:
        scheduler = get_checkpoint_scheduler()
        if scheduler.may_continue_without_yielding(cost, self._queue, self._throttle):
            return
        self._waiting += 1
        self._backlog.report(True)
        try:
            await scheduler.wait_for_time_slice(cost, self._queue, self._throttle, client)
        finally:
            self._waiting -= 1
            self._backlog.report(self._waiting > 0)


BACKPRESSURE: Final[ContextVar[Backpressure | None]] = ContextVar("kube_backpressure", default=None)
"""The throttles of the cluster for which the current task works. Actors and embedded clients set it."""


def get_backpressure() -> Backpressure:
    """Outside of a cluster, this returns throttles that affect nothing else."""
    return BACKPRESSURE.get() or Backpressure()
