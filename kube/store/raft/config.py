"""The settings of a Raft member."""

from msgspec import Struct


class Config(Struct, frozen=True, kw_only=True):
    """The settings of a Raft member. All times are in ticks.

    - ``election_ticks``: the election timeout. A follower without a leader campaigns after one to two
      timeouts.
    - ``eager_commit``: sends each new commit index at once, not with the next append or heartbeat. This costs
      extra messages, and only helps reads and watches on followers.
    - ``thrifty``: how many entries a follower may lag behind, to save messages; 0 allows no lag. Followers
      not needed for a quorum get entries in batches of this size. They also catch up on each tick, and when
      another follower is unreachable. The commit index is announced in the same batches, or with a heartbeat.
    - ``max_inflight``, ``max_inflight_bytes``: the limits on a follower's unacknowledged appends. A single
      append may exceed the byte limit.
    - ``max_uncommitted_size``: the byte limit on a leader's uncommitted entries. A proposal that would exceed
      it is rejected, unless nothing else is uncommitted.
    """

    id: int
    election_ticks: int = 10
    heartbeat_ticks: int = 2
    pre_vote: bool = True
    check_quorum: bool = True
    eager_commit: bool = True
    thrifty: int = 0
    max_entries_per_message: int = 1024
    max_size_per_message: int = 1 << 20
    max_inflight: int = 256
    max_inflight_bytes: int = 64 << 20
    max_uncommitted_size: int = 256 << 20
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
