"""A proposal is answered once, or proposed again when it is known to be lost."""

import asyncio

import pytest

from kube.store.errors import RequestTimeoutError
from kube.store.kv import Put
from kube.store.proposals import PendingProposal, PendingProposals


class Table(PendingProposals):
    def __init__(self) -> None:
        self.again: list[PendingProposal] = []
        super().__init__(self.again.append)

    def take(self, count: int, term: int, first: int) -> list[PendingProposal]:
        loop = asyncio.get_running_loop()
        proposals = [PendingProposal(Put(b"k", b""), 1, None, loop.create_future(), 10) for _ in range(count)]
        self.record_log_positions(proposals, term, first)
        return proposals


async def test_an_entry_is_identified_by_its_term_and_index() -> None:
    table = Table()
    first, second = table.take(2, term=3, first=7)
    assert (first.term, first.index, second.index) == (3, 7, 8)
    assert table.pending == {(3, 7): first, (3, 8): second}


async def test_two_leaders_entries_at_one_index_are_not_confused() -> None:
    table = Table()
    (old,) = table.take(1, term=3, first=7)
    (new,) = table.take(1, term=4, first=7)
    assert table.pending.pop((4, 7)) is new
    assert table.pending == {(3, 7): old}


async def test_an_entry_of_a_newer_term_shows_which_older_proposals_are_lost() -> None:
    table = Table()
    old = table.take(2, term=3, first=7)
    (new,) = table.take(1, term=4, first=8)
    table.retry_proposals_from_older_terms(3)
    assert table.again == []
    table.retry_proposals_from_older_terms(4)
    assert table.again == old
    assert [proposal.term for proposal in old] == [0, 0]
    assert table.pending == {(4, 8): new}


async def test_a_restarted_member_that_applies_old_terms_again_decides_nothing() -> None:
    table = Table()
    table.retry_proposals_from_older_terms(5)
    table.take(1, term=6, first=9)
    table.retry_proposals_from_older_terms(2)
    assert table.again == []


async def test_proposals_that_a_snapshot_skips_may_have_been_applied() -> None:
    table = Table()
    skipped, later = table.take(2, term=3, first=7)
    table.fail_proposals_up_to_index(7)
    assert isinstance(skipped.future.result(), RequestTimeoutError)
    assert table.pending == {(3, 8): later}


@pytest.mark.parametrize("ended", ["answered", "cancelled"])
async def test_only_the_first_answer_counts(ended: str) -> None:
    table = Table()
    (proposal,) = table.take(1, term=1, first=1)
    if ended == "answered":
        proposal.set_result("first")
    else:
        proposal.future.cancel()
    proposal.set_result("second")
    assert proposal.future.cancelled() or proposal.future.result() == "first"
