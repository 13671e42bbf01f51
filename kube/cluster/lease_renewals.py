"""Skips the Lease renewals of healthy simulated nodes on virtual time and during ``Cluster.advance``.

A node pauses its heartbeats until its next status report. Anything that could observe a renewal or make one
fail ends the pauses first. The last skipped renewal is then stored with its own time, and the heartbeats
continue on their original schedule. The node lifecycle controller asks for the times of skipped renewals, so
it notices a failure at the same moment as it would otherwise.

Readers are requests for Leases, the host's handle of the store, snapshots and health checks. A renewal could fail
after a new fault rule or admission policy, a step of the clock, or an outage of the store or the API server.
"""

import math
from bisect import bisect_right
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from contextvars import Context
from typing import Final

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.coordination_v1 import Lease
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import CONTROLLER_MANAGER, NODE_PREFIX
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.loopback import LoopbackBackend
from kube.apiserver.storage.errors import StorageError
from kube.apiserver.storage.interface import ResourceEmptinessTracker
from kube.base.clock import LoopClock, StallTolerantClock, get_past_time
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.client.interface import ApiRequest
from kube.client.skipped_renewals import RenewalPause
from kube.kubelet.config import COMPONENT as KUBELET
from kube.kubelet.node.status import LEASE_NAMESPACE
from kube.store.errors import StoreError
from kube.store.front import MemberWithStorage, StoreFrontend
from kube.store.kv import prefix_end

OBSERVED_SECONDS: Final = 60.0
"""No renewal is skipped for this long after a read, so that a watch that follows a list misses none."""
_LEASES: Final = ("coordination.k8s.io", "v1", "leases")
_FIRST_KEY: Final = f"/registry/leases/{LEASE_NAMESPACE}/".encode()
_END_KEY: Final = prefix_end(_FIRST_KEY)


class LeaseRenewalSkipper:
    """Implements ``SkippedRenewals`` and the store's ``DeferredWrites``. It skips nothing until ``start``."""

    def __init__(self, clock: StallTolerantClock, loopback: LoopbackBackend) -> None:
        self._clock = clock
        self._loopback = loopback
        self._pauses: dict[str, RenewalPause] = {}
        self._unwritten: list[tuple[RenewalPause, float]] = []
        """The pauses that have ended, each with the wall time of its last skipped renewal."""
        self._written: dict[str, tuple[str | None, float]] = {}
        """The ``renewTime`` and the monotonic time of each node's last renewal that was written late."""
        self._tasks = TaskOwner("skipped renewals")
        self._writer: asyncio.Task[None] | None = None
        self._backend: VerbDispatcher | None = None
        """The API server during which the current pauses began."""
        self._admission: Sequence[ResourceEmptinessTracker] = ()
        self._replicas: Iterable[MemberWithStorage] = ()
        self._advances = 0
        self._observed_until = math.inf
        self._may_be_watched = False
        # A LoopClock also works on an ordinary event loop, where it shows real time.
        self._is_virtual = isinstance(clock.clock, LoopClock) and hasattr(
            asyncio.get_running_loop(), "max_turns"
        )

    def start(self, store: StoreFrontend) -> None:
        self._replicas = store.all_replicas()
        self._observed_until = -math.inf
        if isinstance(self._clock.clock, LoopClock):
            self._clock.clock.before_step.append(self.end_pauses)

    async def aclose(self) -> None:
        self._observed_until = math.inf
        self._pauses.clear()
        if isinstance(self._clock.clock, LoopClock):
            self._clock.clock.before_step.remove(self.end_pauses)
        await self._tasks.aclose()

    # Pauses

    def may_skip(self) -> bool:
        if not (self._is_virtual or self._advances) or self._clock.monotonic() < self._observed_until:
            return False
        if (instance := self._loopback.instance) is None:
            return False
        if instance.backend is not self._backend:
            self._follow_api_server(instance.backend)
        if self._may_be_watched and self._is_watched():
            self._observed_until = self._clock.monotonic() + OBSERVED_SECONDS
            return False
        self._may_be_watched = False
        return (
            self._loopback.interceptor.faults is None
            and all(each.is_empty for each in self._admission)
            and all(each.member is not None and not each.member.machine.alarms for each in self._replicas)
        )

    def begin_pause(self, pause: RenewalPause) -> None:
        self._pauses[pause.lease.metadata.name] = pause

    def end_pause(self, node: str) -> bool:
        pause = self._pauses.pop(node, None)
        if pause is None:
            return False
        now = self._clock.monotonic()
        skipped = bisect_right(pause.times, now)
        if skipped < len(pause.times):
            pause.resume_at(pause.times[skipped])
        if not skipped:
            return False
        moment = pause.times[skipped - 1]
        wall_time = get_past_time(self._clock.clock, now - moment)
        self._written[node] = pause.renew(pause.lease, wall_time).spec.renew_time, moment
        self._unwritten.append((pause, wall_time))
        if self._writer is None:
            # The caller may be a container on virtual time, whose tasks stand still once it is killed.
            self._writer = Context().run(self._tasks.start, self._write_renewals(), name="write")
        return True

    def end_pauses(self) -> None:
        for node in tuple(self._pauses):
            self.end_pause(node)

    async def wait_for_writes(self) -> None:
        if self._writer is not None:
            await wait_for_task(self._writer)

    async def _write_renewals(self) -> None:
        try:
            while self._unwritten:
                (first, *others), self._unwritten = self._unwritten, []
                if others:
                    await asyncio.gather(*(self._write_renewal(*each) for each in (first, *others)))
                else:
                    await self._write_renewal(*first)
        finally:
            self._writer = None

    async def _write_renewal(self, pause: RenewalPause, wall_time: float) -> None:
        assert self._backend is not None
        renewed = pause.renew(pause.lease, wall_time)
        # The node's next heartbeat meets the same error, and reports it.
        with suppress(ApiError, StorageError, StoreError):
            pause.lease = await self._backend.store_past_update(
                _LEASES, pause.lease, renewed, KUBELET, wall_time
            )

    # What the node lifecycle controller asks

    def get_last_skipped_time(self, node: str) -> float:
        if (pause := self._pauses.get(node)) is not None and (
            skipped := bisect_right(pause.times, self._clock.monotonic())
        ):
            return pause.times[skipped - 1]
        return self._written.get(node, (None, -math.inf))[1]

    def is_written_late(self, lease: Lease) -> bool:
        written = self._written.get(lease.metadata.name)
        return written is not None and written[0] == lease.spec.renew_time

    def forget_node(self, node: str) -> None:
        self._written.pop(node, None)

    # Observers

    async def catch_up(self) -> None:
        self._observed_until = max(self._observed_until, self._clock.monotonic() + OBSERVED_SECONDS)
        self.end_pauses()
        await self.wait_for_writes()

    @asynccontextmanager
    async def skip_during_advance(self) -> AsyncIterator[None]:
        self._advances += 1
        try:
            yield
        finally:
            self._advances -= 1
            if not self._is_virtual:
                self.end_pauses()
        await self.wait_for_writes()

    async def before_access(self, key: bytes, range_end: bytes, *, is_watch: bool = False) -> None:
        end = range_end or key + b"\0"
        if key >= _END_KEY or (end != b"\0" and end <= _FIRST_KEY):
            return
        if is_watch:
            self._observed_until = math.inf
        if range_end or is_watch:
            await self.catch_up()
        else:
            self.end_pause(key.removeprefix(_FIRST_KEY).decode(errors="replace"))
            await self.wait_for_writes()

    def _follow_api_server(self, backend: VerbDispatcher) -> None:
        self._backend = backend
        self._admission = backend.admission.list_configuration_trackers(_LEASES[0], _LEASES[2])
        for each in self._admission:
            each.readers.append(self.end_pauses)

    async def before_request(self, request: ApiRequest, user: UserInfo, *, is_in_process: bool) -> None:
        if request.namespace not in ("", LEASE_NAMESPACE):
            return
        name = request.name or getattr(getattr(request.body, "metadata", None), "name", "")
        if is_in_process and user.username == f"{NODE_PREFIX}{name}":
            self.end_pause(name)
            await self.wait_for_writes()
        elif not (is_in_process and user.username == CONTROLLER_MANAGER and request.verb == "watch"):
            self._may_be_watched |= request.verb == "watch"
            await self.catch_up()

    def _is_watched(self) -> bool:
        """The controller manager's watch does not count: only the node lifecycle controller reads renewals."""
        assert self._backend is not None
        return any(
            watch.resource.plural == _LEASES[2]
            and watch.namespace in ("", LEASE_NAMESPACE)
            and (watch.user.username != CONTROLLER_MANAGER or bool(watch.addresses))
            for watch in self._backend.open_watches.values()
        )
