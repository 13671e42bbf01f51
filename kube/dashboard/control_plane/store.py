"""The report's store members. Reading them needs no quorum."""

import asyncio
from typing import Final

from msgspec import Struct

from kube.dashboard.control_plane.text import shorten
from kube.store.errors import StoreError
from kube.store.front import StoreFrontend
from kube.store.kv import Store, StoreStatus
from kube.store.local import LocalStore

_TIMEOUT_SECONDS: Final = 1.0


class MemberRow(Struct, frozen=True, rename="camel"):
    id: str
    """Hexadecimal, as etcdctl prints it. JavaScript's numbers can't hold etcd's IDs."""
    role: str
    term: int | None = None
    applied_index: int | None = None
    lag: int | None = None


class StoreReport(Struct, frozen=True):
    revision: int | None
    problem: str
    members: list[MemberRow]


async def describe_store(store: Store) -> StoreReport:
    status = None
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            status = await store.status()
        problem = ", ".join(status.errors).strip() if status.leader else "no leader"
    except StoreError as error:
        problem = str(error)
    except TimeoutError:
        problem = f"no response within {_TIMEOUT_SECONDS:g} s"
    members = []
    if isinstance(store, LocalStore):
        members = _list_local_members(store.front)
        if len(store.front.running_members) <= len(members) // 2:
            problem = "no quorum"
    elif status is not None:
        members = [_describe_remote_member(status, member) for member in status.members]
    return StoreReport(None if status is None else status.revision, shorten(problem), members)


def _list_local_members(front: StoreFrontend) -> list[MemberRow]:
    committed = max((each.raft.log.committed for each in front.running_members), default=0)
    rows = []
    for replica in front.all_replicas():
        name, member = f"{replica.id:x}", replica.member
        if member is None:
            rows.append(MemberRow(name, "stopped", replica.term))
        else:
            applied = member.applied_index
            rows.append(MemberRow(name, member.raft.role.value, replica.term, applied, committed - applied))
    return rows


def _describe_remote_member(status: StoreStatus, member: int) -> MemberRow:
    """A status names the leader, but has the numbers of only the member that responded."""
    name = f"{member:x}"
    if not status.raft_index:  # etcd has denied this user its status
        return MemberRow(name, "unknown", status.raft_term)
    if member != status.member:
        return MemberRow(name, "leader" if member == status.leader else "unknown")
    role = "learner" if status.is_learner else "follower"
    if member == status.leader:
        role = "leader"
    applied = status.raft_applied_index
    return MemberRow(name, role, status.raft_term, applied, max(0, status.raft_index - applied))
