"""The test bench's routes that stop and start the members of the built-in store."""

from typing import Final

from kube.actors.embedded_store import EmbeddedStore
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apiserver.interception import Route
from kube.apiserver.testbench.routes import parse_parameters
from kube.base.unpatched import asyncio

_POLL_SECONDS: Final = 0.01


def build_member_routes(store: object) -> dict[tuple[str, str], Route]:
    def require_store() -> EmbeddedStore:
        if not isinstance(store, EmbeddedStore):
            raise ApiError(409, errors.CONFLICT, "the store runs elsewhere: stop its processes instead")
        return store

    async def stop_member(query: dict[str, str], _: bytes) -> object:
        (name,) = parse_parameters(query, member="")
        own = require_store()
        member = int(name) if name.isdecimal() else await _find_member(own, name)
        await own.stop_member(member)
        return {"members": [member], "quorum": _has_quorum(own)}

    async def start_member(query: dict[str, str], _: bytes) -> object:
        (name,) = parse_parameters(query, member="all")
        own = require_store()
        if name != "all" and not name.isdecimal():
            raise ValueError(f"the member to start is a number or all, not {name!r}")
        members = sorted(set(own.front.voters) - _list_running(own)) if name == "all" else [int(name)]
        for member in members:
            await own.start_member(member)
        return {"members": members, "quorum": _has_quorum(own)}

    return {("POST", "stop-member"): stop_member, ("POST", "start-member"): start_member}


def _list_running(store: EmbeddedStore) -> set[int]:
    return {each.id for each in store.front.running_members}


def _has_quorum(store: EmbeddedStore) -> bool:
    return 2 * len(_list_running(store)) > len(store.front.voters)


async def _find_member(store: EmbeddedStore, role: str) -> int:
    """Waits for an election that is under way."""
    if role not in ("leader", "follower"):
        raise ValueError(f"the member to stop is leader, follower or a number, not {role!r}")
    while _has_quorum(store) and not store.leader:  # the store has no event for this
        await asyncio.sleep(_POLL_SECONDS)
    running = _list_running(store)
    found = running & {store.leader} if role == "leader" else running - {store.leader}
    if not found:
        state = f"{len(running)} of its {len(store.front.voters)} members are running"
        raise ApiError(409, errors.CONFLICT, f"the store has no {role}: {state}")
    return min(found)
