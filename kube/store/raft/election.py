"""Elections (Raft §5.2, §5.4.1), with pre-vote (dissertation §9.6) and leadership transfer (§3.10)."""

from kube.store.raft.messages import NO_NODE, ConfChange, RequestVote, TimeoutNow, VoteResponse
from kube.store.raft.quorum import VoteResult
from kube.store.raft.replication import append_and_broadcast
from kube.store.raft.state import RaftState, Role


def campaign(raft: RaftState, *, transfer: bool = False) -> None:
    """Starts an election.

    Does nothing on a leader or a non-voter. Also does nothing until any pending snapshot or committed
    configuration change is applied, because either may change the voters.
    """
    if raft.role is Role.LEADER or raft.id not in raft.voters.voters:
        return
    if raft.log.unstable_snapshot is not None or has_unapplied_conf_changes(raft):
        return
    if raft.config.pre_vote and not transfer:
        raft.become_role(Role.PRE_CANDIDATE, raft.term, NO_NODE)
        _request_votes(raft, raft.term + 1, pre=True, transfer=False)
    else:
        become_candidate(raft, transfer=transfer)


def has_unapplied_conf_changes(raft: RaftState) -> bool:
    log = raft.log
    return any(type(entry.data) is ConfChange for entry in log.entries(raft.applied + 1, log.committed + 1))


def become_candidate(raft: RaftState, *, transfer: bool = False) -> None:
    raft.become_role(Role.CANDIDATE, raft.term + 1, NO_NODE)
    raft.vote = raft.id
    _request_votes(raft, raft.term, pre=False, transfer=transfer)


def become_leader(raft: RaftState) -> None:
    raft.become_role(Role.LEADER, raft.term, raft.id)
    last = raft.log.last_index
    # Only one configuration change may be pending at a time, and the existing log may contain one. Block new
    # configuration changes until the existing log is applied.
    raft.pending_conf_index = last
    raft.update_progress_map(last + 1)
    raft.progress[raft.id].recent_active = True
    # Append the empty entry that starts the term. The leader counts itself toward the entry's quorum only
    # after persisting it (see ``on_leader_log_persisted``).
    append_and_broadcast(raft, None)


def _request_votes(raft: RaftState, term: int, *, pre: bool, transfer: bool) -> None:
    log = raft.log
    for voter in raft.voters.voters:
        if voter != raft.id:
            raft.messages.append(
                RequestVote(
                    *(voter, raft.id, term, log.last_index, log.last_term, pre, transfer),
                    commit=log.committed,
                    commit_term=log.term(log.committed),
                )
            )
    _count_vote(raft, raft.id, granted=True)


def _count_vote(raft: RaftState, voter: int, *, granted: bool) -> None:
    raft.votes.setdefault(voter, granted)
    result = raft.voters.vote_result(raft.votes)
    if result is VoteResult.WON:
        if raft.role is Role.PRE_CANDIDATE:
            become_candidate(raft)
        else:
            become_leader(raft)
    elif result is VoteResult.LOST:
        raft.become_follower(raft.term, NO_NODE)


def on_request_vote(raft: RaftState, message: RequestVote) -> None:
    """Handles a vote request. Learners vote too, because a learner may have been promoted without knowing it yet."""
    can_vote = (
        raft.vote == message.from_
        or (raft.vote == NO_NODE and raft.leader == NO_NODE)
        or (message.pre and message.term > raft.term)
    )
    if can_vote and raft.log.is_up_to_date(message.last_index, message.last_term):
        if not message.pre:
            raft.election_elapsed = 0
            raft.vote = message.from_
        raft.messages.append(
            VoteResponse(message.from_, raft.id, message.term, rejected=False, pre=message.pre)
        )
    else:
        reject_vote(raft, message)
    _adopt_peer_commit_index(raft, message)


def reject_vote(raft: RaftState, message: RequestVote) -> None:
    commit = raft.log.committed
    raft.messages.append(
        VoteResponse(
            *(message.from_, raft.id, raft.term),
            rejected=True,
            pre=message.pre,
            commit=commit,
            commit_term=raft.log.term(commit),
        )
    )


def _adopt_peer_commit_index(raft: RaftState, message: RequestVote | VoteResponse) -> None:
    """Adopts a peer's commit index if the local log contains that entry."""
    log = raft.log
    if raft.role is Role.LEADER or not log.match_term(message.commit, message.commit_term):
        return
    if log.commit_to(message.commit) and raft.role is not Role.FOLLOWER and has_unapplied_conf_changes(raft):
        # A membership change is now committed, so this candidate's list of voters may be outdated. It can
        # campaign again after applying the change.
        raft.become_follower(raft.term, NO_NODE)


def on_vote_response(raft: RaftState, message: VoteResponse) -> None:
    if message.pre is not (raft.role is Role.PRE_CANDIDATE):
        return
    if message.pre and not message.rejected and message.term != raft.term + 1:
        return  # this vote belongs to an earlier pre-vote round
    if message.rejected:
        role = raft.role
        _adopt_peer_commit_index(raft, message)
        if raft.role is not role:
            return
    _count_vote(raft, message.from_, granted=not message.rejected)


def on_timeout_now(raft: RaftState, message: TimeoutNow) -> None:  # noqa: ARG001  # required by the handler signature
    """Campaigns without a pre-vote, because the leader requested the election. A member that can't campaign
    yet retries on the next tick.
    """
    campaign(raft, transfer=True)
    raft.urged = raft.role is Role.FOLLOWER


def check_quorum_active(raft: RaftState) -> bool:
    """Returns whether a quorum has been in contact with the leader since the last call (dissertation §6.2)."""
    active = {voter: raft.progress[voter].recent_active for voter in raft.voters.voters}
    for member, progress in raft.progress.items():
        progress.recent_active = member == raft.id
    return raft.voters.vote_result(active) is VoteResult.WON
