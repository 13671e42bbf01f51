"""One member of the store. It ties together Raft, its storage, the transport and the state machine.

``Member.handle`` gives Raft a batch of inputs, and then works off Raft's output (``Ready``) in a fixed order: persist,
send, apply. So no vote or acknowledgement leaves before it is on disk. Two things may go first: a leader's new
entries, which followers then write in parallel, and committed entries that are on disk already. Applying notifies
the watches before it responds to the writers.

That work is a generator, so ``handle`` never blocks. In memory, it usually runs to its end at once. It pauses for a
disk sync, a large snapshot or a long run of entries. ``handle`` then returns True, and the caller must await
``fsync_and_resume_member``. Inputs that arrive meanwhile form the next batch, and share one sync.
"""

import random
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol, TypeAlias, cast

import msgspec
from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.concurrency.cost import items_per_time_slice
from kube.base.unpatched import asyncio
from kube.store.administration import MemberInfo
from kube.store.apply import StateMachine, StateSnapshot
from kube.store.errors import DiskFullError, StoreError
from kube.store.membership import to_noop_change
from kube.store.mvcc.kvstore import run_to_completion
from kube.store.proposals import PendingProposal, PendingProposals
from kube.store.raft.config import Config
from kube.store.raft.messages import (
    NO_NODE,
    AppendEntries,
    ConfChange,
    Entry,
    InstallSnapshot,
    RaftSnapshot,
    ReadState,
)
from kube.store.raft.raft import ProposalDroppedError, Raft, Role
from kube.store.raft.rawnode import RawNode, Ready
from kube.store.raft.storage import StableStorage
from kube.store.requests import LeaseRevokeRequest, only_removes_data, request_size
from kube.store.transport import Delivery, PeerUnreachable, RaftTransport, SnapshotDeliveryReport
from kube.store.wal.syncer import Syncer
lazy from kube.store.wal.storage import WalStorage

PRUNE_BATCHES = 100
"""After a compaction, old revisions are removed from memory in about this many batches."""
MAX_PRUNE_BATCH_SIZE = items_per_time_slice(1)
"""The maximum number of changes pruned in one batch."""
RESTORE_BATCH_SIZE = items_per_time_slice(1)
"""The number of key-value pairs restored from a snapshot per loop iteration."""
APPLY_BATCH_SIZE = items_per_time_slice(2)
"""The number of entries that a disk-backed member applies per loop iteration."""
ENTRY_BYTES = 64
"""The approximate size of a log entry, excluding its payload."""
VERSION_BYTES = 16
"""The approximate size of a key's version in a snapshot, excluding the key and value."""


class Tick(msgspec.Struct, frozen=True):
    """A Raft clock tick. ``counts`` says whether it advances the election timer; see
    ``StoreFrontend.should_advance_raft_tick``.
    """

    counts: bool = True


class StartElection(msgspec.Struct, frozen=True):
    """Start an election now."""


class TransferLeadership(msgspec.Struct, frozen=True):
    """Transfer leadership to ``target``, if this member is the leader."""

    target: int


class PruneCompactedRevisions(msgspec.Struct, frozen=True):
    """Asks a store member to free the next batch of old revisions after a compaction."""


Input: TypeAlias = (
    Delivery | PendingProposal | Tick | StartElection | TransferLeadership | PruneCompactedRevisions
)
InputHandlers: TypeAlias = Mapping[type, Callable[[Any], object]]


class MemberConfig(msgspec.Struct, frozen=True, kw_only=True):
    """A member's settings, in addition to its Raft settings.

    - ``snapshot_entries``: the number of entries between snapshots. A snapshot is taken earlier if the log
      exceeds ``snapshot_bytes``.
    - ``catch_up_entries``: the number of entries kept in the log after a snapshot, so that a slightly lagging
      follower does not need the snapshot.
    - ``prune_changes``: the minimum number of changes pruned per batch after a compaction.
    - ``min_lease_ttl``: the minimum lease TTL in seconds.
    - ``lease_extend``: the seconds by which a new leader extends every lease, normally one election timeout.
    """

    raft: Config
    snapshot_entries: int = 10_000
    snapshot_bytes: int = 64 << 20
    catch_up_entries: int = 5_000
    prune_changes: int = 500
    min_lease_ttl: int = 1
    lease_extend: float = 0.0


class MemberObserver(Protocol):
    """Receives notifications from a store member, at the end of each ``Member.handle`` call.

    ``on_members_changed``, ``on_snapshot_installed`` and ``on_reads_ready`` are not used if all members run
    in one process.
    """

    def on_leadership_changed(self, member: Member) -> None:
        """Called when the member gains or loses leadership, starts serving as leader, or learns of a
        different leader.
        """
        ...

    def on_proposals_dropped(self, proposals: Sequence[PendingProposal]) -> None:
        """Called with proposals that the member could not accept, for example because it is not the leader."""
        ...

    def on_watch_fanout_pending(self, member: Member) -> None:
        """Called when the member has postponed some watch events. The observer must call
        ``deliver_postponed_watch_events`` to deliver them.
        """
        ...

    def on_watch_sink_failed(self, error: Exception) -> None:
        """Called when a watch's sink has raised an exception, which closed the watch."""
        ...

    def on_members_changed(self, member: Member) -> None:  # noqa: ARG002  # used by subclasses
        """Called when ``machine.members`` has changed."""
        return

    def on_snapshot_installed(self, member: Member) -> None:  # noqa: ARG002  # used by subclasses
        """Called when the member has installed a snapshot, which replaces its ``machine``."""
        return

    def on_reads_ready(self, member: Member, contexts: Sequence[int]) -> None:  # noqa: ARG002  # used by subclasses
        """Called when the member can serve linearizable reads that were waiting. ``contexts`` are their IDs,
        as passed to ``node.read_index``.
        """
        return


def _is_large_snapshot(snapshot: RaftSnapshot) -> bool:
    """Returns whether the snapshot is so large that it must be restored incrementally, to let other tasks run."""
    data = snapshot.data
    return isinstance(data, StateSnapshot) and len(data.kv.bases) + len(data.kv.changes) > RESTORE_BATCH_SIZE


def _committed_entries_before(committed: list[Entry], entries: list[Entry]) -> list[Entry]:
    """Returns the committed entries that precede the new ``entries`` in the log, and so are already on disk."""
    if not entries or not committed or committed[-1].index < entries[0].index:
        return committed
    return committed[: max(0, entries[0].index - committed[0].index)]


def _keep_proposals_that_fit_on_disk(
    proposals: list[PendingProposal], disk: WalStorage
) -> list[PendingProposal]:
    """Returns the proposals that fit on the disk, and fails the rest with DiskFullError."""
    if (
        disk.has_disk_space_for(sum(proposal.size + ENTRY_BYTES for proposal in proposals))
        and not disk.is_disk_full
    ):
        return proposals
    fitting, size = [], 0
    for proposal in proposals:
        if only_removes_data(proposal.request) and disk.has_disk_space_for(
            size + proposal.size + ENTRY_BYTES
        ):
            fitting.append(proposal)
            size += proposal.size + ENTRY_BYTES
        else:
            proposal.set_result(DiskFullError(disk.path))
    return fitting


def _as_wal_storage(storage: StableStorage) -> WalStorage | None:
    """Returns the storage if it is disk-backed, otherwise None. Avoids ``isinstance`` so that in-memory
    stores never import the WAL.
    """
    return cast("WalStorage", storage) if getattr(storage, "is_on_disk", False) else None


async def fsync_and_resume_member(member: Member, syncer: Syncer) -> None:
    """Syncs the disk and resumes processing until the member can accept new inputs. Await this when
    ``handle`` returns True.

    Raises OSError if the disk fails. The member must then be stopped and its storage reopened.
    """
    unsettled = True
    while unsettled:
        disk = _as_wal_storage(member.storage)
        if disk is not None and disk.has_unsynced_writes:
            await disk.sync_to_disk(syncer)
        else:
            await asyncio.sleep(0)
        unsettled = member.resume_after_storage_sync()


class _ReportedState:
    """A member's state when it last notified its observer."""

    def __init__(self, machine: StateMachine, applied_term: int) -> None:
        self.role = Role.FOLLOWER
        self.leader = NO_NODE
        self.applied_term = applied_term
        self.machine = machine
        self.members = machine.members


class Member:
    """A Raft member. Between calls, these invariants hold:

    - ``machine`` is the result of the log up to ``applied_index``, whose entry has the term ``applied_term``.
      These entries are committed, and synced to this member's storage.
    - A snapshot from the leader replaces those three attributes at once, after it has been restored completely.
    - ``serving_term`` is Raft's term if the member ``leads`` and has applied an entry of that term, because it
      then has every acknowledged write. Otherwise it is 0.
    - The member is ``unsettled`` exactly while ``_work`` is suspended. It then accepts no inputs.
    """

    def __init__(
        self,
        config: MemberConfig,
        storage: StableStorage,
        *,
        transport: RaftTransport,
        proposals: PendingProposals,
        observer: MemberObserver,
        clock: Clock,
        rng: random.Random,
        handlers: InputHandlers | None = None,
    ) -> None:
        """Restores the state machine from the storage's snapshot. Log entries after the snapshot are applied
        again as Raft reports them committed.

        ``handlers`` maps additional input types to their handler functions.
        """
        self.config = config
        self.id = config.raft.id
        self.storage = storage
        self._transport = transport
        self._proposals = proposals
        self._observer = observer
        self._clock = clock
        self._disk = _as_wal_storage(storage)
        self._handlers = self._build_input_handlers(handlers or {})

        snapshot = storage.snapshot()
        self.machine = run_to_completion(self._restore_incrementally(snapshot))
        self.applied_index = snapshot.index
        self.applied_term = snapshot.term
        self.pruning = True
        """Whether compacted revisions may still be in memory. A ``PruneCompactedRevisions`` message frees them."""
        self._snapshot_due = snapshot.index + config.snapshot_entries
        """The applied index at which the next snapshot is taken."""

        self.node = RawNode(config.raft, storage, rng, applied=snapshot.index)
        self.raft: Raft = self.node.raft
        self.leads = False
        self.serving_term = 0
        self._reported = _ReportedState(self.machine, self.applied_term)

        self._work: Iterator[None] = iter(())
        """The latest run of ``_process_raft_ready``."""
        self.unsettled = False
        """Whether ``fsync_and_resume_member`` must be awaited before the member can handle more inputs."""
        self._confirmed_reads: list[ReadState] = []
        """ReadIndex requests that the leader has confirmed but whose index this member has not applied yet."""

    def _build_input_handlers(self, additional: InputHandlers) -> InputHandlers:
        """An input of any other type is a proposal, or a message for Raft."""
        handlers: dict[type, Callable[[Any], object]] = {
            Tick: self._handle_tick,
            PruneCompactedRevisions: self._prune_compacted_versions,
            StartElection: lambda _: self.node.campaign(),
            TransferLeadership: lambda wanted: self.node.transfer_leadership(wanted.target),
            PeerUnreachable: lambda report: self.node.report_unreachable(report.peer),
            SnapshotDeliveryReport: lambda report: self.node.report_snapshot(
                report.peer, delivered=report.delivered
            ),
            **additional,
        }
        if self._disk is not None:
            handlers[AppendEntries] = self._append_entries_if_disk_has_space
            handlers[InstallSnapshot] = self._install_snapshot_unless_disk_full
        return handlers

    def _restore_incrementally(self, snapshot: RaftSnapshot) -> Generator[None, None, StateMachine]:
        now, min_ttl = self._clock.monotonic, self.config.min_lease_ttl
        if isinstance(snapshot.data, StateSnapshot):
            return (
                yield from StateMachine.restore_incrementally(
                    snapshot.data, now, min_ttl, portion=RESTORE_BATCH_SIZE
                )
            )
        return StateMachine(now, min_ttl)

    # ---- input

    def handle(self, inputs: Iterable[Input]) -> bool:
        """Handles the inputs in order. All proposals among the inputs are appended to the Raft log as one
        batch.

        If this returns True, ``fsync_and_resume_member`` must be awaited before the next call.
        """
        if self.unsettled:
            raise AssertionError(f"member {self.id} is still working")
        proposals: list[PendingProposal] = []
        for each in inputs:
            if type(each) is PendingProposal:
                if each.owner is self and not each.future.done():
                    proposals.append(each)
            elif type(each) in self._handlers:
                self._handlers[type(each)](each)
            else:
                self.raft.step(each)  # type: ignore[arg-type]  # every other input has a handler
        dropped = self._propose(proposals) if proposals else None
        self._work = self._process_raft_ready()
        next(self._work, None)
        self._notify_observer_of_changes()
        if dropped:
            self._observer.on_proposals_dropped(dropped)
        return self.unsettled

    def resume_after_storage_sync(self) -> bool:
        """Continues the Raft processing that ``handle`` paused to wait for a disk sync. Returns True if the
        member must wait again.
        """
        next(self._work, None)
        self._notify_observer_of_changes()
        return self.unsettled

    def _notify_observer_of_changes(self) -> None:
        """Notifies the observer of changes since the last call."""
        raft = self.raft
        reported = self._reported
        if (
            raft.role is not reported.role
            or raft.leader != reported.leader
            or self.applied_term != reported.applied_term
        ):
            self._update_leadership()
        if self.machine is not reported.machine:
            reported.machine = self.machine
            self._observer.on_snapshot_installed(self)
        if self.machine.members is not reported.members:
            before = reported.members
            reported.members = self.machine.members
            # Compare by value, because restoring a snapshot creates a new table even if the members are the
            # same.
            if before != reported.members:
                self._observer.on_members_changed(self)
        watches = self.machine.watches
        if watches.failures:
            self.report_watch_failures()
        if watches.crowds:
            self._observer.on_watch_fanout_pending(self)

    def _propose(self, proposals: list[PendingProposal]) -> list[PendingProposal] | None:
        """Proposes a batch to Raft. Returns the proposals if Raft dropped them, otherwise None."""
        if self._disk is not None:
            proposals = _keep_proposals_that_fit_on_disk(proposals, self._disk)
            if not proposals:
                return None
        try:
            first = self.raft.propose([(proposal.request, proposal.size) for proposal in proposals])
        except ProposalDroppedError:
            return proposals
        self._proposals.record_log_positions(proposals, self.raft.term, first)
        return None

    def _append_entries_if_disk_has_space(self, message: AppendEntries) -> None:
        """Drops the message if the disk has no room for its entries. The leader treats this as message loss."""
        assert self._disk is not None
        entries = message.entries
        if not entries or self._disk.has_disk_space_for(sum(entry.size + ENTRY_BYTES for entry in entries)):
            self.raft.step(message)

    def _install_snapshot_unless_disk_full(self, message: InstallSnapshot) -> None:
        assert self._disk is not None
        if not self._disk.is_disk_full:
            self.raft.step(message)

    def _handle_tick(self, tick: Tick) -> None:
        if tick.counts:
            self.node.tick()
        if self._disk is not None and self._disk.is_disk_full:
            self._disk.has_disk_space_for(0)  # recheck, since space may have been freed
        if self.serving_term:
            expired = self.machine.lessor.collect_expired()
            full = self._disk is not None and self._disk.is_disk_full
            if expired and self.raft.role is Role.LEADER and not full:
                requests = [LeaseRevokeRequest(lease) for lease in expired]
                with suppress(ProposalDroppedError):  # the revocations are retried at a later tick
                    self.node.propose([(request, request_size(request)) for request in requests])

    def _prune_compacted_versions(self, _: PruneCompactedRevisions) -> None:
        kv = self.machine.kv
        base = kv.base_revision
        batch_size = max(
            self.config.prune_changes, min(kv.remaining_prune_work // PRUNE_BATCHES, MAX_PRUNE_BATCH_SIZE)
        )
        self.pruning = kv.prune(batch_size)
        if kv.base_revision != base:
            # Take a new snapshot, because the old snapshot still references the pruned key versions and keeps
            # them in memory.
            self._snapshot_due = self.applied_index

    # ---- processing Raft's output (Ready)

    def _process_raft_ready(self) -> Iterator[None]:
        """Takes each of Raft's batches of pending work (``Ready``) through three steps: persist, send, apply.

        At a ``yield``, ``fsync_and_resume_member`` syncs the disk or lets other tasks run.
        """
        storage = self.storage
        disk = self._disk
        resumed_at = self.applied_index
        while (ready := self.node.ready()) is not None:
            snapshot = ready.snapshot
            if snapshot is not None:
                storage.apply_snapshot(snapshot)
            if ready.must_sync:
                storage.save(ready.hard_state, ready.entries, must_sync=True)
            is_large = snapshot is not None and _is_large_snapshot(snapshot)
            must_wait = is_large or (disk is not None and disk.has_unsynced_writes)
            if must_wait:
                self.unsettled = True
                ready = self._send_and_apply_before_fsync(ready)
                yield
            if snapshot is not None:
                restored = yield from self._restore_leader_snapshot(snapshot)
            self.unsettled = False

            if ready.messages:
                self._transport.send(ready.messages)

            if snapshot is not None:
                self._install_raft_snapshot(snapshot, restored)
            if ready.committed:
                self._apply_committed_entries(ready.committed)
            if ready.read_states or self._confirmed_reads:
                self._unblock_reads_up_to_applied_index(ready.read_states)

            has_more = self.node.advance()
            if must_wait:  # other tasks have run, and may have given Raft more work
                resumed_at = self.applied_index
            elif not has_more:
                break
            elif disk is not None and self.applied_index - resumed_at >= APPLY_BATCH_SIZE:
                self.unsettled = True
                yield
                self.unsettled = False
                resumed_at = self.applied_index
        if self.applied_index >= self._snapshot_due or storage.log_size > self.config.snapshot_bytes:
            self._compact_log()

    def _send_and_apply_before_fsync(self, ready: Ready) -> Ready:
        """Does the part of a Ready's work that need not wait for the disk sync, and returns the rest.

        A leader sends its new entries now, so that followers write them in parallel. Committed entries that
        are already on disk are applied.
        """
        unsent = ready.messages
        if ready.early:
            self._transport.send(unsent)
            unsent = []
        synced = _committed_entries_before(ready.committed, ready.entries)
        if synced:
            self._apply_committed_entries(synced)
        return replace(ready, messages=unsent, committed=ready.committed[len(synced) :])

    def _restore_leader_snapshot(self, snapshot: RaftSnapshot) -> Generator[None, None, StateMachine]:
        """Yields between the batches of a large snapshot. The old state machine stays in use meanwhile."""
        batches = self._restore_incrementally(snapshot)
        if _is_large_snapshot(snapshot):
            return (yield from batches)
        return run_to_completion(batches)

    def _apply_committed_entries(self, entries: list[Entry]) -> None:
        """Applies committed entries, notifies the watches, and only then responds to the writers."""
        kv, watches = self.machine.kv, self.machine.watches
        compacted = kv.compact_revision
        results = self._execute_entries(entries)
        self.applied_index = entries[-1].index
        if watches.touched:
            watches.deliver_collected_events()
        for proposal, result in results:
            proposal.set_result(result)
        if kv.compact_revision != compacted:
            self.pruning = True

    def _execute_entries(self, entries: list[Entry]) -> list[tuple[PendingProposal, object]]:
        """Applies log entries to the state machine, and returns (proposal, result) pairs."""
        machine, proposals = self.machine, self._proposals
        watches, kv, apply, pending = machine.watches, machine.kv, machine.apply, proposals.pending
        results: list[tuple[PendingProposal, object]] = []
        try:
            for entry in entries:
                term, data = entry.term, entry.data
                if term != self.applied_term:
                    self.applied_term = term
                    proposals.retry_proposals_from_older_terms(term)
                if data is None:
                    continue
                result = self._apply_membership_change(data) if type(data) is ConfChange else apply(data)
                # The members in this process share ``pending``. Only the first to apply the entry finds the
                # proposal, so the client gets one response.
                proposal = pending.pop((term, entry.index), None) if pending else None
                if kv.journal:
                    watches.queue_events_for_new_changes(None if proposal is None else proposal.notes)
                if proposal is not None:
                    results.append((proposal, result))
        except Exception:
            # The clients have not received these results yet. Make the proposals pending again, so that
            # another member can respond when it applies the same entries.
            proposals.restore_pending_proposals(proposal for proposal, _ in results)
            raise
        return results

    def _apply_membership_change(self, change: ConfChange) -> tuple[MemberInfo, ...] | StoreError:
        """Applies a membership change. Returns the new members, or the error if the change was rejected."""
        machine = self.machine
        result = machine.apply_membership_change(change) if machine.members.members else ()
        self.node.apply_conf_change(to_noop_change(change) if isinstance(result, StoreError) else change)
        return result

    def _unblock_reads_up_to_applied_index(self, confirmed: list[ReadState]) -> None:
        applied = self.applied_index
        waiting = [*self._confirmed_reads, *confirmed]
        self._confirmed_reads = [read for read in waiting if read.index > applied]
        ready = [read.context for read in waiting if read.index <= applied]
        if ready:
            self._observer.on_reads_ready(self, ready)

    def report_watch_failures(self) -> None:
        """Reports exceptions raised by watch sinks to the observer."""
        watches = self.machine.watches
        failures, watches.failures = watches.failures, []
        for _, error in failures:
            self._observer.on_watch_sink_failed(error)

    def _install_raft_snapshot(self, snapshot: RaftSnapshot, restored: StateMachine) -> None:
        self.machine = restored
        self.applied_index, self.applied_term = snapshot.index, snapshot.term
        self._snapshot_due = snapshot.index  # this frees the files that the snapshot has made obsolete
        self.pruning = True
        self._proposals.fail_proposals_up_to_index(snapshot.index)

    def _compact_log(self) -> None:
        index = self.applied_index
        if index == self.storage.snapshot().index and index < self._snapshot_due:
            return  # nothing to compact: the log is long only because its entries are uncommitted
        conf = self.node.conf_state
        state = self.machine.snapshot()
        self.storage.save_snapshot(RaftSnapshot(index, self.applied_term, conf, state))
        if self._disk is not None:
            versions = len(state.kv.bases) + len(state.kv.changes)
            self._disk.reclaim_disk_space(self.machine.kv.size + versions * VERSION_BYTES)
        self._snapshot_due = index + self.config.snapshot_entries
        self.storage.compact(index - self.config.catch_up_entries)
        # If those entries are too large, keep only what followers lack, or they would need the snapshot.
        matched = sorted(progress.match for _, progress in self.raft.peers)
        for through in (*matched, index):
            if self.storage.log_size > self.config.snapshot_bytes // 2:
                self.storage.compact(min(through, index))

    # ---- leadership

    def _update_leadership(self) -> None:
        raft = self.raft
        other_leader = raft.leader != self._reported.leader
        self._reported.role = raft.role
        self._reported.leader = raft.leader
        self._reported.applied_term = self.applied_term
        leads = raft.role is Role.LEADER
        serving_term = raft.term if leads and self.applied_term == raft.term else 0
        if leads is self.leads and serving_term == self.serving_term:
            if other_leader:
                self._observer.on_leadership_changed(self)
            return
        self.leads, self.serving_term = leads, serving_term
        if serving_term:
            self.machine.lessor.promote(self.config.lease_extend)
        else:
            self.machine.lessor.demote()
        self._observer.on_leadership_changed(self)
