"""The store's front end sits between clients and Raft members. It tracks requests until they are applied, and
attaches watches to a member.

``InProcessFrontend`` implements it for a single-process store, and ``kube.etcd.member.standalone`` for a
multi-process store.
"""

import math
import random
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Protocol

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, Checked, get_logger
from kube.base.unpatched import asyncio
from kube.health.evidence import record_end
from kube.store.administration import Alarm, AlarmType, MemberInfo
from kube.store.config import StoreConfig
from kube.store.errors import (
    BadLeaderTransfereeError,
    DiskFullError,
    NoLeaderError,
    NoSpaceError,
    NotLeaderError,
    RequestTimeoutError,
    RequestTooLargeError,
    StoppedError,
    StoreError,
    TooManyRequestsError,
)
from kube.store.kv import Txn, TxnResult
from kube.store.member import Input, Member, MemberConfig, MemberObserver, TransferLeadership
from kube.store.proposals import PendingProposal, PendingProposals
from kube.store.raft.config import Config
from kube.store.raft.messages import ConfChange
from kube.store.raft.raft import Role
from kube.store.raft.storage import StableStorage
from kube.store.requests import (
    PUT_GROWTH,
    AlarmAction,
    AlarmRequest,
    Request,
    check_txn,
    has_writes,
    only_removes_data,
    request_size,
)
from kube.store.subscriptions import Subscriptions
from kube.store.transport import RaftTransport
lazy from kube.store.wal.directory import StoreDirectory

SWEEP_INTERVAL_SECONDS = 0.5
"""Seconds between sweeps, the periodic checks for timed-out requests. No sweeps run while the store is idle."""
WATCHES_PER_ITERATION = 256
"""The maximum number of watches that receive postponed events in one event loop iteration (see ``mvcc.watchable``)."""
MAX_BYTES_IN_FLIGHT = 128 << 20
"""New requests wait while the uncommitted requests total this many bytes. That also bounds the Raft leader's
input queue.
"""
HASH_PAUSE = 0.02
"""Seconds to pause between hashing steps in a corruption check, so that the check uses only about 10% of the
event loop's time.
"""


def reject_input_when_stopped(_: Input) -> bool:
    """The ``submit`` function of a stopped member. It rejects every input."""
    return False


class MemberWithStorage:
    """A member and its storage. The storage outlives the member when it stops."""

    def __init__(self, id_: int, storage: StableStorage) -> None:
        self.id = id_
        self.storage = storage
        self.member: Member | None = None
        self.submit: Callable[[Input], bool] = reject_input_when_stopped

    @property
    def term(self) -> int:
        """The member's Raft term. For a stopped member, it is the term in its storage."""
        return self.member.raft.term if self.member is not None else self.storage.hard_state.term


class DeferredWrites(Protocol):
    """Writes that a client has put off until something could observe them, or make them fail."""

    def end_pauses(self) -> None:
        """Called when a member stops, or an alarm is raised."""

    async def catch_up(self) -> None:
        """Awaited before a caller stops a member, or raises an alarm."""

    async def before_access(self, key: bytes, range_end: bytes, *, is_watch: bool = False) -> None: ...


class StoreFrontend(MemberObserver, ABC):
    """Routes client requests to Raft members. ``start_member`` and ``on_member_stopped`` add and remove running
    members; their storage is kept across restarts.
    """

    voters: tuple[int, ...]

    def __init__(  # noqa: PLR0917  # only called by its two subclasses
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        transport: RaftTransport,
        directory: StoreDirectory | None,
        replicas: Iterable[MemberWithStorage],
        cluster_id: int,
        deferred: DeferredWrites | None = None,
    ) -> None:
        self._deferred = deferred
        self.config = config
        self.cluster_id = cluster_id
        self.directory = directory
        self.serving: Member | None = None
        """The leader, if it runs in this process and is ready to serve. It is ready once it has applied a log
        entry from its own term.
        """
        self.measured: Member | None = None
        """The member whose keyspace size is checked against the quota."""
        self.subscriptions = Subscriptions()
        self.leader_changes = 0
        """The number of terms in which a member in this process has seen a leader."""
        self._last_leader_term = 0
        self._clock = clock
        self._rng = rng
        self._loop = asyncio.get_running_loop()
        self._tasks = TaskOwner("store")
        self._log = get_logger(__name__)
        self._transport = transport
        self._quota = config.quota_bytes if config.quota_bytes > 0 else math.inf
        self._replicas = {replica.id: replica for replica in replicas}
        self._leader: MemberWithStorage | None = None
        """The leader, if it runs in this process."""
        self._proposals = PendingProposals(self._submit)
        self._unsent: deque[PendingProposal] = deque()
        """Proposals that are waiting for a leader."""
        self._in_flight: dict[PendingProposal, None] = {}
        self._bytes_in_flight = 0
        self._capacity_waiters: deque[asyncio.Future[None]] = deque()
        """Requests that are blocked by the limits on in-flight count or bytes."""
        self._changed: list[asyncio.Future[None]] = []
        """One future per caller that waits for a leader change."""
        self._sweeps = 0
        self._timeout_sweeps = int(config.request_timeout / SWEEP_INTERVAL_SECONDS) + 1
        self._closed = False
        self._pumping: asyncio.Handle | None = None
        self._alarming = False
        self._tasks.start(self._run_request_timeout_loop(), name="sweep")
        self._tasks.start(self.subscriptions.send_bookmarks(clock), name="bookmarks")

    # ---- members

    async def prepare_member_storage(self, id_: int) -> None:
        """Prepares a member's on-disk storage. Call this before ``start_member`` if the store has a data
        directory.

        Flushes data that the member's previous run left unsynced, or reopens the storage if it has failed.
        Raises OSError or CorruptError.
        """
        directory, replica = self.directory, self._replicas[id_]
        assert directory is not None
        syncer = directory.syncers[id_]
        storage = directory.storages[id_]
        await syncer.run(lambda: None)  # wait for a sync that may still be running
        if storage.failed is not None:
            self._log.warning(
                "reading the data directory again after an error", member=id_, reason=str(storage.failed)
            )
            storage = await syncer.run(partial(storage.reopen, random.Random(self._rng.getrandbits(64))))
            directory.storages[id_] = replica.storage = storage
        elif storage.has_unsynced_writes:
            await storage.sync_to_disk(syncer)

    @abstractmethod
    def start_member(self, id_: int, submit: Callable[[Input], bool]) -> Member:
        """Creates member ``id_`` from its storage.

        ``submit`` puts an input into the member's mailbox without blocking, and returns False if the mailbox
        is full.
        """

    def _create_member(
        self,
        replica: MemberWithStorage,
        raft: Config,
        snapshot_entries: int,
        handlers: Mapping[type, Callable[[Any], object]] | None = None,
    ) -> Member:
        config = self.config
        replica.member = Member(
            MemberConfig(
                raft=raft,
                snapshot_entries=snapshot_entries,
                catch_up_entries=config.catch_up_entries,
                lease_extend=config.tick * config.election_ticks,
            ),
            replica.storage,
            transport=self._transport,
            proposals=self._proposals,
            observer=self,
            clock=self._clock,
            rng=random.Random(self._rng.getrandbits(64)),
            handlers=handlers,
        )
        return replica.member

    def on_member_stopped(self, member: Member) -> None:
        """Records that the member has stopped. Its storage, including its votes and acknowledged entries, is kept."""
        replica = self._replicas[member.id]
        if replica.member is not member:
            return
        if self._deferred is not None:
            self._deferred.end_pauses()
        self._transport.detach(member.id)
        replica.member = None
        replica.submit = reject_input_when_stopped
        if self.subscriptions.home is member.machine.watches:
            self.subscriptions.move_to_member(None)
        self._update_leader()
        for proposal in [each for each in self._in_flight if each.owner is member and not each.term]:
            # Resubmit the proposal, because it may have been lost with the stopped member's mailbox.
            self._submit(proposal)

    def all_replicas(self) -> tuple[MemberWithStorage, ...]:
        """Returns all replicas, sorted by ID."""
        return tuple(self._replicas.values())

    @property
    def running_members(self) -> list[Member]:
        """The members that run in this process."""
        return [each.member for each in self._replicas.values() if each.member is not None]

    @property
    def pending_proposals(self) -> int:
        return len(self._in_flight)

    def get_leader_or_any_member(self) -> Member:
        """Returns the serving leader, or otherwise any member running in this process. Raises StoppedError if
        no member is running.
        """
        if self.serving is not None:
            return self.serving
        for replica in self._replicas.values():
            if replica.member is not None:
                return replica.member
        raise StoppedError

    @property
    @abstractmethod
    def members(self) -> tuple[MemberInfo, ...]:
        """All members of the store, sorted by id."""

    @abstractmethod
    async def publish_attributes(self, name: str, client_urls: tuple[str, ...]) -> None:
        """Publishes the name and client URLs of this process's members in the member list."""

    async def wait_until_raft_ticks_needed(self) -> None:
        """Waits until the members need Raft clock ticks, which they always do while a request is pending."""

    def should_advance_raft_tick(self, id_: int) -> bool:  # noqa: ARG002  # used by InProcessFrontend
        """Returns whether a tick should advance this member's election timer."""
        return True

    def _on_raft_activity(self) -> None:
        """A hook that is called when new activity may require Raft ticks."""

    # ---- callbacks from members (MemberObserver)

    def on_leadership_changed(self, member: Member) -> None:
        if member.raft.leader and member.raft.term > self._last_leader_term:
            self._last_leader_term = member.raft.term
            self.leader_changes += 1
        if member.serving_term:
            self._log.info("serving", member=member.id, term=member.serving_term)
        self._update_leader()

    def on_proposals_dropped(self, proposals: Sequence[PendingProposal]) -> None:
        leader = self._leader.member if self._leader is not None else None
        for proposal in proposals:
            if leader is not None and proposal.owner is leader and leader.raft.role is Role.LEADER:
                # The leader itself dropped the proposal, because it is stepping down or has too many
                # uncommitted bytes. Retry after a leader change or at the next periodic timeout check.
                proposal.owner = None
                self._unsent.append(proposal)
            else:
                self._submit(proposal)

    def on_watch_fanout_pending(self, member: Member) -> None:
        if self._pumping is None:
            self._pumping = self._loop.call_soon(self._deliver_deferred_watch_events, member)

    def _deliver_deferred_watch_events(self, member: Member) -> None:
        """Delivers events to the next batch of deferred watches. If more watches are waiting, runs again in
        the next loop iteration.
        """
        self._pumping = None
        if member.machine.watches.deliver_postponed_watch_events(WATCHES_PER_ITERATION):
            self.on_watch_fanout_pending(member)
        member.report_watch_failures()

    def on_watch_sink_failed(self, error: Exception) -> None:
        # Only the application knows whether it has replaced the watch.
        record_end("watch of the store", error, None, status="not checked")
        get_logger(USER).error(Checked("a watch sink failed, so the watch was closed"), exc_info=error)

    @abstractmethod
    def _update_leader(self) -> None:
        """Updates the ``_leader`` and ``serving`` attributes when leadership may have changed, and wakes the
        callers that are waiting for a leader.
        """

    # ---- proposals

    async def propose(
        self, request: Request | ConfChange, size: int, notes: Mapping[bytes, object] | None = None
    ) -> Any:
        """Proposes a request of ``size`` bytes and returns its result once it has been applied."""
        if size > self.config.max_request_bytes:
            raise RequestTooLargeError(size, self.config.max_request_bytes)
        directory = self.directory
        if (
            directory is not None
            and self._lacks_disk_space(directory, size)
            and not only_removes_data(request)
        ):
            raise DiskFullError(directory.path)
        measured = self.measured
        if measured is not None and measured.machine.kv.size + size + PUT_GROWTH >= self._quota:
            await self._check_storage_quota(measured, request)
        in_flight = self._in_flight
        if len(in_flight) >= self.config.max_in_flight or self._bytes_in_flight >= MAX_BYTES_IN_FLIGHT:
            await self._wait_for_in_flight_slot()
        future: asyncio.Future[object] = self._loop.create_future()
        proposal = PendingProposal(request, size, notes, future, self._sweeps + self._timeout_sweeps)
        in_flight[proposal] = None
        self._bytes_in_flight += size
        try:
            self._start_proposal(proposal)
            result = await future
        finally:
            del in_flight[proposal]
            self._bytes_in_flight -= size
            if not proposal.term:
                proposal.release_payload()
            if self._capacity_waiters:
                self._wake_in_flight_slot_waiter()
        if isinstance(result, StoreError):
            try:
                raise result
            finally:
                del result  # break the reference cycle between the exception's traceback and this frame
        return result

    async def execute_txn(self, txn: Txn, notes: Mapping[bytes, object] | None = None) -> TxnResult:
        """Validates and executes a txn whose fields have their declared types, and whose puts have no notes."""
        check_txn(txn, self.config.max_txn_ops)
        if not has_writes(txn):
            return (await self.wait_for_readable_member()).machine.read_txn(txn)
        result: TxnResult = await self.propose(txn, request_size(txn), notes)
        return result

    def _start_proposal(self, proposal: PendingProposal) -> None:
        self._submit(proposal)

    @abstractmethod
    def _submit(self, proposal: PendingProposal) -> None:
        """Sends a proposal to the leader, or queues it in ``_unsent`` until there is a leader."""

    def _submit_unsent_proposals(self) -> None:
        unsent, self._unsent = self._unsent, deque()
        for proposal in unsent:
            if not proposal.future.done():
                self._submit(proposal)

    def _lacks_disk_space(self, directory: StoreDirectory, size: int) -> bool:
        """Returns whether too few members have disk space to commit a request of ``size`` bytes."""
        voters = self.voters
        full = 0
        for id_, storage in directory.storages.items():
            if storage.is_disk_full and id_ in voters:
                full += 1
        if full > (len(voters) - 1) // 2:
            return True
        return directory.would_leave_followers_no_space(self._bytes_in_flight + size)

    async def _check_storage_quota(self, member: Member, request: Request | ConfChange) -> None:
        """Raises NoSpaceError if the request would exceed the quota. Also activates the NOSPACE alarm, which
        stays active until a user disarms it.
        """
        if isinstance(request, ConfChange) or not member.machine.would_exceed_quota(request, self._quota):
            return
        alarm = Alarm(member.id, AlarmType.NOSPACE)
        if alarm not in member.machine.alarms and not self._alarming:
            self._alarming = True
            try:
                await self.activate_alarm(alarm)
            except (
                StoreError
            ) as error:  # the next request that exceeds the quota tries to raise the alarm again
                self._log.error("alarm could not be raised", error=str(error))
            finally:
                self._alarming = False
        raise NoSpaceError

    async def activate_alarm(self, alarm: Alarm) -> None:
        """Activates an alarm on all members by writing it to the Raft log."""
        if self._deferred is not None:
            self._deferred.end_pauses()
        self._log.error(Checked("alarm"), member=alarm.member, alarm=alarm.type.name)
        await self.propose(AlarmRequest(AlarmAction.ACTIVATE, alarm), 16)

    async def _wait_for_in_flight_slot(self) -> None:
        """Waits until the in-flight limits admit another request. Raises TooManyRequestsError after the
        request timeout.
        """
        last_sweep = self._sweeps + self._timeout_sweeps
        wait = self._capacity_waiters.append
        while (
            len(self._in_flight) >= self.config.max_in_flight or self._bytes_in_flight >= MAX_BYTES_IN_FLIGHT
        ):
            if self._sweeps >= last_sweep:
                raise TooManyRequestsError
            room: asyncio.Future[None] = self._loop.create_future()
            wait(room)
            await room
            wait = (
                self._capacity_waiters.appendleft
            )  # if another request took the free slot, wait again at the front of the queue

    def _wake_in_flight_slot_waiter(self) -> None:
        while self._capacity_waiters:
            room = self._capacity_waiters.popleft()
            if not room.done():
                room.set_result(None)
                return

    # ---- corruption checks

    @abstractmethod
    async def check_corruption(self, pause: float = HASH_PAUSE) -> tuple[int, ...]:
        """Compares the members' hashes and activates a CORRUPT alarm for each member that differs from the
        majority.

        Returns the IDs of the corrupt members. ``pause`` is the delay in seconds between hashing steps.
        """

    async def _run_corruption_checks(self) -> None:
        while True:
            await self._clock.sleep(self.config.corrupt_check)
            try:
                await self.check_corruption()
            except StoreError as error:  # no leader, or a concurrent compaction; the next check will retry
                self._log.warning("hashes of the members could not be compared", error=str(error))

    # ---- leadership and reads

    @property
    @abstractmethod
    def leader(self) -> int:
        """The leader's ID, or 0 if there is no leader."""

    @abstractmethod
    async def renew_lease(self, lease: int) -> int:
        """Renews a lease and returns its granted TTL in seconds. Raises LeaseNotFoundError."""

    @abstractmethod
    async def remaining_lease_ttl(self, lease: int) -> float:
        """Returns a lease's remaining TTL in seconds. Raises LeaseNotFoundError."""

    async def move_leader(self, target: int) -> None:
        """Transfers leadership to ``target``. Raises NotLeaderError, BadLeaderTransfereeError or
        RequestTimeoutError.
        """
        leader = self._leader
        if leader is None or leader.member is None:
            raise NotLeaderError(self.leader)
        if target == leader.id:
            return
        if target not in leader.member.node.conf_state.voters:
            raise BadLeaderTransfereeError(target)
        leader.submit(TransferLeadership(target))
        self._on_raft_activity()
        last_sweep = self._sweeps + self._timeout_sweeps
        while self.leader != target:
            if self._sweeps >= last_sweep or self._closed:
                raise RequestTimeoutError
            await self._wait_for_leader_change()

    @abstractmethod
    async def wait_for_readable_member(self) -> Member:
        """Returns a member for a linearizable read: one that has applied every write acknowledged before this
        call.

        Raises NoLeaderError if no leader is found within the request timeout. May also raise
        RequestTimeoutError or StoppedError.
        """

    @abstractmethod
    def get_linearizable_member_nowait(self) -> Member | None:
        """Returns a member for a linearizable read if one is available without waiting, otherwise None."""

    async def _wait_for_leader_change(self) -> None:
        """Waits until the leader may have changed, or until the next check for timed-out requests."""
        changed: asyncio.Future[None] = self._loop.create_future()
        self._changed.append(changed)
        self._on_raft_activity()
        await changed

    # ---- request timeouts and closing

    async def _run_request_timeout_loop(self) -> None:
        while True:
            await self.wait_until_raft_ticks_needed()
            await self._clock.sleep(SWEEP_INTERVAL_SECONDS)
            self._sweeps += 1
            for proposal in [each for each in self._in_flight if each.deadline <= self._sweeps]:
                self._proposals.forget(proposal)
                # Term 0 means that no leader accepted the proposal. NoLeaderError promises that it will never
                # be applied.
                proposal.set_result(RequestTimeoutError() if proposal.term else NoLeaderError())
            if self._unsent:
                self._submit_unsent_proposals()
            self._after_request_timeout_check()
            # Wake the callers that wait for a leader change, so that they can time out.
            self._wake_all_waiters()

    def _after_request_timeout_check(self) -> None:
        """A hook that is called after each periodic check for timed-out requests."""

    def _wake_all_waiters(self) -> None:
        waiting = [*self._changed, *self._capacity_waiters]
        self._changed = []
        self._capacity_waiters.clear()
        for waiter in waiting:
            if not waiter.done():
                waiter.set_result(None)

    async def aclose(self) -> None:
        """Fails all requests and watches with StoppedError. The caller is responsible for stopping the members."""
        self._closed = True
        if self._pumping is not None:
            self._pumping.cancel()
        await self._tasks.aclose()
        for proposal in self._in_flight:
            proposal.set_result(StoppedError())
        self.subscriptions.close()
        self._wake_all_waiters()
