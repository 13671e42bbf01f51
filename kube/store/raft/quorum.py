"""Majority quorum calculations for votes and commit indexes."""

from collections.abc import Mapping
from enum import Enum


class VoteResult(Enum):
    PENDING = "pending"
    WON = "won"
    LOST = "lost"


class MajorityConfig:
    """A set of voters that decides by majority. ``voters`` is sorted, so that iteration is deterministic."""

    def __init__(self, voters: tuple[int, ...]) -> None:
        self.voters = tuple(sorted(voters))
        self.quorum = len(voters) // 2 + 1

    def committed_index(self, acked: Mapping[int, int]) -> int:
        """Returns the highest index that a majority has acknowledged. ``acked`` must contain only voters; a
        voter that is absent has acknowledged nothing.
        """
        if len(acked) < self.quorum:
            return 0
        return sorted(acked.values())[-self.quorum]

    def vote_result(self, votes: Mapping[int, bool]) -> VoteResult:
        """Tallies the votes. The result is LOST as soon as the outstanding votes can't produce a majority."""
        granted = missing = 0
        for voter in self.voters:
            vote = votes.get(voter)
            if vote is None:
                missing += 1
            elif vote:
                granted += 1
        if granted >= self.quorum:
            return VoteResult.WON
        return VoteResult.PENDING if granted + missing >= self.quorum else VoteResult.LOST
