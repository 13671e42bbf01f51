"""etcd's lock and election services (``v3lockpb``, ``v3electionpb``), built on keys, leases and watches.

Each waiter creates a key under the name's prefix, attached to a lease. The waiter with the oldest key holds
the lock or is the leader. A waiter watches only the key created just before its own, so a release wakes a
single waiter. etcd's client libraries use the same keys, so they interoperate with these services.
"""

from typing import Final

from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.convert import to_key_value_message
from kube.etcd.server.service import GrpcService
from kube.etcd.server.status import RpcError
from kube.store.errors import Code
from kube.store.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Event,
    EventType,
    KeyValue,
    Put,
    PutResult,
    Range,
    RangeResult,
    SortOrder,
    SortTarget,
    Txn,
    WatchFilter,
    prefix_end,
)
from kube.store.local import LocalStore

SESSION_TTL: Final = 60
"""The lease TTL in seconds for callers that provide no lease, as in etcd's default session."""

_EXPIRED: Final = (Code.UNKNOWN, "mutex: session is expired")
_NOT_LEADER: Final = (Code.UNKNOWN, "election: not leader")
_NO_LEADER: Final = (Code.UNKNOWN, "election: no leader")


class LockWaiterQueue:
    """The clients waiting for one named lock or election. Each has a key under ``prefix``, which is the name
    plus a slash.
    """

    def __init__(self, store: LocalStore, name: bytes) -> None:
        self._store = store
        self.prefix = name + b"/"

    async def enqueue(self, lease: int, value: bytes = b"") -> KeyValue:
        """Joins the queue for a lock or election by creating a key for ``lease``, and returns that key. An
        existing key keeps its value.
        """
        key = self.prefix + b"%x" % lease
        is_new = Compare(key, CompareTarget.CREATE, CompareResult.EQUAL, 0)
        result = await self._store.txn(Txn((is_new,), (Put(key, value, lease),), (Range(key),)))
        response = result.responses[0]
        if isinstance(response, PutResult):
            return KeyValue(key, value, result.revision, result.revision, 1, lease)
        assert isinstance(response, RangeResult)
        return response.kvs[0]

    async def get_first_waiter_key(
        self, order: SortOrder = SortOrder.ASCEND, newest: int = 0
    ) -> tuple[KeyValue | None, int]:
        """Returns the key of the lock's oldest waiter, and the revision of the read.

        - ``order``: ``DESCEND`` returns the newest waiter instead.
        - ``newest``: ignore keys created after this revision. 0 means no limit.
        """
        found = await self._store.range(
            self.prefix,
            prefix_end(self.prefix),
            limit=1,
            sort_order=order,
            sort_target=SortTarget.CREATE,
            max_create_revision=newest,
        )
        return (found.kvs[0] if found.kvs else None), found.revision

    async def wait_for_predecessors(self, create_revision: int) -> None:
        """Waits until all keys created before ``create_revision`` are deleted."""
        while True:
            previous, revision = await self.get_first_waiter_key(SortOrder.DESCEND, create_revision - 1)
            if previous is None:
                return
            await _wait_for_event(self._store, previous.key, b"", revision + 1, WatchFilter.NOPUT)

    async def dequeue(self, key: bytes) -> None:
        await self._store.delete_range(key)


async def _wait_for_event(store: LocalStore, key: bytes, end: bytes, start: int, skip: WatchFilter) -> Event:
    watch = await store.watch(key, end, start, filters=(skip,))
    try:
        while True:
            for event in (await watch.next()).events:
                return event
    finally:
        watch.cancel()


async def ensure_lease(store: LocalStore, lease: int) -> int:
    return lease or (await store.grant(SESSION_TTL)).id


class LockService(GrpcService):
    name = "v3lockpb.Lock"

    async def lock(self, request: messages.LockRequest) -> messages.LockResponse:
        """Waits for the lock. A cancelled caller is removed from the queue."""
        lease = await ensure_lease(self.store, request.lease)
        queue = LockWaiterQueue(self.store, request.name)
        mine = await queue.enqueue(lease)
        try:
            await queue.wait_for_predecessors(mine.create_revision)
        except BaseException:
            await queue.dequeue(mine.key)
            raise
        if not (await self.store.range(mine.key)).kvs:
            raise RpcError(*_EXPIRED)
        return messages.LockResponse(header=await self.build_current_response_header(), key=mine.key)

    async def unlock(self, request: messages.UnlockRequest) -> messages.UnlockResponse:
        result = await self.store.delete_range(request.key)
        return messages.UnlockResponse(header=self.header(result.revision))


class ElectionService(GrpcService):
    name = "v3electionpb.Election"

    async def campaign(self, request: messages.CampaignRequest) -> messages.CampaignResponse:
        """Waits until the caller is elected. A cancelled caller is removed from the queue."""
        lease = await ensure_lease(self.store, request.lease)
        queue = LockWaiterQueue(self.store, request.name)
        mine = await queue.enqueue(lease, request.value)
        leader = messages.LeaderKey(name=request.name, key=mine.key, rev=mine.create_revision, lease=lease)
        try:
            if mine.value != request.value:
                await self._proclaim(leader, request.value)
            await queue.wait_for_predecessors(mine.create_revision)
        except BaseException:
            await queue.dequeue(mine.key)
            raise
        return messages.CampaignResponse(header=await self.build_current_response_header(), leader=leader)

    async def proclaim(self, request: messages.ProclaimRequest) -> messages.ProclaimResponse:
        revision = await self._proclaim(request.leader, request.value)
        return messages.ProclaimResponse(header=self.header(revision))

    async def _proclaim(self, leader: messages.LeaderKey, value: bytes) -> int:
        """Updates the leader's value. Raises RpcError if the caller has lost leadership."""
        result = await self.store.txn(_txn_if_still_leader(leader, Put(leader.key, value, leader.lease)))
        if not result.succeeded:
            raise RpcError(*_NOT_LEADER)
        return result.revision

    async def leader(self, request: messages.LeaderRequest) -> messages.LeaderResponse:
        found, revision = await LockWaiterQueue(self.store, request.name).get_first_waiter_key()
        if found is None:
            raise RpcError(*_NO_LEADER)
        return messages.LeaderResponse(header=self.header(revision), kv=to_key_value_message(found))

    async def resign(self, request: messages.ResignRequest) -> messages.ResignResponse:
        result = await self.store.txn(_txn_if_still_leader(request.leader, DeleteRange(request.leader.key)))
        return messages.ResignResponse(header=self.header(result.revision))

    async def observe(self, call: StreamingCall) -> None:
        """Streams the election's current value whenever the leader changes or proclaims a new value."""
        async for request in call:
            queue = LockWaiterQueue(self.store, request.name)
            while True:
                found, revision = await queue.get_first_waiter_key()
                if found is None:
                    keys = queue.prefix, prefix_end(queue.prefix)
                    found = (await _wait_for_event(self.store, *keys, revision + 1, WatchFilter.NODELETE)).kv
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


def _txn_if_still_leader(leader: messages.LeaderKey, op: Put | DeleteRange) -> Txn:
    return Txn((Compare(leader.key, CompareTarget.CREATE, CompareResult.EQUAL, leader.rev),), (op,))
