"""Tracks reads that are waiting for a majority to confirm the leader (Raft dissertation §6.4)."""

from collections import deque

from msgspec import Struct, field

from kube.store.raft.quorum import MajorityConfig, VoteResult


class PendingRead(Struct):
    """A linearizable read that waits for a majority to confirm the leader.

    - ``asker``, ``context``: the requesting member, and its ID for the read.
    - ``index``: the commit index at the time of the request.
    - ``acks``: the members that have confirmed the leader, including the leader itself.
    """

    asker: int
    context: int
    index: int
    round: int
    acks: dict[int, bool] = field(default_factory=dict)


class ReadIndexQueue:
    """The pending reads in order of arrival. Each read waits for a numbered round of heartbeats, and
    confirming a round also confirms all earlier rounds.
    """

    def __init__(self) -> None:
        self._pending: deque[PendingRead] = deque()
        self._round = 0

    def __len__(self) -> int:
        return len(self._pending)

    @property
    def last_heartbeat_round(self) -> int:
        """The number of the latest round of heartbeats that a pending read is waiting for, or 0 if no read is
        pending. The leader's periodic heartbeats also carry this number.
        """
        return self._pending[-1].round if self._pending else 0

    def add(self, asker: int, context: int, index: int, leader: int) -> int:
        """Queues a read. Returns the round number that the followers must confirm."""
        self._round += 1
        self._pending.append(PendingRead(asker, context, index, self._round, {leader: True}))
        return self._round

    def acknowledge(self, member: int, round_: int, voters: MajorityConfig) -> list[PendingRead]:
        """Records that ``member`` has confirmed this leader for all reads up to the number ``round_``.
        Returns the reads that a majority has now confirmed.
        """
        confirmed = 0
        for position, read in enumerate(self._pending):
            if read.round > round_:
                break
            read.acks[member] = True
            if voters.vote_result(read.acks) is VoteResult.WON:
                confirmed = position + 1
        return [self._pending.popleft() for _ in range(confirmed)]
