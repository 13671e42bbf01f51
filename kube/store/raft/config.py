"""The settings of a Raft member."""

from msgspec import Struct


class Config(Struct, frozen=True, kw_only=True):
    """The settings of a Raft member. All times are in ticks."""

    id: int
    election_ticks: int = 10
    """The election timeout. A follower without a leader campaigns after this time and a random addition."""
    election_jitter: float = 1.0
    """The largest random addition to the election timeout, as a fraction of it."""
    heartbeat_ticks: int = 2
    pre_vote: bool = True
    check_quorum: bool = True
    eager_commit: bool = True
    """Whether to send each new commit index at once, not with the next append or heartbeat. The extra
    messages only help reads and watches on followers.
    """
    thrifty: int = 0
    """How many entries a follower may lag behind, to save messages. 0 allows no lag.

    Followers that are not needed for a quorum get entries in batches of this size. They also catch up on each
    tick, and when another follower is unreachable. The commit index is announced in the same batches, or with
    a heartbeat.
    """
    thrifty_bytes: int = 512 << 10
    """A batch for those followers also ends at this size, so that it still fits into one message."""
    max_entries_per_message: int = 1024
    max_size_per_message: int = 1 << 20
    max_inflight: int = 256
    """The limit on a follower's unacknowledged appends."""
    max_inflight_bytes: int = 64 << 20
    """The same limit in bytes. A single append may exceed it."""
    max_uncommitted_size: int = 256 << 20
    """A leader rejects proposals beyond this many uncommitted bytes, unless nothing else is uncommitted."""
    max_entries_per_ready: int = 1024
    max_pending_reads: int = 4096

    def __post_init__(self) -> None:
        if self.id <= 0:
            raise ValueError(f"a member id must be positive, not {self.id}")
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise ValueError(
                f"the heartbeat interval is {self.heartbeat_ticks} ticks, not shorter than the election "
                f"timeout of {self.election_ticks}"
            )
        limits = (
            *(self.max_entries_per_message, self.max_entries_per_ready, self.max_inflight),
            *(self.max_inflight_bytes, self.max_uncommitted_size),
        )
        if min(limits) < 1 or self.thrifty < 0:
            raise ValueError("limits must be positive")
