"""The report's store members. Reading them needs no quorum."""

from contextlib import suppress
from typing import Final

from msgspec import Struct

from kube.base.unpatched import asyncio
from kube.health.ledger import Health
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


class EndpointRow(Struct, frozen=True):
    address: str
    problem: str


class StoreReport(Struct, frozen=True):
    revision: int | None
    problem: str
    members: list[MemberRow]
    endpoints: list[EndpointRow]


async def describe_store(store: Store, health: Health) -> StoreReport:
    status = None
    with suppress(StoreError, TimeoutError):  # the health names the cause
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            status = await store.status()
    problems = {
        each.name: each.detail if each.status == "unhealthy" else ""
        for each in health.checks
        if each.area == "store"
    }
    members = []
    if isinstance(store, LocalStore):
        members = _list_local_members(store.front)
    elif status is not None:
        members = [_describe_remote_member(status, member) for member in status.members]
    addresses = getattr(getattr(store, "config", None), "endpoints", ())  # only a client of etcd has them
    endpoints = [EndpointRow(each, problems.get(f"store member {each}", "")) for each in addresses]
    return StoreReport(
        None if status is None else status.revision, problems.get("store", ""), members, endpoints
    )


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
