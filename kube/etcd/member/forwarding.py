"""Forwards proposals from a follower to the leader.

Proposals from one event loop iteration are sent as one batch. The leader responds with their log indexes
before it sends the entries. The follower uses the indexes to match applied entries to proposals.

If the response is lost, the proposals are not resent. Their clients get an error that says that the outcome
is unknown.
"""

from collections.abc import Callable, Sequence

import msgspec

from kube.etcd.peer.messages import Forward, Forwarded, deserialize_error, serialize_error
from kube.store.errors import RequestTimeoutError, TooManyRequestsError
from kube.store.proposals import PendingProposal, PendingProposals
from kube.store.raft.confchange import ConfChangeError
from kube.store.raft.messages import ConfChange
from kube.store.raft.raft import ProposalDroppedError
from kube.store.raft.rawnode import RawNode

MAX_FORWARD_BYTES = 1 << 20
"""The approximate size limit in bytes for a batch of proposals forwarded to the leader. A single proposal may
exceed it.
"""


class _ProposalBatch(msgspec.Struct, frozen=True):
    leader: int
    term: int
    proposals: list[PendingProposal]


class ProposalForwarder:
    """Forwards a follower's proposals to the leader. ``retry`` is called with proposals that are known not to
    be in the leader's log.
    """

    def __init__(
        self,
        member: int,
        say: Callable[[Forward], bool],
        proposals: PendingProposals,
        retry: Callable[[Sequence[PendingProposal]], None],
        first_number: int,
    ) -> None:
        """``say`` sends a message, and returns False if the message was dropped. ``first_number`` is the
        first batch number. It should be random, so that batch numbers from before a restart are not reused.
        """
        self._member = member
        self._send_message = say
        self._proposals = proposals
        self._retry = retry
        self._batches: dict[int, _ProposalBatch] = {}
        """The batches that are waiting for the leader's response, keyed by batch number."""
        self._number = first_number

    def __len__(self) -> int:
        return len(self._batches)

    def send(self, proposals: Sequence[PendingProposal], leader: int, term: int) -> None:
        """Sends proposals in batches to the leader of ``term``."""
        batch: list[PendingProposal] = []
        size = 0
        for proposal in proposals:
            alone = type(proposal.request) is ConfChange
            if batch and (alone or size + proposal.size > MAX_FORWARD_BYTES):
                self._send_batch(batch, leader, term)
                batch, size = [], 0
            batch.append(proposal)
            size += proposal.size
            if alone:
                self._send_batch(batch, leader, term)
                batch, size = [], 0
        if batch:
            self._send_batch(batch, leader, term)

    def _send_batch(self, proposals: list[PendingProposal], leader: int, term: int) -> None:
        self._number += 1
        items = tuple((proposal.request, proposal.size) for proposal in proposals)
        if not self._send_message(Forward(leader, self._member, self._number, term, items)):
            self._retry(proposals)
            return
        for proposal in proposals:
            proposal.term = term  # the term in which the leader may commit the proposal
        self._batches[self._number] = _ProposalBatch(leader, term, proposals)

    def handle_response(self, response: Forwarded, applied_index: int, applied_term: int) -> None:
        """Handles the leader's response to a batch. ``applied_index`` and ``applied_term`` describe this
        member's last applied entry.
        """
        batch = self._batches.get(response.number)
        if batch is None or batch.leader != response.from_:
            return
        del self._batches[response.number]
        waiting = [proposal for proposal in batch.proposals if not proposal.future.done()]
        if response.error is not None:
            error = deserialize_error(response.error)
            for proposal in waiting:
                proposal.set_result(error)
        elif not response.first:
            self._retry_lost_proposals(waiting)
        else:
            self._record_log_indexes(batch, response.first, applied_index, applied_term)

    def _record_log_indexes(
        self, batch: _ProposalBatch, first: int, applied_index: int, applied_term: int
    ) -> None:
        self._proposals.record_log_positions(batch.proposals, batch.term, first)
        # A snapshot may have arrived first and already cover some of these proposals. A snapshot holds no
        # results, so those proposals must fail.
        self._proposals.fail_proposals_up_to_index(applied_index)
        if applied_term > batch.term:
            lost = [proposal for proposal in batch.proposals if proposal.index > applied_index]
            for proposal in lost:
                self._proposals.forget(proposal)
            self._retry_lost_proposals(lost)

    def _retry_lost_proposals(self, proposals: list[PendingProposal]) -> None:
        for proposal in proposals:
            proposal.term = 0
        self._retry(proposals)

    def on_peer_disconnected(self, peer: int) -> None:
        """Fails the pending batches sent to ``peer``, since they or their responses may have been lost."""
        for number in [number for number, batch in self._batches.items() if batch.leader == peer]:
            for proposal in self._batches.pop(number).proposals:
                proposal.set_result(RequestTimeoutError())

    def drop_abandoned_batches(self) -> None:
        """Forget batches whose callers have stopped waiting."""
        over = [
            number
            for number, batch in self._batches.items()
            if all(proposal.future.done() for proposal in batch.proposals)
        ]
        for number in over:
            del self._batches[number]


def handle_forwarded_batch(node: RawNode, forward: Forward) -> Forwarded:
    """Handles a batch that a follower has forwarded. The batch is proposed only if this member is the leader
    and its term matches the batch's.
    """
    raft = node.raft
    first, error = 0, None
    if raft.term == forward.term and forward.items:
        try:
            first = _propose_entries_or_conf_change(node, forward.items)
        except ProposalDroppedError:
            first = 0
        except ConfChangeError:
            error = serialize_error(TooManyRequestsError())
    return Forwarded(forward.from_, forward.to, forward.number, first, error)


def _propose_entries_or_conf_change(node: RawNode, items: tuple[tuple[object, int], ...]) -> int:
    """Proposes the items and returns the index of the first entry. Raises ProposalDroppedError or ConfChangeError."""
    data, size = items[0]
    if isinstance(data, ConfChange):
        return node.propose_conf_change(data, size)
    return node.propose(items)
