"""The Raft state machine of one member: its inputs, and the table of message handlers for each role.

The inputs are ``step`` (a message from a peer), ``tick``, ``propose``, ``read_index``, ``campaign`` and the
``report_*`` methods. Outputs accumulate in ``messages`` and ``read_states`` until a Ready takes them. The
algorithm follows the Raft paper (Ongaro and Ousterhout), with the dissertation's pre-vote, check-quorum,
ReadIndex, membership changes and leadership transfer. The structure follows etcd-io/raft.
"""

from collections.abc import Callable, Sequence
from typing import Any, ClassVar

from kube.store.raft import election, follower, reads, replication
from kube.store.raft.messages import (
    NO_NODE,
    AppendEntries,
    AppendResponse,
    Entry,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    Message,
    ReadIndexRequest,
    ReadIndexResponse,
    RequestVote,
    TimeoutNow,
    VoteResponse,
)
from kube.store.raft.progress import ProgressState
from kube.store.raft.state import TRANSITIONS, ProposalDroppedError, RaftState, Role

__all__ = ["TRANSITIONS", "ProposalDroppedError", "Raft", "Role"]

_LEADER = Role.LEADER
_Handlers = dict[type, Callable[[Any, Any], None]]

_LEADER_MESSAGE_HANDLERS: _Handlers = {
    AppendEntries: follower.on_append,
    Heartbeat: follower.on_heartbeat,
    InstallSnapshot: follower.on_snapshot,
}
_CANDIDATE_HANDLERS: _Handlers = {
    RequestVote: election.on_request_vote,
    VoteResponse: election.on_vote_response,
    **_LEADER_MESSAGE_HANDLERS,
}


class Raft(RaftState):
    __slots__ = ()

    HANDLERS: ClassVar[dict[Role, _Handlers]] = {
        Role.FOLLOWER: {
            RequestVote: election.on_request_vote,
            ReadIndexResponse: follower.on_read_index_response,
            TimeoutNow: election.on_timeout_now,
            **_LEADER_MESSAGE_HANDLERS,
        },
        Role.PRE_CANDIDATE: _CANDIDATE_HANDLERS,
        Role.CANDIDATE: _CANDIDATE_HANDLERS,
        Role.LEADER: {
            RequestVote: election.on_request_vote,
            AppendResponse: replication.on_append_response,
            HeartbeatResponse: replication.on_heartbeat_response,
            ReadIndexRequest: reads.on_read_index_request,
        },
    }

    # ---- inputs

    def tick(self) -> None:
        self.election_elapsed += 1
        if self.role is Role.LEADER:
            self.heartbeat_elapsed += 1
            if self.config.thrifty:
                replication.broadcast_deferred_entries(self)
            if self.election_elapsed >= self.config.election_ticks:
                self.election_elapsed = 0
                if self.config.check_quorum and not election.check_quorum_active(self):
                    self.become_follower(self.term, NO_NODE)
                    return
                if self.transferee:
                    # The target did not take over in time, so abort the leadership transfer (dissertation
                    # §3.10).
                    self.transferee = NO_NODE
            if self.heartbeat_elapsed >= self.config.heartbeat_ticks:
                self.heartbeat_elapsed = 0
                reads.broadcast_heartbeat(self, self.reads.last_heartbeat_round)
        elif self.urged:
            self.urged = False
            election.campaign(self, transfer=True)
        elif self.election_elapsed >= self.election_timeout:
            # Don't reset the election timer here. A member may refuse to vote until its timer expires. If it
            # can't campaign either, the resets could block every election.
            election.campaign(self)

    def campaign(self) -> None:
        """Starts an election if this member is eligible (see ``election.campaign``)."""
        election.campaign(self)

    def propose(self, items: Sequence[tuple[object, int]]) -> int:
        """Appends a batch of entries, one for each (data, size in bytes) pair. Returns the index of the first
        entry. The index is valid only in the current term.

        Configuration changes go through ``RawNode.propose_conf_change`` instead. Raises ProposalDroppedError.
        """
        if self.role is not _LEADER:
            raise ProposalDroppedError(self.leader)
        if self.transferee:
            raise ProposalDroppedError(self.id, "leadership is being transferred")
        log, term, config = self.log, self.term, self.config
        prev, prev_term = log.last_index, log.last_term
        first = prev + 1
        count = len(items)
        entries: tuple[Entry, ...]
        if count == 1:
            ((data, size),) = items
            entries = (Entry(term, first, data, size),)
            whole = True
        else:
            entries = tuple(Entry(term, at, data, size) for at, (data, size) in enumerate(items, first))
            size = sum([entry.size for entry in entries])
            whole = count <= config.max_entries_per_message and size <= config.max_size_per_message
        if self.uncommitted_size + size > config.max_uncommitted_size:
            tail = replication.uncommitted_size(self)
            if tail and tail + size > config.max_uncommitted_size:
                raise ProposalDroppedError(self.id, f"{tail} bytes are uncommitted")
        self.uncommitted_size += size
        last = prev + count
        log.extend(entries, last, term)
        committed, thrifty, needed = log.committed, config.thrifty, self.needed
        if thrifty:
            self.deferred_size += size
            if self.deferred_size >= config.thrifty_bytes:
                self.deferred_size = 0
                self.announced_commit = committed
                needed = len(self.peers)
            elif committed - self.announced_commit >= thrifty:
                self.announced_commit = committed
            committed = self.announced_commit
        for member, progress in self.peers:
            if thrifty:
                if needed <= 0 and last < progress.next + thrifty:
                    continue
                needed -= progress.match == prev and member in self.matched
            if whole and progress.next == first and not progress.paused:
                # All followers that are up to date share the same tuple of entries.
                self.messages.append(
                    AppendEntries(member, self.id, term, prev, prev_term, entries, committed)
                )
                progress.record_sent(last, count, size, committed)
            else:
                replication.send_append(self, member, progress)
        return first

    def read_index(self, context: int) -> bool:
        """Requests a read index. A ReadState with ``context`` is produced later, unless leadership is lost
        first.

        Returns False if no leader is known or too many reads are pending.
        """
        if self.role is Role.LEADER:
            return reads.start_read_index(self, self.id, context)
        if self.leader == NO_NODE:
            return False
        self.messages.append(ReadIndexRequest(self.leader, self.id, self.term, context))
        return True

    def step(self, message: Message) -> None:
        term = message.term
        if term != self.term:
            if term < self.term:
                self._step_older_term(message)
                return
            if not self._step_newer_term(message):
                return
        handler = self.handlers.get(type(message))
        if handler is not None:
            handler(self, message)

    def report_unreachable(self, peer: int) -> None:
        """Records that the last message to ``peer`` was not delivered."""
        progress = self.progress.get(peer)
        if progress is not None and progress.state is ProgressState.REPLICATE:
            progress.become_probe()
            if self.config.thrifty:
                replication.broadcast_deferred_entries(self, but=peer)

    def report_snapshot(self, peer: int, *, delivered: bool) -> None:
        progress = self.progress.get(peer)
        if progress is None or progress.state is not ProgressState.SNAPSHOT:
            return
        if not delivered:
            progress.pending_snapshot = 0
        progress.become_probe()
        progress.paused = True  # send no entries until the follower answers the snapshot or a heartbeat

    # ---- terms (Raft §5.1)

    def _step_newer_term(self, message: Message) -> bool:
        """Handles a message with a newer term. Returns whether the message should still be passed to its handler."""
        if isinstance(message, RequestVote):
            if self.in_lease() and not message.transfer:
                return False  # ignore vote requests while in contact with the current leader
            if message.pre:
                return True  # a pre-vote request does not change the term
        elif isinstance(message, VoteResponse) and message.pre and not message.rejected:
            return True  # a granted pre-vote only echoes the proposed term, so don't adopt that term
        leads = isinstance(message, (AppendEntries, Heartbeat, InstallSnapshot))
        self.become_follower(message.term, message.from_ if leads else NO_NODE)
        return True

    def _step_older_term(self, message: Message) -> None:
        if isinstance(message, (AppendEntries, Heartbeat, InstallSnapshot)):
            # The sender is an outdated leader. With pre-vote or leader leases, it might otherwise never learn
            # the current term. Respond with the current term, so that it steps down.
            self.messages.append(AppendResponse(message.from_, self.id, self.term, 0))
        elif isinstance(message, RequestVote) and message.pre:
            election.reject_vote(self, message)
