"""Runtime membership changes for a store whose members run in separate processes.

A membership change that could break the quorum is rejected before it is proposed (etcd's
--strict-reconfig-check). The change is validated again when it is applied to the member table.
"""

import random

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.etcd.member.standalone import CHANGE_BYTES, MemberClientRequestHandler
from kube.etcd.peer.network import PeerNetwork
from kube.etcd.urls import validate_member_urls
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.errors import NotEnoughStartedMembersError, UnhealthyClusterError
from kube.store.local import LocalStore
from kube.store.membership import MemberTable, compute_member_id
from kube.store.raft.messages import ConfChange, ConfChangeSingle, ConfChangeType

HEALTH_INTERVAL = 5.0
"""Members can be added or removed only after the existing members have been connected for this many seconds
(etcd's HealthInterval).
"""


class StandaloneStore(LocalStore):
    """A ``LocalStore`` for one member of a multi-process store."""

    front: MemberClientRequestHandler

    def __init__(
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        front: MemberClientRequestHandler,
        network: PeerNetwork,
        *,
        strict: bool = True,
        health_interval: float = HEALTH_INTERVAL,
    ) -> None:
        """``strict`` corresponds to etcd's --strict-reconfig-check."""
        super().__init__(config, clock, rng, front=front)
        self._clock = clock
        self._network = network
        self._strict = strict
        self._health_interval = health_interval
        self._log = get_logger(__name__)

    # ---- membership changes

    async def add_member(self, peer_urls: tuple[str, ...], *, learner: bool = False) -> MemberInfo:
        """Raises BadMemberURLsError, MemberExistsError, PeerURLExistsError, NotEnoughStartedMembersError,
        UnhealthyClusterError, TooManyLearnersError.
        """
        urls = validate_member_urls(peer_urls)
        info = MemberInfo(
            compute_member_id(urls, "", int(self._clock.now() * 1e6)), peer_urls=urls, is_learner=learner
        )
        kind = ConfChangeType.ADD_LEARNER_NODE if learner else ConfChangeType.ADD_NODE
        change = _build_conf_change(kind, info.id, info)
        table = await self._validate_change(change)
        if self._strict:
            if not learner and not table.can_add_voter():
                raise NotEnoughStartedMembersError
            if self._count_healthy_voters() < len(table.voters):
                raise UnhealthyClusterError
        await self._propose_change(change)
        return info

    async def remove_member(self, member: int) -> None:
        """Removes a member from the cluster. Raises MemberNotFoundError, NotEnoughStartedMembersError or
        UnhealthyClusterError.
        """
        change = _build_conf_change(ConfChangeType.REMOVE_NODE, member)
        table = await self._validate_change(change)
        if self._strict and not table.get(member).is_learner:
            if not table.can_remove_voter(member):
                raise NotEnoughStartedMembersError
            up = member == self.front.id or self._network.active_since(member) is not None
            if up and self._count_healthy_voters() - 1 < 1 + (len(table.voters) - 1) // 2:
                raise UnhealthyClusterError
        await self._propose_change(change)

    async def update_member(self, member: int, peer_urls: tuple[str, ...]) -> None:
        """Changes a member's peer URLs. Raises BadMemberURLsError, MemberNotFoundError or PeerURLExistsError."""
        info = MemberInfo(member, peer_urls=validate_member_urls(peer_urls))
        change = _build_conf_change(ConfChangeType.UPDATE_NODE, member, info)
        await self._validate_change(change)
        await self._propose_change(change)

    async def promote_member(self, member: int) -> None:
        """Raises MemberNotFoundError, MemberNotLearnerError, LearnerNotReadyError, NotEnoughStartedMembersError."""
        await self.front.promote_learner(member)

    async def _validate_change(self, change: ConfChange) -> MemberTable:
        """Validates a change against the current member table and returns that table. Raises the errors of
        ``MemberTable.validate_change``.
        """
        table = (await self.front.wait_for_readable_member()).machine.members
        table.validate_change(change)
        return table

    async def _propose_change(self, change: ConfChange) -> None:
        await self.front.propose(change, CHANGE_BYTES)

    def _count_healthy_voters(self) -> int:
        """Returns the number of voters, including this member, that have been connected for the health interval."""
        since = self._clock.monotonic() - self._health_interval
        active = [self._network.active_since(each.id) for each in self.front.table.voters]
        own = any(each.id == self.front.id for each in self.front.table.voters)
        return own + sum(each is not None and each <= since for each in active)


def _build_conf_change(kind: ConfChangeType, member: int, info: MemberInfo | None = None) -> ConfChange:
    return ConfChange((ConfChangeSingle(kind, member),), context=None if info is None else (info,))
