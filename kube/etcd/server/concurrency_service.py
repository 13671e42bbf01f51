"""etcd's lock and election services (``v3lockpb``, ``v3electionpb``)."""

from typing import Final

from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.convert import to_key_value_message
from kube.etcd.server.service import GrpcService
from kube.etcd.server.status import RpcError
from kube.store.errors import LockLostError, StoreErrorCode
from kube.store.kv import (
    EventType,
    WatchFilter,
    prefix_end,
)
from kube.store.local import LocalStore
from kube.store.locks import HeldLock, LockWaiterQueue, wait_for_event

SESSION_TTL: Final = 60
"""The lease TTL in seconds for callers that provide no lease, as in etcd's default session."""

_EXPIRED: Final = (StoreErrorCode.UNKNOWN, "mutex: session is expired")
_NOT_LEADER: Final = (StoreErrorCode.UNKNOWN, "election: not leader")
_NO_LEADER: Final = (StoreErrorCode.UNKNOWN, "election: no leader")


async def _acquire_lock(store: LocalStore, name: bytes, lease: int, value: bytes | None = None) -> HeldLock:
    """Waits for a lock or an election. A cancelled caller is removed from the queue."""
    queue = LockWaiterQueue(store, name)
    waiter = await queue.enqueue(lease or (await store.grant(SESSION_TTL)).id, value)
    try:
        await queue.wait_until_first(waiter)
    except LockLostError:
        raise RpcError(*_EXPIRED) from None
    except BaseException:
        await store.delete_range(waiter.key)
        raise
    return waiter


class LockService(GrpcService):
    name = "v3lockpb.Lock"

    async def lock(self, request: messages.LockRequest) -> messages.LockResponse:
        mine = await _acquire_lock(self.store, request.name, request.lease)
        return messages.LockResponse(header=await self.build_current_response_header(), key=mine.key)

    async def unlock(self, request: messages.UnlockRequest) -> messages.UnlockResponse:
        result = await self.store.delete_range(request.key)
        return messages.UnlockResponse(header=self.header(result.revision))


class ElectionService(GrpcService):
    name = "v3electionpb.Election"

    async def campaign(self, request: messages.CampaignRequest) -> messages.CampaignResponse:
        mine = await _acquire_lock(self.store, request.name, request.lease, request.value)
        leader = messages.LeaderKey(name=request.name, key=mine.key, rev=mine.revision, lease=mine.lease)
        return messages.CampaignResponse(header=await self.build_current_response_header(), leader=leader)

    async def proclaim(self, request: messages.ProclaimRequest) -> messages.ProclaimResponse:
        try:
            revision = await self._to_held_lock(request.leader).proclaim(request.value)
        except LockLostError:
            raise RpcError(*_NOT_LEADER) from None
        return messages.ProclaimResponse(header=self.header(revision))

    def _to_held_lock(self, leader: messages.LeaderKey) -> HeldLock:
        return HeldLock(self.store, leader.key, leader.rev, leader.lease)

    async def leader(self, request: messages.LeaderRequest) -> messages.LeaderResponse:
        found, revision = await LockWaiterQueue(self.store, request.name).get_first_waiter_key()
        if found is None:
            raise RpcError(*_NO_LEADER)
        return messages.LeaderResponse(header=self.header(revision), kv=to_key_value_message(found))

    async def resign(self, request: messages.ResignRequest) -> messages.ResignResponse:
        result = await self.store.txn(self._to_held_lock(request.leader).build_release_txn())
        return messages.ResignResponse(header=self.header(result.revision))

    async def observe(self, call: StreamingCall) -> None:
        """Streams the election's current value whenever the leader changes or proclaims a new value."""
        async for request in call:
            queue = LockWaiterQueue(self.store, request.name)
            while True:
                found, revision = await queue.get_first_waiter_key()
                if found is None:
                    keys = queue.prefix, prefix_end(queue.prefix)
                    found = (await wait_for_event(self.store, *keys, revision + 1, WatchFilter.NODELETE)).kv
                    revision = found.mod_revision
                await call.send(
                    messages.LeaderResponse(header=self.header(revision), kv=to_key_value_message(found))
                )
                await self._stream_leader_values(call, found.key, revision + 1)

    async def _stream_leader_values(self, call: StreamingCall, key: bytes, start_revision: int) -> None:
        """Streams the values that a leader proclaims until its key is deleted."""
        watch = await self.store.watch(key, b"", start_revision)
        try:
            while True:
                for event in (await watch.next()).events:
                    if event.type is EventType.DELETE:
                        return
                    header = self.header(event.kv.mod_revision)
                    await call.send(messages.LeaderResponse(header=header, kv=to_key_value_message(event.kv)))
        finally:
            watch.cancel()
