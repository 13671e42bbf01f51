"""Proposals, which wait for the result of their entry in the log.

When a leader accepts a proposal, the term and index of its entry identify it. Raft never gives the same pair
to another entry, so the first member in this process that applies the entry can safely answer.

When an entry of a newer term is applied, all unanswered proposals of older terms are lost for good: terms
never decrease along the log, so their entries would have been applied before. Such a proposal can be proposed
again without being applied twice. (After a mere timeout it could be applied twice, so there is no retry.)
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping

import msgspec

from kube.store.errors import RequestTimeoutError
from kube.store.kv import Txn
from kube.store.raft.messages import ConfChange
from kube.store.requests import Request


class Proposal(msgspec.Struct, eq=False):
    """``deadline`` is counted in sweeps of the store.

    ``owner`` is the only member that may accept the proposal. ``term`` is 0 until it has done so.
    """

    request: Request | ConfChange
    size: int
    notes: Mapping[bytes, object] | None
    future: "asyncio.Future[object]"
    deadline: int
    owner: object | None = None
    term: int = 0
    index: int = 0

    def answer(self, result: object) -> None:
        """Give the caller the result, which may be a StoreError, if it is still waiting."""
        if not self.future.done():
            self.future.set_result(result)

    def release(self) -> None:
        """Free the data of a proposal whose caller has given up. It may stay in a stalled member's mailbox."""
        self.request, self.notes = Txn(), None


class Proposals:
    """The proposals that leaders have accepted. ``retry`` is called with each one that is lost."""

    def __init__(self, retry: Callable[[Proposal], None]) -> None:
        self.pending: dict[tuple[int, int], Proposal] = {}
        """The proposals by term and index. The member that applies the entry removes and answers them."""
        self._retry = retry
        self._term = 0
        """The newest term of an applied entry."""

    def __len__(self) -> int:
        return len(self.pending)

    def taken(self, proposals: Iterable[Proposal], term: int, first: int) -> None:
        """Record that a leader has appended the proposals, in order, as the entries from ``first`` on."""
        pending = self.pending
        for index, proposal in enumerate(proposals, first):
            proposal.term = term
            proposal.index = index
            pending[term, index] = proposal

    def restore(self, proposals: Iterable[Proposal]) -> None:
        """Put back proposals that were removed from ``pending`` and could not be answered."""
        for proposal in proposals:
            self.pending[proposal.term, proposal.index] = proposal

    def forget(self, proposal: Proposal) -> None:
        """Remove a proposal whose caller no longer waits."""
        self.pending.pop((proposal.term, proposal.index), None)

    def term_applied(self, term: int) -> None:
        """Retry the proposals of older terms, because an entry of ``term`` is being applied."""
        if term <= self._term:
            return
        self._term = term
        lost = [proposal for proposal in self.pending.values() if proposal.term < term]
        for proposal in lost:
            self.forget(proposal)
            proposal.term = 0
            self._retry(proposal)

    def skipped(self, index: int) -> None:
        """A snapshot has replaced the entries up to ``index``: their proposals time out without a result."""
        unseen = [proposal for proposal in self.pending.values() if proposal.index <= index]
        for proposal in unseen:
            self.forget(proposal)
            proposal.answer(RequestTimeoutError())
