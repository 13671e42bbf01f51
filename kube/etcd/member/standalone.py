"""Handles client requests in a process that runs one store member, whose peers run elsewhere.

Any member accepts any request, and watches are served locally. The other requests reach the leader in three ways:

- A proposal is forwarded in a batch. The leader replies only with its place in the log, and the proposal completes
  when the local member applies that entry. Without a leader, proposals wait for one.
- A linearizable read asks for the leader's commit index, and waits until the local member has applied that far.
- What only the leader knows, such as a lease's remaining time, is a ``Question``. Those are safe to repeat.

Only the member's actor may change Raft's state. So this class puts its requests into that mailbox, and gives the
member handlers for them (``start_member``).
"""

import random
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.etcd.member.forwarding import ProposalForwarder, handle_forwarded_batch
from kube.etcd.member.linearizable import LinearizableReads
from kube.etcd.member.questions import PeerRequestClient
from kube.etcd.peer.messages import (
    Answer,
    Ask,
    Forward,
    Forwarded,
    HashAt,
    LeaseRemaining,
    LeaseRenew,
    PromoteMember,
    Question,
    serialize_error,
)
from kube.etcd.peer.network import PeerDisconnected, PeerNetwork
from kube.store.administration import Alarm, AlarmType, HashKV, MemberInfo
from kube.store.apply import StateMachine
from kube.store.config import StoreConfig
from kube.store.corruption import find_divergent_members
from kube.store.errors import (
    CompactedError,
    LearnerNotReadyError,
    LeaseNotFoundError,
    MemberNotLearnerError,
    NoLeaderError,
    NoSpaceError,
    NotEnoughStartedMembersError,
    NotLeaderError,
    RequestTimeoutError,
    StoppedError,
    StoreError,
    TooManyRequestsError,
)
from kube.store.front import HASH_PAUSE, SWEEP_INTERVAL_SECONDS, MemberWithStorage, StoreFrontend
from kube.store.member import ENTRY_BYTES, Input, Member, StartElection, TransferLeadership
from kube.store.membership import LEARNER_READY_FRACTION, MemberTable
from kube.store.mvcc.hashing import IncrementalKeySpaceHasher
from kube.store.proposals import PendingProposal
from kube.store.raft.confchange import ConfChangeError
from kube.store.raft.config import Config
from kube.store.raft.messages import (
    ConfChange,
    ConfChangeSingle,
    ConfChangeType,
    ConfState,
    HardState,
    RaftSnapshot,
)
from kube.store.raft.raft import ProposalDroppedError
from kube.store.raft.storage import MemoryStorage, StableStorage
from kube.store.requests import MemberAttributes, only_removes_data, request_size
from kube.store.wal.directory import StoreDirectory
from kube.store.wal.storage import WalStorage

CHANGE_BYTES = 256
"""The approximate size in bytes of a membership change in the log."""


STEP_DOWN_INTERVAL = 10.0
"""The minimum interval between leadership transfers caused by a full disk."""
PUBLISH_RETRY_INTERVAL = 1.0
HASH_TIMEOUT = 60.0
"""How many seconds a peer may take to hash its key space."""


class QueuedReadIndexRequest(msgspec.Struct, frozen=True):
    context: int


class QueuedConfChangeProposal(msgspec.Struct, frozen=True, eq=False):
    proposal: PendingProposal


def initial_snapshot(table: MemberTable) -> RaftSnapshot:
    """Returns the snapshot that every member of a new store starts with. It holds the initial member list."""
    machine = StateMachine(lambda: 0.0)
    machine.members = table
    voters = tuple(each.id for each in table.members if not each.is_learner)
    learners = tuple(each.id for each in table.members if each.is_learner)
    # The snapshot replaces log entry 1. A member that joins later must then fetch a snapshot, and so learns
    # the member list.
    return RaftSnapshot(1, 1, ConfState(voters, learners), machine.snapshot())


def create_memory_storage(table: MemberTable) -> MemoryStorage:
    """Returns in-memory storage for a member. ``table`` is empty if the member is joining an existing store."""
    storage = MemoryStorage(())
    if table.members:
        storage.apply_snapshot(initial_snapshot(table))
        storage.save(HardState(term=1, commit=1), [], must_sync=True)
    return storage


class MemberClientRequestHandler(StoreFrontend):
    """Handles client requests for the local member ``id``. ``on_removed`` is called when the member is
    removed from the cluster, and should stop it.
    """

    def __init__(
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        *,
        member: int,
        cluster: int,
        network: PeerNetwork,
        storage: StableStorage | None = None,
        directory: StoreDirectory | None = None,
        on_removed: Callable[[], None] = lambda: None,
    ) -> None:
        """Must be called on a running event loop. Pass either ``storage`` or ``directory`` to hold the
        member's log. Raises ValueError if ``config.replicas`` is not 1.
        """
        if config.replicas != 1:
            raise ValueError(
                f"a member in its own process is one replica, not {config.replicas}: the others run in "
                "other processes"
            )
        kept = storage if directory is None else directory.storages[member]
        assert kept is not None
        self._local_replica = MemberWithStorage(member, kept)
        super().__init__(config, clock, rng, network, directory, [self._local_replica], cluster)
        self.id = member
        self._network = network
        self._on_removed = on_removed
        self._removed = False
        self._stays_until = float("-inf")
        first = rng.getrandbits(62)
        self._forwarding = ProposalForwarder(
            member, network.send_message, self._proposals, self._requeue_proposals, first
        )
        self._to_forward: list[PendingProposal] = []
        self._questions = PeerRequestClient(member, network.send_message, first)
        self._reads = LinearizableReads(self._request_read_index, first)
        self._raft_leader = 0
        data = kept.snapshot().data
        self.voters = ()
        self.table = MemberTable(getattr(data, "members", ()), getattr(data, "removed_members", ()))
        self._set_member_table(self.table)
        if config.corrupt_check > 0:
            self._tasks.start(self._run_corruption_checks(), name="corrupt-check")

    # ---- the member

    def start_member(self, id_: int, submit: Callable[[Input], bool]) -> Member:
        config = self.config
        # Separate processes don't tick together, so half the usual jitter prevents most split votes, and
        # shortens a failover.
        raft = Config(
            id=id_,
            election_ticks=config.election_ticks,
            election_jitter=0.5,
            heartbeat_ticks=config.heartbeat_ticks,
        )
        handlers: dict[type, Callable[[Any], object]] = {
            QueuedReadIndexRequest: self._handle_read_index_request,
            QueuedConfChangeProposal: self._propose_conf_change,
            Forward: self._handle_forwarded_proposals,
            Forwarded: self._handle_forward_response,
            Question: self._handle_peer_request,
            Answer: self._questions.handle_response,
            PeerDisconnected: self._on_peer_disconnected,
        }
        member = self.measured = self._create_member(
            self._local_replica, raft, config.snapshot_entries, handlers
        )
        self._local_replica.submit = submit
        self._set_member_table(member.machine.members)
        self._transport.attach(id_, submit)
        self.subscriptions.move_to_member(member.machine.watches)
        if member.node.conf_state.voters == (id_,):
            submit(StartElection())
        return member

    def _put_in_member_mailbox(
        self, wanted: PendingProposal | QueuedReadIndexRequest | QueuedConfChangeProposal
    ) -> bool:
        """Queues a request for the local Raft member. Returns False if it could not be queued."""
        return self._local_replica.submit(wanted)  # type: ignore[arg-type]  # the member's handler also accepts this request type

    @property
    def _member(self) -> Member:
        """The local member. Raises StoppedError if it is not running."""
        if self._local_replica.member is None:
            raise StoppedError
        return self._local_replica.member

    @property
    def applied_index(self) -> int:
        """The local member's applied index, or 0 if it is not running."""
        return 0 if self._local_replica.member is None else self._local_replica.member.applied_index

    @property
    def members(self) -> tuple[MemberInfo, ...]:
        return self.table.members

    async def publish_attributes(self, name: str, client_urls: tuple[str, ...]) -> None:
        """Publishes this member's name and client URLs through the log, so that peers know it has started.
        Retries until it succeeds (etcd's ``publishV3``).
        """
        request = MemberAttributes(self.id, name, client_urls)
        while True:
            own = [each for each in self.table.members if each.id == self.id]
            if own and own[0].name == name and own[0].client_urls == client_urls:
                return
            try:
                await self.propose(request, request_size(request))
                return
            except StoreError as error:
                self._log.info("the member's name could not be published yet", reason=str(error))
            await self._clock.sleep(PUBLISH_RETRY_INTERVAL)

    @property
    def leader(self) -> int:
        return self._raft_leader

    # ---- callbacks from the member

    def _update_leader(self) -> None:
        member = self.measured = self._local_replica.member
        leader = 0 if member is None else member.raft.leader
        if leader != self._raft_leader:
            self._raft_leader = leader
            if member is not None:
                term = member.raft.term
                self._log.info("leader", member=f"{self.id:x}", leader=f"{leader:x}", term=term)
                self._reads.resend_request()
        self._leader = self._local_replica if member is not None and member.leads else None
        self.serving = member if member is not None and member.serving_term else None
        if leader:
            self._submit_unsent_proposals()
        self._wake_all_waiters()

    def on_members_changed(self, member: Member) -> None:
        self._set_member_table(member.machine.members)

    def on_snapshot_installed(self, member: Member) -> None:
        self._proposals.retry_proposals_from_older_terms(member.applied_term)
        self.subscriptions.move_to_member(member.machine.watches)

    def on_reads_ready(self, member: Member, contexts: Sequence[int]) -> None:
        for context in contexts:
            self._reads.on_read_index_ready(context, member)

    def _set_member_table(self, table: MemberTable) -> None:
        if not table.members:
            return  # a joining member does not know its peers yet
        self.table = table
        self.voters = tuple(each.id for each in table.voters)
        self._network.set_members(table)
        if self.id in table.removed and not self._removed:
            self._removed = True
            self._log.warning("this member was removed from the cluster", member=f"{self.id:x}")
            self._on_removed()

    # ---- proposals

    def _submit(self, proposal: PendingProposal) -> None:
        leader = self._raft_leader
        if self._closed:
            proposal.set_result(StoppedError())
        elif not leader:
            proposal.owner = None
            self._unsent.append(proposal)
        elif leader == self.id:
            self._submit_locally(proposal)
        else:
            proposal.owner = None
            if not self._to_forward:
                self._loop.call_soon(self._forward_pending_proposals)
            self._to_forward.append(proposal)

    def _submit_locally(self, proposal: PendingProposal) -> None:
        proposal.owner = self._local_replica.member
        wanted = QueuedConfChangeProposal(proposal) if isinstance(proposal.request, ConfChange) else proposal
        if not self._put_in_member_mailbox(wanted):
            proposal.owner = None
            self._unsent.append(proposal)

    def _forward_pending_proposals(self) -> None:
        proposals, self._to_forward = self._to_forward, []
        waiting = [proposal for proposal in proposals if not proposal.future.done()]
        leader, member = self._raft_leader, self._local_replica.member
        if leader in {0, self.id} or member is None:
            for proposal in waiting:
                self._submit(proposal)
        else:
            self._forwarding.send(waiting, leader, member.raft.term)

    def _requeue_proposals(self, proposals: Sequence[PendingProposal]) -> None:
        """Queues proposals to be retried on the next leader change or periodic check."""
        self._unsent.extend(proposals)

    def _handle_forward_response(self, response: Forwarded) -> None:
        member = self._member
        self._forwarding.handle_response(response, member.applied_index, member.applied_term)

    def _handle_forwarded_proposals(self, forward: Forward) -> None:
        """Handles a batch of proposals from a follower. The response is sent immediately, so that it arrives
        before the new log entries.
        """
        if self._has_disk_space(forward.items):
            response = handle_forwarded_batch(self._member.node, forward)
        else:
            refusal = serialize_error(NoSpaceError())
            response = Forwarded(forward.from_, self.id, forward.number, 0, refusal)
        self._network.send_message(response)

    def _has_disk_space(self, items: Sequence[tuple[object, int]]) -> bool:
        """Returns whether the disk has room for the requests. When it is nearly full, the remaining space is
        reserved for deletions.
        """
        storage = self._local_replica.storage
        if not isinstance(storage, WalStorage):
            return True
        fits = storage.has_disk_space_for(sum([size + ENTRY_BYTES for _, size in items]))
        return fits and (not storage.is_disk_full or all(only_removes_data(request) for request, _ in items))

    def _propose_conf_change(self, wanted: QueuedConfChangeProposal) -> None:
        proposal, member = wanted.proposal, self._member
        if proposal.owner is not member or proposal.future.done():
            return
        assert isinstance(proposal.request, ConfChange)
        if not self._has_disk_space([(proposal.request, proposal.size)]):
            proposal.set_result(NoSpaceError())
            return
        try:
            index = member.node.propose_conf_change(proposal.request, proposal.size)
        except ProposalDroppedError:
            self._requeue_proposals([proposal])
        except ConfChangeError as error:
            self._log.warning("a membership change was rejected", reason=str(error))
            proposal.set_result(TooManyRequestsError())
        else:
            self._proposals.record_log_positions([proposal], member.raft.term, index)

    def _on_peer_disconnected(self, lost: PeerDisconnected) -> None:
        self._forwarding.on_peer_disconnected(lost.peer)
        self._questions.on_peer_disconnected(lost.peer)
        if lost.peer == self._raft_leader:
            self._reads.resend_request()

    # ---- reads

    def get_linearizable_member_nowait(self) -> Member | None:
        """Returns the local member if it is the only voter, and None otherwise. A sole voter can serve
        linearizable reads without a read index.
        """
        member = self.serving
        if member is None or member.node.conf_state.voters != (self.id,):
            return None
        return member

    async def wait_for_readable_member(self) -> Member:
        """Returns the local member once it is safe for a linearizable read."""
        member = self.get_linearizable_member_nowait()
        if member is not None:
            return member
        if self._closed:
            raise StoppedError
        return await self._reads.wait_for_read_index(self._timeout_sweeps)

    def _request_read_index(self, context: int) -> bool:
        return self._put_in_member_mailbox(QueuedReadIndexRequest(context))

    def _handle_read_index_request(self, wanted: QueuedReadIndexRequest) -> None:
        # If there is currently no leader, this request is retried once a leader is elected.
        self._member.node.read_index(wanted.context)

    # ---- leader-only operations

    async def renew_lease(self, lease: int) -> int:
        return int(await self._call_leader(LeaseRenew(lease)))

    async def remaining_lease_ttl(self, lease: int) -> float:
        return float(await self._call_leader(LeaseRemaining(lease)))

    async def promote_learner(self, member: int) -> None:
        """Asks the leader to promote a learner to a voter. Raises the same errors as
        ``StandaloneStore.promote_member``.
        """
        members = (await self.wait_for_readable_member()).machine.members.members
        was_learner = any(each.id == member and each.is_learner for each in members)
        try:
            await self._call_leader(PromoteMember(member))
        except MemberNotLearnerError:
            # If the member was a learner, the error only means that an earlier attempt succeeded.
            if not was_learner:
                raise

    async def _call_leader(self, ask: Ask) -> float | int:
        """Sends a request to the leader, retrying until the timeout. Every type of request sent this way is
        safe to repeat.
        """
        last_sweep = self._sweeps + self._timeout_sweeps
        while True:
            leader = self._raft_leader
            try:
                if leader == self.id:
                    return await self._execute_peer_request_locally(ask)
                if leader:
                    seconds = max(
                        SWEEP_INTERVAL_SECONDS, (last_sweep - self._sweeps) * SWEEP_INTERVAL_SECONDS
                    )
                    return await self._questions.request(leader, ask, seconds) or 0
            except NotLeaderError, RequestTimeoutError:
                if self._sweeps >= last_sweep:
                    raise
            if self._closed:
                raise StoppedError
            if self._sweeps >= last_sweep:
                raise NoLeaderError
            await self._wait_for_leader_change()

    def _handle_peer_request(self, question: Question) -> None:
        self._tasks.start(self._respond_to_peer(question), name="answer")

    async def _respond_to_peer(self, question: Question) -> None:
        value: float | int | None = None
        error = None
        try:
            value = await self._execute_peer_request_locally(question.ask)
        except StoreError as raised:
            error = serialize_error(raised)
        self._network.send_message(Answer(question.from_, self.id, question.number, value, error))

    async def _execute_peer_request_locally(self, ask: Ask) -> float | int:
        """Executes a peer's request on the local member. All requests except HashAt require this member to be
        the leader. Raises NotLeaderError or the operation's own errors.
        """
        if isinstance(ask, HashAt):
            made = await self._hash_at_revision(ask.revision, HASH_PAUSE)
            if made.compact_revision != ask.compact_revision:
                raise CompactedError(ask.compact_revision, made.compact_revision)
            return made.hash
        member = await self.wait_for_readable_member()
        if not member.serving_term:
            raise NotLeaderError(self._raft_leader)
        match ask:
            case LeaseRenew(lease):
                return member.machine.lessor.renew(lease)
            case LeaseRemaining(lease):
                if lease not in member.machine.lessor:
                    raise LeaseNotFoundError(lease)
                return member.machine.lessor.remaining_ttl(lease)
            case PromoteMember(learner):
                await self._promote_learner_as_leader(learner)
                return 0

    # ---- corruption check

    async def check_corruption(self, pause: float = HASH_PAUSE) -> tuple[int, ...]:
        """On the leader, compares all members' hashes as etcd does, and returns the corrupt members.
        Unresponsive and lagging members are skipped.
        """
        member = self._local_replica.member
        if member is None or not member.serving_term:
            return ()
        own = await self._hash_at_revision(member.machine.kv.revision, pause)
        hashes = {self.id: own}
        for peer in self.table.members:
            if peer.id != self.id:
                try:
                    ask = HashAt(own.revision, own.compact_revision)
                    response = await self._questions.request(peer.id, ask, HASH_TIMEOUT)
                except StoreError:
                    continue
                hashes[peer.id] = HashKV(int(response or 0), own.revision, own.compact_revision)
        corrupt = find_divergent_members(hashes)
        for each in corrupt:
            await self.activate_alarm(Alarm(each, AlarmType.CORRUPT))
        return corrupt

    async def _hash_at_revision(self, revision: int, pause: float) -> HashKV:
        """Hashes the local key space at ``revision``. Raises CompactedError, or FutureRevisionError if this
        member is behind.
        """
        making = IncrementalKeySpaceHasher(self._member.machine.kv, revision)
        while (made := making.step()) is None:
            await self._clock.sleep(pause)
        return made

    async def _promote_learner_as_leader(self, learner: int) -> None:
        """Promotes a learner to a voter. Runs on the leader.

        Raises MemberNotFoundError, MemberNotLearnerError, LearnerNotReadyError or
        NotEnoughStartedMembersError.
        """
        member = self._member
        change = ConfChange((ConfChangeSingle(ConfChangeType.ADD_NODE, learner),))
        member.machine.members.validate_change(change)
        status = {each.id: each.match for each in member.node.status().progress}
        if status.get(learner, 0) < LEARNER_READY_FRACTION * status.get(self.id, 0):
            raise LearnerNotReadyError(learner)
        if not member.machine.members.can_promote_learner():
            raise NotEnoughStartedMembersError
        await self.propose(change, CHANGE_BYTES)

    # ---- periodic work and shutdown

    def _after_request_timeout_check(self) -> None:
        self._reads.retry_or_fail_timed_out_reads(
            NoLeaderError if not self._raft_leader else RequestTimeoutError
        )
        self._forwarding.drop_abandoned_batches()
        self._step_down_if_disk_full()

    def _step_down_if_disk_full(self) -> None:
        """Transfers leadership if this leader's disk is full, because it would otherwise reject all writes.
        Transfers are rate-limited, in case the other members' disks are full too.
        """
        now = self._clock.monotonic()
        if not self._is_disk_full() or now < self._stays_until:
            return
        target = self._pick_next_leader()
        if target:
            self._stays_until = now + STEP_DOWN_INTERVAL
            self._log.warning("the disk is full: leadership is being transferred", to=f"{target:x}")
            self._local_replica.submit(TransferLeadership(target))

    def _is_disk_full(self) -> bool:
        storage = self._local_replica.storage
        return isinstance(storage, WalStorage) and storage.is_disk_full

    def _pick_next_leader(self) -> int:
        """Returns the connected voter with the longest log, or 0 if there is no such voter or this member is
        not the leader.
        """
        member = self._local_replica.member
        if member is None or not member.leads:
            return 0
        voters = member.node.conf_state.voters
        progress = [
            each for each in member.node.status().progress if each.id != self.id and each.id in voters
        ]
        active = [each for each in progress if self._network.active_since(each.id) is not None]
        return max(active, key=lambda each: each.match).id if active else 0

    async def hand_over_leadership(self, seconds: float) -> None:
        """Call this before stopping. If this member is the leader, transfers leadership to the voter with the
        longest log and waits up to ``seconds``.
        """
        target = self._pick_next_leader()
        if not target:
            return
        self._local_replica.submit(TransferLeadership(target))
        try:
            async with asyncio.timeout(seconds):
                while self._raft_leader == self.id:
                    await self._wait_for_leader_change()
        except TimeoutError:
            self._log.warning("leadership was not transferred in time", to=f"{target:x}")

    async def aclose(self) -> None:
        self._reads.fail_all(StoppedError)
        self._questions.fail_all(StoppedError)
        await super().aclose()
