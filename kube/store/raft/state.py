"""The state of one Raft member, and the transitions between its roles.

The functions that operate on this state are in ``election``, ``follower``, ``replication``, ``reads``,
``reconfiguration`` and ``transfer``. They correspond to etcd-io/raft's step functions, and the ``raft``
module combines them.
"""

import random
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Any, ClassVar

from kube.store.raft.config import Config
from kube.store.raft.log import RaftLog
from kube.store.raft.messages import NO_NODE, ConfState, HardState, Message, ReadState
from kube.store.raft.progress import FollowerProgress
from kube.store.raft.quorum import MajorityConfig
from kube.store.raft.read_only import ReadIndexQueue
from kube.store.raft.storage import RaftStorage


class Role(Enum):
    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


TRANSITIONS: dict[Role, tuple[Role, ...]] = {
    Role.FOLLOWER: (Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE),
    Role.PRE_CANDIDATE: (Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE),
    Role.CANDIDATE: (Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE, Role.LEADER),
    Role.LEADER: (Role.FOLLOWER,),
}
"""The allowed role transitions: Raft figure 4, plus a pre-candidate role between follower and candidate."""


class ProposalDroppedError(Exception):
    """The proposal was rejected and nothing was appended. ``leader`` is the leader's ID, or 0 if it is
    unknown.

    If ``leader`` is this member, it is temporarily rejecting proposals because it is transferring leadership
    or has too many uncommitted bytes.
    """

    def __init__(self, leader: int, reason: str = "not the leader") -> None:
        super().__init__(f"{reason}; leader is {leader or 'unknown'}")
        self.leader = leader


class RaftState:
    """The state of a Raft member. ``term``, ``vote`` and the log's commit index form the HardState; all other
    fields are volatile.
    """

    __slots__ = (
        "acknowledged",
        "announced_commit",
        "applied",
        "conf",
        "config",
        "counted_commit",
        "deferred_size",
        "eager_commit",
        "early_reads",
        "election_elapsed",
        "election_timeout",
        "handlers",
        "heartbeat_elapsed",
        "id",
        "leader",
        "log",
        "matched",
        "messages",
        "needed",
        "peers",
        "pending_conf_index",
        "progress",
        "read_states",
        "reads",
        "rng",
        "role",
        "term",
        "transferee",
        "uncommitted_size",
        "urged",
        "vote",
        "voters",
        "votes",
    )

    HANDLERS: ClassVar[Mapping[Role, Mapping[type, Callable[[Any, Any], None]]]] = {}
    """The handlers for messages of the current term, by role and message type."""

    def __init__(self, config: Config, storage: RaftStorage, rng: random.Random, applied: int = 0) -> None:
        hard_state, conf = storage.initial_state()
        self.config = config
        self.id = config.id
        self.eager_commit = config.eager_commit
        self.rng = rng
        self.term = hard_state.term
        self.vote = hard_state.vote
        self.log = RaftLog(storage, hard_state.commit, applied)
        self.applied = self.log.applied
        """The highest index that the application has applied, including configuration changes.
        ``log.applied`` is the highest index that has been handed to the application.
        """
        self.role = Role.FOLLOWER
        self.handlers = self.HANDLERS[Role.FOLLOWER]
        self.leader = NO_NODE
        self.conf: ConfState = conf
        """The cluster membership (voters and learners) as of the last applied entry."""
        self.voters = MajorityConfig(conf.voters)
        self.votes: dict[int, bool] = {}
        self.messages: list[Message] = []
        self.read_states: list[ReadState] = []
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.election_timeout = 0
        self.urged = False
        """Whether the leader asked this member to start an election (TimeoutNow) at a moment when it could
        not. The member tries again on the next tick.
        """
        self._reset_leadership()
        self._reset_election_timeout()

    def _reset_leadership(self) -> None:
        """Resets the fields that only a leader uses."""
        self.progress: dict[int, FollowerProgress] = {}
        """The replication progress of every member, including the leader and learners. Empty unless this
        member is the leader.
        """
        self.peers: tuple[tuple[int, FollowerProgress], ...] = ()
        """The items of ``progress`` for all members except the leader."""
        self.matched: dict[int, int] = {}
        """Maps each voter to its ``match`` index, for computing the commit index. The leader's own value is
        its last persisted index.
        """
        self.needed = 0
        """The number of followers that must have stored a log entry before it can be committed."""
        self.acknowledged = 0
        """The highest index that any peer has acknowledged to this leader."""
        self.announced_commit = 0
        """The commit index that the leader reports to followers. It is only used if ``config.thrifty`` is
        nonzero, and may lag behind the real commit index by up to that many entries.
        """
        self.deferred_size = 0
        """The bytes that were proposed since ``config.thrifty_bytes`` last ended a batch."""
        self.reads = ReadIndexQueue()
        self.early_reads: list[tuple[int, int]] = []
        """Reads that must wait until this leader has committed an entry in its own term, as (requesting
        member, read ID).
        """
        self.transferee = NO_NODE
        """The target of the ongoing leadership transfer. The leader rejects proposals until the transfer ends
        (dissertation §3.10).
        """
        self.pending_conf_index = 0
        """No configuration change may be proposed until this index is applied, so that only one is pending at
        a time.
        """
        self.uncommitted_size = 0
        """An upper bound on the uncommitted bytes: the size of all entries after ``counted_commit``."""
        self.counted_commit = 0

    @property
    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    def in_lease(self) -> bool:
        """Returns whether this member has heard from the leader so recently that it must not vote for another
        candidate (Raft dissertation §4.2.3).
        """
        return (
            self.config.check_quorum
            and self.leader != NO_NODE
            and self.election_elapsed < self.config.election_ticks
        )

    # ---- roles (Raft figure 4)

    def become_role(self, role: Role, term: int, leader: int) -> None:
        if role not in TRANSITIONS[self.role]:
            raise AssertionError(f"member {self.id}: {self.role.value} can't become {role.value}")
        if term < self.term:
            raise AssertionError(f"member {self.id}: term {self.term} can't go back to {term}")
        if term != self.term:
            self.term = term
            self.vote = NO_NODE
        self.role = role
        self.handlers = self.HANDLERS[role]
        self.leader = leader
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self._reset_election_timeout()
        self.votes = {}
        self.urged = False
        self._reset_leadership()

    def become_follower(self, term: int, leader: int) -> None:
        self.become_role(Role.FOLLOWER, term, leader)

    def _reset_election_timeout(self) -> None:
        ticks = self.config.election_ticks
        self.election_timeout = ticks + self.rng.randrange(round(ticks * self.config.election_jitter))

    # ---- the configuration

    def set_conf(self, conf: ConfState) -> None:
        self.conf = conf
        self.voters = MajorityConfig(conf.voters)

    def update_progress_map(self, new_next: int) -> None:
        """Updates ``progress`` to match the current members. Replication to a new member starts at index
        ``new_next``.
        """
        config = self.config
        known, matched = self.progress, self.matched
        self.progress = progress = {
            member: known.get(member)
            or FollowerProgress(new_next, config.max_inflight, config.max_inflight_bytes)
            for member in self.conf.members
        }
        self.peers = tuple(item for item in progress.items() if item[0] != self.id)
        self.matched = {
            voter: matched.get(voter, 0) if voter == self.id else progress[voter].match
            for voter in self.voters.voters
        }
        self.needed = self.voters.quorum - (self.id in self.matched)
