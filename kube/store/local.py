"""An in-process store. It implements the protocols in ``kv.py`` on top of a front end and its Raft members.

Writes are sent to the leader's mailbox and return once they are applied. Reads access a member's state
machine directly.
"""

import random
from collections.abc import Coroutine
from typing import Any

from kube.base.clock import Clock
from kube.base.durations import Span
from kube.base.logging import Advice, get_logger
from kube.base.unpatched import asyncio
from kube.store.administration import Alarm, HashKV, MemberInfo
from kube.store.arguments import INT64_LIMIT, coerce_range, coerce_txn, to_bytes, to_int64, to_ttl
from kube.store.client import StoreClient
from kube.store.config import StoreConfig
from kube.store.errors import (
    EmptyKeyError,
    FixedMembersError,
    LeaseExistsError,
    MemberNotFoundError,
    MemberNotLearnerError,
)
from kube.store.front import DeferredWrites, StoreFrontend
from kube.store.kv import (
    DeleteRange,
    DeleteRangeResult,
    LeaseGrant,
    LeaseStatus,
    OptimisticResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    StoreStatus,
    Txn,
    TxnResult,
    WatchFilter,
    WatchSink,
    WatchStream,
)
from kube.store.lease import minimum_lease_ttl
from kube.store.mvcc.hashing import IncrementalKeySpaceHasher
from kube.store.raft.messages import RaftSnapshot
from kube.store.replicas import InProcessFrontend
from kube.store.requests import (
    AlarmAction,
    AlarmRequest,
    Compact,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    OptimisticDelete,
    OptimisticPut,
    check_put,
)
from kube.store.subscriptions import Subscription, create_stream
from kube.store.transport import RaftTransport
lazy from kube.store.wal.directory import StoreDirectory

_log = get_logger(__name__)


async def _raise_empty_key_error() -> OptimisticResult:
    raise EmptyKeyError


class LocalStore(StoreClient):
    """The ``kv.Store`` implementation that runs in this process. The caller must start the store's Raft
    members through the ``front`` attribute.
    """

    def __init__(
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        transport: RaftTransport | None = None,
        directory: StoreDirectory | None = None,
        *,
        front: StoreFrontend | None = None,
        deferred: DeferredWrites | None = None,
    ) -> None:
        """Requires a running event loop.

        ``clock`` should be a StallGuard, so that leases don't expire when the host stalls. ``front`` defaults
        to an ``InProcessFrontend`` built from the other arguments.
        """
        self.front = front or InProcessFrontend(config, clock, rng, transport, directory)
        self._config = config
        self._lease_clock = clock
        self._rng = rng
        self._subscriptions = self.front.subscriptions
        self._deferred = deferred

    # ---- writes

    async def put(
        self,
        key: bytes,
        value: bytes,
        lease: int = 0,
        *,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        note: object | None = None,
    ) -> PutResult:
        if not (type(key) is type(value) is bytes):
            key = to_bytes("key", key)
            value = to_bytes("value", value)
        lease = to_int64("lease", lease) if lease else 0
        request = Put(key, value, lease)
        if prev_kv or ignore_value or ignore_lease:
            request = Put(key, value, lease, bool(prev_kv), bool(ignore_value), bool(ignore_lease))
        if not key or ignore_value or ignore_lease:
            check_put(request)
        notes = None if note is None else {key: note}
        if self._deferred is not None:
            await self._deferred.before_access(key, b"")
        result: PutResult = await self.front.propose(request, len(key) + len(value), notes)
        return result

    async def delete_range(
        self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False
    ) -> DeleteRangeResult:
        request = DeleteRange(to_bytes("key", key), to_bytes("range_end", range_end or b""), bool(prev_kv))
        if not key:
            raise EmptyKeyError
        if self._deferred is not None:
            await self._deferred.before_access(request.key, request.range_end)
        result: DeleteRangeResult = await self.front.propose(
            request, len(request.key) + len(request.range_end)
        )
        return result

    async def txn(self, txn: Txn) -> TxnResult:
        notes: dict[bytes, object] = {}
        request = coerce_txn(txn, notes)
        if self._deferred is not None:
            await self._deferred.before_access(b"\0", b"\0")
        return await self.front.execute_txn(request, notes or None)

    def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> Coroutine[Any, Any, OptimisticResult]:
        if not (type(key) is type(value) is bytes):
            key = to_bytes("key", key)
            value = to_bytes("value", value)
        if type(mod_revision) is not int or not 0 <= mod_revision < INT64_LIMIT:
            mod_revision = to_int64("mod_revision", mod_revision)
        lease = to_int64("lease", lease) if lease else 0
        if not key:
            return _raise_empty_key_error()
        notes = None if note is None else {key: note}
        request = OptimisticPut(key, value, mod_revision, lease)
        return self.front.propose(request, len(key) + len(value), notes)

    async def optimistic_delete(self, key: bytes, mod_revision: int) -> OptimisticResult:
        request = OptimisticDelete(to_bytes("key", key), to_int64("mod_revision", mod_revision))
        if not key:
            raise EmptyKeyError
        result: OptimisticResult = await self.front.propose(request, len(key))
        return result

    async def compact(self, revision: int) -> None:
        await self.front.propose(Compact(to_int64("revision", revision)), 8)

    # ---- reads

    async def read(self, request: Range, *, serializable: bool = False) -> RangeResult:
        if (
            type(request.key) is not bytes
            or request.range_end != b""
            or request.sort_order != 0
            or request.sort_target != 0
        ):
            request = coerce_range(request)
        if not request.key:
            raise EmptyKeyError
        if self._deferred is not None:
            await self._deferred.before_access(request.key, request.range_end)
        front = self.front
        member = (
            front.get_leader_or_any_member()
            if serializable
            else front.get_linearizable_member_nowait() or await front.wait_for_readable_member()
        )
        return member.machine.range(request)

    async def current_revision(self) -> int:
        member = self.front.get_linearizable_member_nowait() or await self.front.wait_for_readable_member()
        return member.machine.kv.revision

    # ---- watches

    async def _start_watch(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        *,
        prev_kv: bool,  # noqa: ARG002  # in-process events always include prev_kv
        progress_notify: bool,
        filters: tuple[WatchFilter, ...],
        sink: WatchSink | None,
        patient: bool,
    ) -> WatchStream:
        if not key:
            raise EmptyKeyError
        if self._deferred is not None:
            await self._deferred.before_access(key, range_end, is_watch=True)
        await self.front.wait_for_readable_member()
        subscription = Subscription(
            key,
            range_end,
            start_revision,
            filters=filters,
            progress_notify=progress_notify,
            sink=sink,
            patient=patient or sink is None,
        )
        stream = create_stream(subscription, sink, self._subscriptions.remove)
        self._subscriptions.add(subscription)
        try:
            while subscription.catch_up():  # yields to other tasks between batches
                await asyncio.sleep(0)
        except asyncio.CancelledError:
            stream.cancel()
            raise
        return stream

    # ---- leases

    async def grant(self, ttl: Span, lease: int = 0) -> LeaseGrant:
        # Enforce the minimum TTL here rather than when the entry is applied. The minimum depends on the
        # election timeout, which may differ between members.
        ttl = max(to_ttl(ttl), minimum_lease_ttl(self._config.tick * self._config.election_ticks))
        lease = to_int64("lease", lease or 0)
        while True:
            request = LeaseGrantRequest(lease or self._rng.getrandbits(63) or 1, ttl)
            try:
                result = await self.front.propose(request, 16)
            except LeaseExistsError:
                if lease:
                    raise
                # the random ID is taken, because a seeded generator may repeat its IDs after a restart
                continue
            assert isinstance(result, LeaseGrant)
            return result

    async def revoke(self, lease: int) -> None:
        await self.front.propose(LeaseRevokeRequest(to_int64("lease", lease)), 8)

    async def keep_alive(self, lease: int) -> LeaseGrant:
        return LeaseGrant(lease, await self.front.renew_lease(to_int64("lease", lease)))

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseStatus:
        lessor = (await self.front.wait_for_readable_member()).machine.lessor
        found = lessor.get(to_int64("lease", lease))
        attached = tuple(sorted(found.keys)) if keys else ()
        return LeaseStatus(lease, await self.front.remaining_lease_ttl(lease), found.ttl, attached)

    async def leases(self) -> tuple[int, ...]:
        return (await self.front.wait_for_readable_member()).machine.lessor.ids()

    # ---- maintenance

    async def status(self) -> StoreStatus:
        member = self.front.get_leader_or_any_member()
        kv, raft = member.machine.kv, member.raft
        return StoreStatus(
            member=member.id,
            members=self.front.voters,
            leader=raft.leader,
            raft_term=raft.term,
            raft_index=raft.log.last_index,
            raft_applied_index=member.applied_index,
            revision=kv.revision,
            compact_revision=max(kv.compact_revision, 0),
            keys=len(kv.live),
            db_size=kv.size,
            db_size_in_use=kv.size_in_use,
            is_learner=member.id in raft.conf.learners,
            errors=tuple(
                f"memberID:{alarm.member} alarm:{alarm.type.name} " for alarm in member.machine.alarms
            ),
            history_bytes=kv.history_bytes(len(self.front.voters)),
            max_request_bytes=self._config.max_request_bytes,
        )

    async def hash_kv(self, revision: int = 0) -> HashKV:
        """Computes the hash incrementally, so that the store can serve other requests meanwhile."""
        making = IncrementalKeySpaceHasher(self.front.get_leader_or_any_member().machine.kv, revision)
        while (made := making.step()) is None:  # yields to other tasks between steps
            await asyncio.sleep(0)
        return made

    async def alarms(self) -> tuple[Alarm, ...]:
        return (await self.front.wait_for_readable_member()).machine.alarms

    async def raise_alarm(self, alarm: Alarm) -> None:
        if self._deferred is not None:
            await self._deferred.catch_up()
        await self.front.activate_alarm(alarm)

    async def disarm(self, alarm: Alarm) -> tuple[Alarm, ...]:
        disarmed = await self.front.propose(AlarmRequest(AlarmAction.DEACTIVATE, alarm), 16)
        assert isinstance(disarmed, tuple)
        for each in disarmed:
            _log.warning(Advice("alarm is no longer active"), member=each.member, alarm=each.type.name)
        return disarmed

    async def state(self) -> RaftSnapshot:
        """Returns a Raft snapshot that contains every write acknowledged before this call.

        The snapshot shares its data with the store instead of copying it.
        """
        if self._deferred is not None:
            await self._deferred.before_access(b"\0", b"\0")
        member = self.front.get_linearizable_member_nowait() or await self.front.wait_for_readable_member()
        return RaftSnapshot(
            member.applied_index, member.applied_term, member.node.conf_state, member.machine.snapshot()
        )

    async def defragment(self) -> None:
        """Waits until the members in this process have freed the memory and disk space of past compactions."""
        members = [each.member for each in self.front.all_replicas() if each.member is not None]
        revision = max((each.machine.kv.compact_revision for each in members), default=0)
        while self._is_freeing_space(revision):  # no event covers all members and steps
            await asyncio.sleep(0.01)

    def _is_freeing_space(self, revision: int) -> bool:
        front = self.front
        for member in filter(None, (each.member for each in front.all_replicas())):
            kv = member.machine.kv
            # Without a leader, a member that has missed the compaction does not learn of it.
            if kv.base_revision < (revision if front.leader else min(revision, kv.compact_revision)):
                return True
            if front.directory is not None and front.directory.storages[member.id].is_writing_snapshot:
                return True
        return False

    # ---- members

    @property
    def cluster_id(self) -> int:
        return self.front.cluster_id

    @property
    def member_id(self) -> int:
        return self.front.get_leader_or_any_member().id

    @property
    def raft_term(self) -> int:
        return self.front.get_leader_or_any_member().raft.term

    async def members(self, *, linearizable: bool = True) -> tuple[MemberInfo, ...]:
        if linearizable:
            await self.front.wait_for_readable_member()
        return self.front.members

    async def add_member(self, peer_urls: tuple[str, ...], *, learner: bool = False) -> MemberInfo:  # noqa: ARG002  # required by the store interface
        """Always raises FixedMembersError, because an in-process store's membership can't change."""
        raise FixedMembersError

    async def remove_member(self, member: int) -> None:
        self._require_known_member(member)
        raise FixedMembersError

    async def update_member(self, member: int, peer_urls: tuple[str, ...]) -> None:  # noqa: ARG002  # required by the store interface
        self._require_known_member(member)
        raise FixedMembersError

    async def promote_member(self, member: int) -> None:
        self._require_known_member(member)
        raise MemberNotLearnerError(member)

    def _require_known_member(self, member: int) -> None:
        if all(each.id != member for each in self.front.members):
            raise MemberNotFoundError(member)

    async def move_leader(self, target: int) -> None:
        """Transfers leadership to another member."""
        await self.front.move_leader(target)

    async def ready(self) -> None:
        """Waits until a leader is serving. Raises NoLeaderError after the request timeout."""
        await self.front.wait_for_readable_member()

    @property
    def leader(self) -> int:
        """The ID of the serving leader, or 0 if there is no leader."""
        return self.front.leader

    async def aclose(self) -> None:
        """Fails all requests and watches with StoppedError. The caller is responsible for stopping the members."""
        await self.front.aclose()
