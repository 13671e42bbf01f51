"""Leadership transfer (Raft dissertation §3.10): the leader tells a fully caught-up voter to campaign."""

from kube.store.raft.messages import NO_NODE
from kube.store.raft.reads import broadcast_heartbeat
from kube.store.raft.replication import send_append, send_timeout_now
from kube.store.raft.state import RaftState, Role


def transfer_leadership(raft: RaftState, target: int) -> bool:
    """Starts transferring leadership to ``target``. The transfer is aborted after an election timeout or by a
    newer transfer.

    Returns False if this member is not the leader, or if ``target`` is this member or is not a voter.
    """
    if raft.role is not Role.LEADER or target == raft.id or target not in raft.conf.voters:
        return False
    if raft.transferee == target:
        return True
    raft.transferee = target
    raft.election_elapsed = 0
    progress = raft.progress[target]
    if progress.match == raft.log.last_index:
        send_timeout_now(raft, target)
    else:
        send_append(raft, target, progress)
    return True


def step_down_after_removal(raft: RaftState) -> None:
    """Steps down after the leader has been removed from the voters.

    The commit index is broadcast first, so that the other members learn of the removal and don't ask this
    member for votes. A fully caught-up voter, if there is one, is told to start an election immediately.
    """
    log = raft.log
    broadcast_heartbeat(raft, 0)
    ready = [voter for voter in raft.conf.voters if raft.progress[voter].match == log.last_index]
    if ready:
        send_timeout_now(raft, ready[0])
    raft.become_follower(raft.term, NO_NODE)
