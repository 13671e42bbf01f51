"""Tracks Raft proposals that are waiting for their log entry to be applied.

A proposal is identified by its entry's (term, index), which Raft never reuses. The first member in this
process to apply the entry returns the result.

A proposal is retried only if it is certainly lost. For example, a pending proposal of term 3 is lost once an
entry of term 4 has been applied. After a mere timeout, the proposal may still be applied.
"""

from collections.abc import Callable, Iterable, Mapping

import msgspec

from kube.base.unpatched import asyncio
from kube.store.errors import RequestTimeoutError
from kube.store.kv import Txn
from kube.store.raft.messages import ConfChange
from kube.store.requests import Request


class PendingProposal(msgspec.Struct, eq=False):
    """A request that is waiting to be applied."""

    request: Request | ConfChange
    size: int
    notes: Mapping[bytes, object] | None
    future: asyncio.Future[object]
    deadline: int
    """The request times out once the store has run this many periodic timeout checks."""
    owner: object | None = None
    """The only member that may append the request to the log."""
    term: int = 0
    """The term of the request's log entry, or 0 until it is appended."""
    index: int = 0

    def set_result(self, result: object) -> None:
        """Passes the result, which may be a StoreError, to the caller if it is still waiting."""
        if not self.future.done():
            self.future.set_result(result)

    def release_payload(self) -> None:
        """Frees the payload of an abandoned proposal. The proposal itself may stay in a stalled member's
        mailbox for a long time.
        """
        self.request, self.notes = Txn(), None


class PendingProposals:
    """The proposals that leaders have accepted. ``retry`` is called for each proposal that is lost in a
    leader change.
    """

    def __init__(self, retry: Callable[[PendingProposal], None]) -> None:
        self.pending: dict[tuple[int, int], PendingProposal] = {}
        """The proposals that are waiting to be applied, keyed by the (term, index) of their Raft log entry.
        The member that applies the entry removes and completes the proposal.
        """
        self._retry = retry
        self._term = 0
        """The newest term of an applied entry."""

    def __len__(self) -> int:
        return len(self.pending)

    def record_log_positions(self, proposals: Iterable[PendingProposal], term: int, first: int) -> None:
        """Records that a leader appended the proposals, in order, starting at index ``first``."""
        pending = self.pending
        for index, proposal in enumerate(proposals, first):
            proposal.term = term
            proposal.index = index
            pending[term, index] = proposal

    def restore_pending_proposals(self, proposals: Iterable[PendingProposal]) -> None:
        """Puts back proposals that were removed from ``pending`` but could not be completed."""
        for proposal in proposals:
            self.pending[proposal.term, proposal.index] = proposal

    def forget(self, proposal: PendingProposal) -> None:
        """Removes a proposal whose caller has stopped waiting."""
        self.pending.pop((proposal.term, proposal.index), None)

    def retry_proposals_from_older_terms(self, term: int) -> None:
        """Retries the proposals from older terms. Call this when an entry of ``term`` is applied."""
        if term <= self._term:
            return
        self._term = term
        lost = [proposal for proposal in self.pending.values() if proposal.term < term]
        for proposal in lost:
            self.forget(proposal)
            proposal.term = 0
            self._retry(proposal)

    def fail_proposals_up_to_index(self, index: int) -> None:
        """Fails the proposals up to log index ``index`` with a timeout error. Their results are unknown,
        because a snapshot has replaced their log entries.
        """
        unseen = [proposal for proposal in self.pending.values() if proposal.index <= index]
        for proposal in unseen:
            self.forget(proposal)
            proposal.set_result(RequestTimeoutError())
