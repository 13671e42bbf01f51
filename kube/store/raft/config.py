"""The settings of a Raft member."""

from msgspec import Struct


class Config(Struct, frozen=True, kw_only=True):
    """All times are in ticks.

    - ``election_ticks``: a follower without a leader starts an election after one to two times this timeout.
    - ``eager_commit``: send a new commit index to followers immediately instead of with the next append or
      heartbeat. This costs a round of messages per commit and only helps reads and watches on followers.
    - ``thrifty``: send new entries only to as many followers as a quorum needs, and let the rest lag by up to
      this many entries. Lagging followers get the entries in one batch when they fall further behind, when a
      follower doesn't respond, or on the next tick. Followers also learn of commits in steps of this many
      entries or with a heartbeat, so they apply entries in batches. 0 sends everything immediately.
    - ``max_inflight``, ``max_inflight_bytes``: limits on a follower's unacknowledged appends. A single append
      may exceed the byte limit.
    - ``max_uncommitted_size``: a leader rejects a proposal that would raise its uncommitted entries above
      this many bytes, unless nothing else is uncommitted.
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
