"""A leader's view of each follower's log, with the flow control for appends (etcd-io/raft's ``tracker``)."""

from collections import deque
from enum import Enum


class ProgressState(Enum):
    """How a leader sends entries to a follower.

    - PROBE: one append at a time, until the follower acknowledges one.
    - REPLICATE: several appends in flight, up to the window.
    - SNAPSHOT: no entries until the follower has the pending snapshot.
    """

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


_PROBE, _REPLICATE, _SNAPSHOT = ProgressState.PROBE, ProgressState.REPLICATE, ProgressState.SNAPSHOT


class FollowerProgress:
    """The replication state of one follower.

    - ``match``: the follower's log equals the leader's up to this index.
    - ``next``: the index of the next entry to send, always above ``match``.
    - ``inflight``: the last index and the size in bytes of each unacknowledged append, in ascending order.
    - ``inflight_bytes``: the total size of the unacknowledged appends.
    - ``sent_commit``: the highest commit index that was sent to the follower.

    The in-flight window is full when ``inflight`` or ``inflight_bytes`` reaches its limit.
    """

    def __init__(self, next_index: int, max_inflight: int, max_inflight_bytes: int) -> None:
        self.match = 0
        self.next = next_index
        self.state = _PROBE
        self.max_inflight = max_inflight
        self.max_inflight_bytes = max_inflight_bytes
        self.inflight: deque[tuple[int, int]] = deque()
        self.inflight_bytes = 0
        self.sent_commit = 0
        self.pending_snapshot = 0
        self.paused = False
        """Whether the leader has stopped sending entries to this follower. That is the case:
        - in PROBE, while an append is in flight
        - in REPLICATE, while the in-flight window is full
        - in SNAPSHOT, always

        Except in SNAPSHOT, a heartbeat response resumes sending.
        """
        self.recent_active = False

    def become_probe(self) -> None:
        if self.state is _SNAPSHOT:
            # Don't resend the snapshot, because it may have arrived even though its acknowledgement did not.
            self.next = max(self.match + 1, self.pending_snapshot + 1)
        else:
            self.next = self.match + 1
        self._reset(_PROBE)
        self.sent_commit = min(self.sent_commit, self.next - 1)

    def become_replicate(self) -> None:
        self._reset(_REPLICATE)
        self.next = self.match + 1

    def become_snapshot(self, index: int) -> None:
        self._reset(_SNAPSHOT)
        self.paused = True
        self.pending_snapshot = index
        self.next = index + 1
        self.sent_commit = index

    def _reset(self, state: ProgressState) -> None:
        self.state = state
        self.paused = False
        self.pending_snapshot = 0
        self.inflight.clear()
        self.inflight_bytes = 0

    def is_full(self) -> bool:
        """Returns whether the in-flight window is full."""
        return len(self.inflight) >= self.max_inflight or self.inflight_bytes >= self.max_inflight_bytes

    def record_sent(self, last_index: int, count: int, size: int, commit: int) -> None:
        """Records a sent append with ``count`` entries, ``size`` bytes and the commit index ``commit``."""
        self.sent_commit = commit
        if self.state is _REPLICATE:
            inflight = self.inflight
            if count:
                self.next = last_index + 1
                inflight.append((last_index, size))
                self.inflight_bytes += size
            self.paused = len(inflight) >= self.max_inflight or self.inflight_bytes >= self.max_inflight_bytes
        else:
            self.paused = count > 0

    def record_ack(self, index: int) -> bool:
        """Records that the follower's log matches up to ``index``. Returns False if that was already known."""
        if index >= self.next:
            self.next = index + 1
        if index <= self.match:
            return False
        self.match = index
        self.paused = self.state is _SNAPSHOT
        inflight = self.inflight
        while inflight and inflight[0][0] <= index:
            self.inflight_bytes -= inflight.popleft()[1]
        return True

    def record_heartbeat_response(self) -> None:
        self.recent_active = True
        self.paused = self.state is _SNAPSHOT

    def record_rejection(self, index: int, hint: int) -> bool:
        """Lowers ``next`` after the follower rejected the append at ``index``. ``hint`` is the last index
        that may match. Returns False if the rejection is stale.
        """
        if self.state is _REPLICATE:
            if index <= self.match:
                return False
            self.next = self.match + 1
            return True
        if self.next - 1 != index:
            return False
        self.next = max(min(index, hint + 1), self.match + 1)
        self.paused = False
        return True

    def can_bump_commit(self, committed: int) -> bool:
        """Returns whether sending an append, even an empty one, would advance the follower's commit index."""
        return committed > self.sent_commit and self.sent_commit < self.next - 1
