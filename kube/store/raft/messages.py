"""Raft's messages and the records that members store, named after etcd-io/raft and the Raft paper.

An entry's ``data`` can be any immutable object and is opaque to Raft. Members in one process share entries by
reference; a transport between processes has to encode them.
"""

from enum import Enum
from typing import TypeAlias

import msgspec

NO_NODE = 0
"""A reserved ID that means "no leader" or "no vote"."""


# ---- persistent state -------------------------------------------------------------------------------------


class Entry(msgspec.Struct, frozen=True, array_like=True):
    """A Raft log entry. ``size`` is in bytes and is used for flow control. ``data`` is None in the first
    entry of a leader's term, and a ConfChange in a membership change.
    """

    term: int
    index: int
    data: object | None = None
    size: int = 0


class HardState(msgspec.Struct, frozen=True):
    """The Raft state that must be persisted before sending any message that depends on it (Raft figure 2)."""

    term: int = 0
    vote: int = NO_NODE
    commit: int = 0
    """May lag on disk, but must be synced along with new log entries. Otherwise a restarted member could miss
    a committed membership change. The old set of voters could then elect it.
    """


class ConfState(msgspec.Struct, frozen=True):
    """The sorted member IDs at some log index. Learners receive the log but don't vote."""

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()

    @property
    def members(self) -> tuple[int, ...]:
        return tuple(sorted({*self.voters, *self.learners}))


class ConfChangeType(Enum):
    """The type of a Raft membership change. For an existing member, ADD_NODE promotes it to voter and
    ADD_LEARNER_NODE demotes it to learner.
    """

    ADD_NODE = "add-node"
    REMOVE_NODE = "remove-node"
    UPDATE_NODE = "update-node"
    ADD_LEARNER_NODE = "add-learner-node"


class ConfChangeSingle(msgspec.Struct, frozen=True, array_like=True):
    """One membership change, such as adding or removing a member."""

    type: ConfChangeType
    node: int
    """The member's ID. NO_NODE makes the change a no-op, which lets the application reject a committed
    change.
    """


class ConfChange(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The ``data`` of an entry that changes the configuration (etcd-io/raft's ``ConfChangeV2``). ``context``
    is opaque to Raft and can be any immutable object.
    """

    changes: tuple[ConfChangeSingle, ...] = ()
    transition: str = "auto"
    """Always "auto", because joint consensus is not used. The field remains so that older logs and peers stay
    compatible.
    """
    context: object | None = None


class RaftSnapshot(msgspec.Struct, frozen=True):
    """The state machine's state after applying the entry with this ``index`` and ``term``. ``data`` can be
    any immutable object.
    """

    index: int = 0
    term: int = 0
    conf: ConfState = ConfState()
    data: object | None = None


# ---- messages ---------------------------------------------------------------------------------------------


class _Message(msgspec.Struct, frozen=True, tag=True):
    to: int
    from_: int
    term: int


class RequestVote(_Message, frozen=True, tag=True):
    """A request for a vote (Raft §5.2).

    - ``pre``: this is a pre-vote (dissertation §9.6), and ``term`` is the term of the prospective election.
    - ``transfer``: the leader is handing over leadership (§3.10), so members vote even if they have
      recently heard from it.
    - ``commit``, ``commit_term``: the index and term of the candidate's last committed entry.
    """

    last_index: int
    last_term: int
    pre: bool = False
    transfer: bool = False
    commit: int = 0
    commit_term: int = 0


class VoteResponse(_Message, frozen=True, tag=True):
    """The response to a RequestVote."""

    rejected: bool
    pre: bool = False
    commit: int = 0
    """In a rejection, the voter's commit index, as in raft-rs. A candidate can learn from it that the voter's
    removal is committed. The candidate then no longer needs that vote.
    """
    commit_term: int = 0


class AppendEntries(_Message, frozen=True, tag=True):
    """``entries`` follow the entry at ``prev_index``, which must have the term ``prev_term`` (Raft §5.3)."""

    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int


class AppendResponse(_Message, frozen=True, tag=True):
    """The response to an AppendEntries.

    - ``index``: the follower's log matches the leader's up to this index. If ``rejected`` is set, this is the
      ``prev_index`` of the rejected append.
    - ``hint_index``, ``hint_term``: after a rejection, the last entry at which the two logs may still match
      (the optimization at the end of Raft §5.3, as in etcd-io/raft).
    - ``unconfigured``: the follower has no configuration and can't get one from the log, so it needs a
      snapshot first, even if the state machine is empty.
    """

    index: int
    rejected: bool = False
    hint_index: int = 0
    hint_term: int = 0
    unconfigured: bool = False


class Heartbeat(_Message, frozen=True, tag=True):
    """The leader's heartbeat. ``context`` identifies the pending ReadIndex requests that a response will
    confirm, or is 0 if there are none.
    """

    commit: int
    context: int = 0


class HeartbeatResponse(_Message, frozen=True, tag=True):
    context: int = 0


class InstallSnapshot(_Message, frozen=True, tag=True):
    """Carries a whole snapshot in one message (Raft §7). The follower replies with an AppendResponse."""

    snapshot: RaftSnapshot


class TimeoutNow(_Message, frozen=True, tag=True):
    """The leader asks the receiver to start an election immediately (Raft dissertation §3.10)."""


class ReadIndexRequest(_Message, frozen=True, tag=True):
    """A follower's request for a read index (Raft dissertation §6.4). ``context`` is a request ID that the
    follower chooses.
    """

    context: int


class ReadIndexResponse(_Message, frozen=True, tag=True):
    index: int
    context: int


Message: TypeAlias = (
    RequestVote
    | VoteResponse
    | AppendEntries
    | AppendResponse
    | Heartbeat
    | HeartbeatResponse
    | InstallSnapshot
    | TimeoutNow
    | ReadIndexRequest
    | ReadIndexResponse
)


class ReadState(msgspec.Struct, frozen=True):
    """The read identified by ``context`` is linearizable once the entry at ``index`` has been applied."""

    context: int
    index: int
