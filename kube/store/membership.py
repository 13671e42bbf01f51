"""Store membership: the member table, the rules for changing it, and member and cluster IDs.

The member table is part of the replicated state machine. The rules follow etcd's
``server/etcdserver/api/membership`` (ValidateConfigurationChange, IsReadyToAddVotingMember and related
functions).
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from typing import Self

import msgspec
from msgspec.structs import replace

from kube.store.administration import MemberInfo
from kube.store.errors import (
    MemberExistsError,
    MemberNotFoundError,
    MemberNotLearnerError,
    PeerURLExistsError,
    TooManyLearnersError,
)
from kube.store.raft.messages import NO_NODE, ConfChange, ConfChangeSingle, ConfChangeType

MAX_LEARNERS = 1
"""etcd's default for --experimental-max-learners."""
LEARNER_READY_FRACTION = 0.9
"""A learner can be promoted once it has replicated this fraction of the leader's log (etcd's readyPercent)."""


class MemberTable(msgspec.Struct, frozen=True):
    """The store's current and former members."""

    members: tuple[MemberInfo, ...] = ()
    """Sorted by ID."""
    removed: tuple[int, ...] = ()
    """The sorted IDs of former members. They can't be reused."""

    @classmethod
    def from_members(cls, members: Iterable[MemberInfo], removed: Iterable[int] = ()) -> Self:
        return cls(tuple(sorted(members, key=lambda each: each.id)), tuple(sorted(removed)))

    def get(self, member: int) -> MemberInfo:
        """Raises MemberNotFoundError if no member has this ID."""
        for each in self.members:
            if each.id == member:
                return each
        raise MemberNotFoundError(member)

    @property
    def voters(self) -> tuple[MemberInfo, ...]:
        return tuple(each for each in self.members if not each.is_learner)

    # ---- changes applied from the log

    def validate_change(self, change: ConfChange) -> None:
        """Validates a membership change. Raises MemberNotFoundError (also for the ID of a removed member),
        MemberExistsError, PeerURLExistsError, MemberNotLearnerError or TooManyLearnersError.
        """
        self.with_change(change)

    def with_change(self, change: ConfChange) -> MemberTable:
        """Returns a new table with the change applied. Raises the same errors as ``validate_change``."""
        # ``context`` holds the MemberInfo of each added or updated member. An ADD_NODE change without a
        # MemberInfo promotes a learner.
        context = change.context if isinstance(change.context, tuple) else ()
        infos = {info.id: info for info in context}
        table = self
        for single in change.changes:
            table = _HANDLER_BY_CONF_CHANGE_TYPE[single.type](table, single.node, infos)
        return table

    def with_published_attributes(self, member: int, name: str, client_urls: tuple[str, ...]) -> MemberTable:
        """Returns a new table with the name and client URLs that a started member has published. Removed
        members are ignored.
        """
        return MemberTable(
            tuple(
                replace(each, name=name, client_urls=client_urls) if each.id == member else each
                for each in self.members
            ),
            self.removed,
        )

    def _add_member(self, member: int, infos: Mapping[int, MemberInfo], *, learner: bool) -> MemberTable:
        if member in self.removed:
            raise MemberNotFoundError(member)
        info = infos.get(member)
        if info is None:
            return self._promote_member(member)
        if any(each.id == member for each in self.members):
            raise MemberExistsError(member)
        self._require_unique_peer_urls(info)
        if learner and sum(each.is_learner for each in self.members) >= MAX_LEARNERS:
            raise TooManyLearnersError
        added = replace(info, name="", client_urls=(), is_learner=learner)
        return MemberTable.from_members((*self.members, added), self.removed)

    def _promote_member(self, member: int) -> MemberTable:
        info = self.get(member)
        if not info.is_learner:
            raise MemberNotLearnerError(member)
        return self._with_member_replaced(replace(info, is_learner=False))

    def _remove_member(self, member: int) -> MemberTable:
        self.get(member)
        return MemberTable.from_members(
            [each for each in self.members if each.id != member], (*self.removed, member)
        )

    def _update_member(self, member: int, infos: Mapping[int, MemberInfo]) -> MemberTable:
        info = self.get(member)
        new = infos.get(member, info)
        self._require_unique_peer_urls(new)
        return self._with_member_replaced(replace(info, peer_urls=new.peer_urls))

    def _require_unique_peer_urls(self, info: MemberInfo) -> None:
        taken = [url for each in self.members if each.id != info.id for url in each.peer_urls]
        if any(url in taken for url in info.peer_urls):
            raise PeerURLExistsError

    def _with_member_replaced(self, info: MemberInfo) -> MemberTable:
        return MemberTable(tuple(info if each.id == info.id else each for each in self.members), self.removed)

    # ---- checks that a membership change keeps quorum

    def can_add_voter(self) -> bool:
        """Returns whether the voters that have started would still form a quorum if a voter were added.

        As in etcd, growing from one voter to two is exempt, so that a store restored from a backup can grow.
        """
        started = sum(bool(each.name) for each in self.voters)
        members = len(self.voters) + 1
        return (started == 1 and members == 2) or started >= members // 2 + 1

    def can_remove_voter(self, member: int) -> bool:
        others = [each for each in self.voters if each.id != member]
        return sum(bool(each.name) for each in others) >= len(others) // 2 + 1

    def can_promote_learner(self) -> bool:
        """Returns whether enough voters have started to keep quorum after a promotion. The learner counts as
        started.
        """
        started = sum(bool(each.name) for each in self.voters) + 1
        return started >= (len(self.voters) + 1) // 2 + 1


_HANDLER_BY_CONF_CHANGE_TYPE: dict[
    ConfChangeType, Callable[[MemberTable, int, Mapping[int, MemberInfo]], MemberTable]
] = {
    ConfChangeType.ADD_NODE: lambda table, member, infos: table._add_member(member, infos, learner=False),  # noqa: SLF001  # MemberTable's own dispatch table
    ConfChangeType.ADD_LEARNER_NODE: lambda table, member, infos: table._add_member(  # noqa: SLF001  # MemberTable's own dispatch table
        member, infos, learner=True
    ),
    ConfChangeType.REMOVE_NODE: lambda table, member, _: table._remove_member(member),  # noqa: SLF001  # MemberTable's own dispatch table
    ConfChangeType.UPDATE_NODE: lambda table, member, infos: table._update_member(member, infos),  # noqa: SLF001  # MemberTable's own dispatch table
}


def to_noop_change(change: ConfChange) -> ConfChange:
    """Returns a no-op change. Raft applies it instead of a change that was committed but then found
    invalid.
    """
    return ConfChange(tuple(ConfChangeSingle(single.type, NO_NODE) for single in change.changes[:1]))


# ---- ids


def compute_member_id(peer_urls: Iterable[str], token: str, added_at: int = 0) -> int:
    """Returns a member ID: a 64-bit hash of the member's sorted peer URLs and the cluster token.

    ``added_at`` is hashed too, so that a member that rejoins with the same URLs gets a new ID. It is the Unix
    time in microseconds; etcd uses seconds, and so can't re-add a member within a second.
    """
    text = "".join(sorted(peer_urls)) + token + (str(added_at) if added_at else "")
    return _hash_to_nonzero_id(text.encode())


def cluster_id(members: Iterable[int]) -> int:
    """Returns a hash of the initial members' IDs (etcd's ``genID``)."""
    return _hash_to_nonzero_id(b"".join(member.to_bytes(8, "big") for member in sorted(members)))


def _hash_to_nonzero_id(data: bytes) -> int:
    return int.from_bytes(hashlib.sha1(data, usedforsecurity=False).digest()[:8], "big") or 1


def build_initial_members(cluster: Mapping[str, tuple[str, ...]], token: str) -> tuple[MemberInfo, ...]:
    """Returns the members of a new store. Their names are empty until they have started."""
    return MemberTable.from_members(
        MemberInfo(compute_member_id(urls, token), peer_urls=urls) for urls in cluster.values()
    ).members
