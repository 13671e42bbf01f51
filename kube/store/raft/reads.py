"""The leader's heartbeats and ReadIndex handling (Raft §8, dissertation §6.4)."""

from kube.store.raft.messages import Heartbeat, ReadIndexRequest, ReadIndexResponse, ReadState
from kube.store.raft.progress import FollowerProgress
from kube.store.raft.read_only import PendingRead
from kube.store.raft.state import RaftState


def broadcast_heartbeat(raft: RaftState, round_: int) -> None:
    for member, progress in raft.peers:
        raft.messages.append(build_heartbeat(raft, member, progress, round_))


def build_heartbeat(raft: RaftState, to: int, progress: FollowerProgress, round_: int) -> Heartbeat:
    """Builds a heartbeat. Its commit index is capped at ``match``, because the logs may differ beyond that
    (Raft §5.3).
    """
    commit = min(progress.match, raft.log.committed)
    progress.sent_commit = max(progress.sent_commit, commit)
    return Heartbeat(to, raft.id, raft.term, commit, round_)


def on_read_index_request(raft: RaftState, message: ReadIndexRequest) -> None:
    start_read_index(raft, message.from_, message.context)


def start_read_index(raft: RaftState, asker: int, context: int) -> bool:
    """Starts a ReadIndex request on the leader. Returns False if too many reads are pending."""
    if len(raft.reads) + len(raft.early_reads) >= raft.config.max_pending_reads:
        return False
    index = raft.log.committed
    if raft.log.term(index) != raft.term:
        # A new leader does not know the true commit index until it commits an entry in its own term (Raft
        # §8).
        raft.early_reads.append((asker, context))
    elif raft.voters.voters == (raft.id,):
        respond_to_read(raft, PendingRead(asker, context, index, 0))
    else:
        broadcast_heartbeat(raft, raft.reads.add(asker, context, index, raft.id))
    return True


def start_deferred_reads(raft: RaftState) -> None:
    """Starts the reads that were waiting for the first commit of this term."""
    early, raft.early_reads = raft.early_reads, []
    for asker, context in early:
        start_read_index(raft, asker, context)


def recheck_pending_reads(raft: RaftState) -> None:
    """Rechecks the pending reads after the voters change, since they may now have a quorum."""
    if len(raft.reads):
        acknowledge_reads(raft, raft.id, raft.reads.last_heartbeat_round)


def acknowledge_reads(raft: RaftState, member: int, round_: int) -> None:
    """Records that ``member`` confirmed this leader in ``round_``, and responds to the reads that now have a quorum."""
    for read in raft.reads.acknowledge(member, round_, raft.voters):
        respond_to_read(raft, read)


def respond_to_read(raft: RaftState, read: PendingRead) -> None:
    if read.asker == raft.id:
        raft.read_states.append(ReadState(read.context, read.index))
    else:
        raft.messages.append(ReadIndexResponse(read.asker, raft.id, raft.term, read.index, read.context))
