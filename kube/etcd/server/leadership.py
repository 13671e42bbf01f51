"""Checks regularly whether there is a leader, for calls that need one and for the health service."""

from typing import Final

from google.protobuf.message import Message

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.etcd.protobuf import messages
from kube.etcd.server.calls import GrpcMethod, GrpcRequestHeaders, RpcAdmissionHook, StreamingCall
from kube.store.errors import LearnerError, NoLeaderError, StoreError
from kube.store.kv import StoreStatus
from kube.store.local import LocalStore

LEADER_CHECK_INTERVAL: Final = 0.5
"""Seconds between checks of whether the store has a leader."""
MAX_CHECKS_WITHOUT_LEADER: Final = 3
"""The number of consecutive checks without a leader after which streams that require a leader are cancelled
(etcd's maxNoLeaderCnt).
"""

_REQUIRE_LEADER: Final = "hasleader"


class LeadershipMonitor(RpcAdmissionHook):
    """Rejects calls that this member can't serve now.

    While there is no leader, calls with etcd's ``hasleader: true`` metadata are rejected, and running streams
    with that metadata are cancelled. A learner serves only its status, snapshots and serializable ranges.
    """

    def __init__(self, store: LocalStore, clock: Clock) -> None:
        self._store = store
        self._clock = clock
        self.healthy = True
        self._learner = False
        self._misses = 0
        self._streams: dict[StreamingCall, None] = {}
        self._changed: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def health_changed_future(self) -> asyncio.Future[None]:
        """Returns a future that resolves when ``healthy`` next changes."""
        return self._changed

    async def poll_forever(self) -> None:
        """Polls the store's leader status forever."""
        while True:
            await self._update_leader_health()
            await self._clock.sleep(LEADER_CHECK_INTERVAL)

    async def _update_leader_health(self) -> None:
        status = await self._get_status()
        healthy = status is not None and status.leader != 0
        self._learner = status is not None and status.is_learner
        self._misses = 0 if healthy else self._misses + 1
        if healthy is not self.healthy:
            self.healthy = healthy
            self._changed.set_result(None)
            self._changed = asyncio.get_running_loop().create_future()
        if self._misses >= MAX_CHECKS_WITHOUT_LEADER:
            streams, self._streams = self._streams, {}
            for call in streams:
                call.cancel(NoLeaderError())

    async def _get_status(self) -> StoreStatus | None:
        """Returns the store's status, or None if no member is running."""
        try:
            return await self._store.status()
        except StoreError:
            return None

    # ---- RpcAdmissionHook

    def needs_leadership_check(self, head: GrpcRequestHeaders) -> bool:
        return self._learner or _REQUIRE_LEADER in head.metadata

    async def check(self, head: GrpcRequestHeaders, endpoint: GrpcMethod, request: Message | None) -> None:
        if self._learner and not _is_allowed_on_learner(endpoint, request):
            # Check again, because this member may have been promoted to a voter.
            status = await self._get_status()
            self._learner = status is None or status.is_learner
            if self._learner:
                raise LearnerError
        if head.metadata.get(_REQUIRE_LEADER) == "true":
            status = await self._get_status()
            if status is None or not status.leader:
                raise NoLeaderError

    def on_stream_started(self, call: StreamingCall) -> None:
        if call.head.metadata.get(_REQUIRE_LEADER) == "true":
            self._streams[call] = None

    def on_stream_ended(self, call: StreamingCall) -> None:
        self._streams.pop(call, None)


def _is_allowed_on_learner(endpoint: GrpcMethod, request: Message | None) -> bool:
    if isinstance(request, messages.RangeRequest):
        return request.serializable
    return endpoint.path in {"/etcdserverpb.Maintenance/Status", "/etcdserverpb.Maintenance/Snapshot"}
