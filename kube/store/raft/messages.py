"""Raft's messages and the records that members store, named after etcd-io/raft and the Raft paper.

The ``data`` of an entry can be any immutable object; raft never looks into it. Members in one process share
entries by reference. A transport between processes has to encode them.
"""

from enum import Enum
from typing import TypeAlias

import msgspec

NO_NODE = 0
"""No member has this id. It stands for "no leader" and "no vote"."""


# ---- stored -----------------------------------------------------------------------------------------------


class Entry(msgspec.Struct, frozen=True, array_like=True):
    """``size`` is in bytes and serves flow control. ``data`` is None in the first entry of a leader's term,
    and a ConfChange in an entry that changes the members.
    """

    term: int
    index: int
    data: object | None = None
    size: int = 0


class HardState(msgspec.Struct, frozen=True):
    """The state that must be in stable storage before a message that depends on it is sent (Raft figure 2).

    ``commit`` is a lower bound. It must still not be lost while the entries that it was stored with are kept:
    a member that forgot the commit of a configuration change would campaign in the old configuration, whose
    majorities may no longer overlap with those of the newest one.
    """

    term: int = 0
    vote: int = NO_NODE
    commit: int = 0


class ConfState(msgspec.Struct, frozen=True):
    """The members as of some index of the log, sorted. Learners receive the log but have no vote."""

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()

    @property
    def members(self) -> tuple[int, ...]:
        return tuple(sorted({*self.voters, *self.learners}))


class ConfChangeType(Enum):
    """ADD_NODE also turns a learner into a voter, and ADD_LEARNER_NODE a voter into a learner."""

    ADD_NODE = "add-node"
    REMOVE_NODE = "remove-node"
    UPDATE_NODE = "update-node"
    ADD_LEARNER_NODE = "add-learner-node"


class ConfChangeSingle(msgspec.Struct, frozen=True, array_like=True):
    """A change to the member ``node``. A shell rejects a committed change by setting ``node`` to NO_NODE."""

    type: ConfChangeType
    node: int


class ConfChange(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The ``data`` of an entry that changes the configuration (etcd-io/raft's ``ConfChangeV2``). ``context``
    belongs to the proposer and can be any immutable object.
    """

    changes: tuple[ConfChangeSingle, ...] = ()
    transition: str = "auto"
    """Always "auto", because joint configurations were never proposed. The field keeps its place in the
    encoded array, so that logs and peers of earlier versions stay readable."""
    context: object | None = None


class Snapshot(msgspec.Struct, frozen=True):
    """The state machine after the entry at ``index`` of ``term``. ``data`` can be any immutable object."""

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

    - ``pre``: this is a pre-vote (dissertation §9.6), and ``term`` is that of the election that may follow.
    - ``transfer``: the leader itself asked for this election (§3.10), so voters ignore its lease.
    - ``commit``, ``commit_term``: the index and term of the candidate's last committed entry.
    """

    last_index: int
    last_term: int
    pre: bool = False
    transfer: bool = False
    commit: int = 0
    commit_term: int = 0


class VoteResponse(_Message, frozen=True, tag=True):
    """A rejection carries the voter's last committed entry, as in raft-rs.

    The candidate may have that entry without knowing that it is committed. If the entry is the change that
    removed the voter from the configuration, the candidate no longer needs this vote.
    """

    rejected: bool
    pre: bool = False
    commit: int = 0
    commit_term: int = 0


class AppendEntries(_Message, frozen=True, tag=True):
    """``entries`` follow the entry at ``prev_index``, which must have the term ``prev_term`` (Raft §5.3)."""

    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int


class AppendResponse(_Message, frozen=True, tag=True):
    """The answer to an append.

    - ``index``: the follower's log matches the leader's up to here. If ``rejected``, this is the
      ``prev_index`` of the rejected append.
    - ``hint_index``, ``hint_term``: after a rejection, the last entry at which the two logs may still match
      (the optimisation at the end of Raft §5.3, as in etcd-io/raft).
    - ``unconfigured``: the follower has no configuration and the log alone can't supply it, so it needs a
      snapshot first, even one of an empty state machine.
    """

    index: int
    rejected: bool = False
    hint_index: int = 0
    hint_term: int = 0
    unconfigured: bool = False


class Heartbeat(_Message, frozen=True, tag=True):
    """``context`` is the number of the ReadIndex round that an answer confirms, or 0."""

    commit: int
    context: int = 0


class HeartbeatResponse(_Message, frozen=True, tag=True):
    context: int = 0


class InstallSnapshot(_Message, frozen=True, tag=True):
    """A whole snapshot in one message (Raft §7). The answer is an AppendResponse."""

    snapshot: Snapshot


class TimeoutNow(_Message, frozen=True, tag=True):
    """The leader asks the receiver to start an election immediately (Raft dissertation §3.10)."""


class ReadIndexRequest(_Message, frozen=True, tag=True):
    """A follower asks for a read index under a number of its choice, ``context`` (Raft dissertation §6.4)."""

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
    """The read requested under ``context`` is linearizable once the entry at ``index`` is applied."""

    context: int
    index: int
