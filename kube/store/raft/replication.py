"""Log replication on the leader: sending entries to followers and committing them (Raft §5.3, §5.4.2)."""

from kube.store.raft.messages import (
    NO_NODE,
    AppendEntries,
    AppendResponse,
    Entry,
    HeartbeatResponse,
    InstallSnapshot,
    TimeoutNow,
)
from kube.store.raft.progress import FollowerProgress, ProgressState
from kube.store.raft.reads import acknowledge_reads, start_deferred_reads
from kube.store.raft.state import RaftState
from kube.store.raft.storage import LogCompactedError, SnapshotUnavailableError

_PROBE, _REPLICATE = ProgressState.PROBE, ProgressState.REPLICATE


def append_and_broadcast(raft: RaftState, data: object | None, size: int = 0) -> int:
    """Appends one entry in the current term and sends it to all peers. Returns its index."""
    log = raft.log
    index = log.last_index + 1
    log.append([Entry(raft.term, index, data, size)])
    broadcast_append(raft)
    return index


def broadcast_append(raft: RaftState) -> None:
    for member, progress in raft.peers:
        send_append(raft, member, progress)


def send_append(raft: RaftState, to: int, progress: FollowerProgress, *, if_empty: bool = True) -> bool:
    """Sends AppendEntries to a follower, or a snapshot if the entries that it needs are compacted. Returns
    whether anything was sent.

    With ``if_empty=False``, a message without entries is not sent.
    """
    if progress.paused:
        return False
    log, config = raft.log, raft.config
    prev = progress.next - 1
    entries: tuple[Entry, ...] = ()
    try:
        prev_term = log.term(prev)
        # If too many appends are unacknowledged, leave ``entries`` empty. Those appends may be lost, and the
        # response to an empty one restarts replication.
        if progress.state is not _REPLICATE or not progress.is_full():
            entries = log.entries_from(prev + 1, config.max_entries_per_message, config.max_size_per_message)
    except LogCompactedError:
        return _send_snapshot(raft, to, progress)
    if not entries and not if_empty:
        return False
    committed = log.committed
    raft.messages.append(AppendEntries(to, raft.id, raft.term, prev, prev_term, entries, committed))
    count = len(entries)
    progress.record_sent(prev + count, count, sum([entry.size for entry in entries]), committed)
    return True


def send_pending_appends(raft: RaftState, to: int, progress: FollowerProgress) -> None:
    """Sends appends until the follower has all entries or its window is full."""
    log = raft.log
    while progress.next <= log.last_index and send_append(raft, to, progress, if_empty=False):
        pass


def broadcast_deferred_entries(raft: RaftState, but: int = NO_NODE) -> None:
    """Sends followers the log entries that were held back for batching (see ``config.thrifty``). ``but`` is
    the ID of a follower to skip.
    """
    last = raft.log.last_index
    for member, progress in raft.peers:
        if progress.next <= last and member != but:
            send_pending_appends(raft, member, progress)


def _send_snapshot(raft: RaftState, to: int, progress: FollowerProgress) -> bool:
    if not progress.recent_active:
        return False
    try:
        snapshot = raft.log.unstable_snapshot or raft.log.storage.snapshot()
    except SnapshotUnavailableError:
        return False
    progress.become_snapshot(snapshot.index)
    raft.messages.append(InstallSnapshot(to, raft.id, raft.term, snapshot))
    return True


def on_append_response(raft: RaftState, message: AppendResponse) -> None:
    member = message.from_
    progress = raft.progress.get(member)
    if progress is None:
        return
    progress.recent_active = True
    if message.rejected:
        _on_append_rejected(raft, message, progress)
        return
    index, log, matched = message.index, raft.log, raft.matched
    if not progress.record_ack(index) and (progress.state is _REPLICATE or progress.match != index):
        return
    if member in matched:
        matched[member] = progress.match
    if index > raft.acknowledged:  # noqa: PLR1730  # avoids a call to max() on the hot path
        raft.acknowledged = index
    if progress.state is not _REPLICATE:
        if progress.state is _PROBE:
            progress.become_replicate()
        elif progress.match + 1 >= log.first_index():
            progress.become_probe()
            progress.become_replicate()
    committed = index > log.committed and maybe_commit(raft)
    if not committed and raft.eager_commit and progress.can_bump_commit(log.committed):
        send_append(raft, member, progress)
    if progress.next <= log.last_index:
        send_pending_appends(raft, member, progress)
    if raft.transferee and member == raft.transferee and progress.match == log.last_index:
        send_timeout_now(raft, member)


def _on_append_rejected(raft: RaftState, message: AppendResponse, progress: FollowerProgress) -> None:
    if message.unconfigured:
        if progress.state is not ProgressState.SNAPSHOT:
            _send_snapshot(raft, message.from_, progress)
        return
    hint = message.hint_index
    if message.hint_term > 0:
        # The follower's entries up to ``hint`` have at most the term ``hint_term``. Skip the leader's entries
        # with a higher term, since they can't match.
        hint, _ = raft.log.find_conflict_by_term(hint, message.hint_term)
    if progress.record_rejection(message.index, hint):
        if progress.state is _REPLICATE:
            progress.become_probe()
        send_append(raft, message.from_, progress)


def on_heartbeat_response(raft: RaftState, message: HeartbeatResponse) -> None:
    progress = raft.progress.get(message.from_)
    if progress is None:
        return
    progress.record_heartbeat_response()
    if progress.match < raft.log.last_index or progress.state is _PROBE:
        send_append(raft, message.from_, progress)
    if message.context:
        acknowledge_reads(raft, message.from_, message.context)


def send_timeout_now(raft: RaftState, to: int) -> None:
    """Tells a fully caught-up voter to start an election immediately."""
    raft.messages.append(TimeoutNow(to, raft.id, raft.term))


def on_leader_log_persisted(raft: RaftState, index: int, term: int) -> None:
    """Counts the leader's own log toward the quorum, now that it is persisted up to ``index`` (dissertation
    §10.2.1).
    """
    matched, own = raft.matched, raft.id
    if term == raft.term and index > matched.get(own, index):
        matched[own] = index
        # With several voters, nothing can be committed until a follower has acknowledged a new entry too.
        committed = raft.log.committed
        if index > committed and (len(matched) == 1 or raft.acknowledged > committed):
            maybe_commit(raft)


def maybe_commit(raft: RaftState) -> bool:
    """Commits the entries stored on a majority, provided the last of them is from the current term (Raft
    §5.3, §5.4.2).

    This only needs to be called when a voter acknowledges an index above the commit index, or when the voters
    change.
    """
    log = raft.log
    index = raft.voters.committed_index(raft.matched)
    if index <= log.committed or log.term(index) != raft.term:
        return False
    log.commit_to(index)
    if raft.early_reads:
        start_deferred_reads(raft)
    if raft.eager_commit:
        broadcast_append(raft)
    return True


def uncommitted_size(raft: RaftState) -> int:
    """Returns the size in bytes of the leader's uncommitted entries.

    To keep proposals cheap, the size is recomputed only if the commit index has changed since the last call.
    """
    log = raft.log
    if raft.counted_commit != log.committed:
        raft.counted_commit = log.committed
        tail = log.entries(log.committed + 1, log.last_index + 1)
        raft.uncommitted_size = sum([entry.size for entry in tail])
    return raft.uncommitted_size
