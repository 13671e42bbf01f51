"""Membership changes (Raft dissertation §4): the leader proposes them, and every member applies them.

As in etcd-io/raft, a change takes effect when it is applied, not when it is appended. Two rules keep this
safe. The leader proposes a change only after applying the previous one. A member does not campaign until it
has applied all committed changes.
"""

from kube.store.raft.confchange import ConfChangeError, compute_new_conf
from kube.store.raft.messages import NO_NODE, ConfChange, ConfState
from kube.store.raft.reads import build_heartbeat, recheck_pending_reads
from kube.store.raft.replication import append_and_broadcast, broadcast_append, maybe_commit, send_append
from kube.store.raft.state import ProposalDroppedError, RaftState, Role
from kube.store.raft.transfer import step_down_after_removal


def propose_conf_change(raft: RaftState, change: ConfChange, size: int) -> int:
    """Returns the index of the change's entry. Raises ProposalDroppedError, or ConfChangeError if the change
    is invalid or another change is pending.
    """
    if raft.role is not Role.LEADER:
        raise ProposalDroppedError(raft.leader)
    if raft.transferee:
        raise ProposalDroppedError(raft.id, "leadership is being transferred")
    if raft.pending_conf_index > raft.applied:
        raise ConfChangeError(
            f"the previous change, up to index {raft.pending_conf_index}, may not be applied yet: the "
            f"applied index is {raft.applied}"
        )
    compute_new_conf(raft.conf, change)
    raft.pending_conf_index = raft.log.last_index + 1
    return append_and_broadcast(raft, change, size)


def apply_conf_change(raft: RaftState, change: ConfChange) -> ConfState:
    """Applies a committed change and returns the new configuration. Changes must be applied in log order.
    Raises ConfChangeError.
    """
    raft.set_conf(compute_new_conf(raft.conf, change))
    if raft.role is Role.LEADER:
        _update_leader_for_new_conf(raft)
    return raft.conf


def _update_leader_for_new_conf(raft: RaftState) -> None:
    """Updates the leader after a membership change. Starts replicating to new members, and commits the
    entries that a majority of the new voters already has.
    """
    known = raft.progress
    raft.update_progress_map(max(raft.log.last_index, 1))
    for member, progress in known.items():
        if member not in raft.progress and member != raft.id:
            # Notify the removed member that its removal is committed, so that it does not start elections.
            raft.messages.append(build_heartbeat(raft, member, progress, 0))
    for member, progress in raft.progress.items():
        if member not in known:
            # Count the new member as active, so that the leader doesn't lose quorum before the member can
            # respond.
            progress.recent_active = True
    if raft.id not in raft.voters.voters:
        step_down_after_removal(raft)
        return
    recheck_pending_reads(raft)
    if maybe_commit(raft):
        if not raft.eager_commit:
            broadcast_append(raft)
    else:
        for member, progress in raft.peers:
            send_append(raft, member, progress, if_empty=False)
    if raft.transferee and raft.transferee not in raft.conf.voters:
        raft.transferee = NO_NODE
