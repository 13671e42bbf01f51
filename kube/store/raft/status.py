"""A member's status, for monitoring (etcd-io/raft's ``RaftStatus``)."""

import msgspec

from kube.store.raft.messages import ConfState, HardState
from kube.store.raft.progress import FollowerProgress, ProgressState
from kube.store.raft.state import RaftState, Role


class ProgressStatus(msgspec.Struct, frozen=True):
    """The leader's view of one follower.

    - ``match``: the follower's log equals the leader's up to this index. ``next`` is the next index to send.
    - ``inflight``, ``inflight_bytes``: the number and total size of the unacknowledged appends.
    - ``paused``: sending is suspended.
    - ``pending_snapshot``: the index of the snapshot that is being sent, or 0.
    - ``recent_active``: the follower was heard from since the leader last checked its quorum.
    """

    id: int
    match: int
    next: int
    state: ProgressState
    learner: bool
    paused: bool
    inflight: int
    inflight_bytes: int
    pending_snapshot: int
    recent_active: bool


class RaftStatus(msgspec.Struct, frozen=True):
    """A copy of a Raft member's state.

    Only a leader fills ``progress``, with one entry per member, sorted by ID. In the leader's own entry,
    ``match`` is its last persisted index. ``transferee`` is the target of an ongoing leadership transfer, or
    0.
    """

    id: int
    role: Role
    leader: int
    hard_state: HardState
    applied: int
    last_index: int
    conf: ConfState
    transferee: int
    progress: tuple[ProgressStatus, ...]


def get_status(raft: RaftState) -> RaftStatus:
    return RaftStatus(
        raft.id,
        raft.role,
        raft.leader,
        raft.hard_state,
        raft.applied,
        raft.log.last_index,
        raft.conf,
        raft.transferee,
        tuple(_build_progress_status(raft, member, progress) for member, progress in raft.progress.items()),
    )


def _build_progress_status(raft: RaftState, member: int, progress: FollowerProgress) -> ProgressStatus:
    own = member == raft.id
    return ProgressStatus(
        member,
        raft.matched.get(member, 0) if own else progress.match,
        raft.log.last_index + 1 if own else progress.next,
        ProgressState.REPLICATE if own else progress.state,
        member in raft.conf.learners,
        progress.paused,
        len(progress.inflight),
        progress.inflight_bytes,
        progress.pending_snapshot,
        progress.recent_active,
    )
