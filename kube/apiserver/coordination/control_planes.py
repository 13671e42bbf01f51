"""A registry of the control planes that share a store, and of the simulated nodes that each one runs.

A control plane that restarts with the same host and listen address gets its old nodes back.
"""

import math
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from itertools import count
from typing import Final

import msgspec
from msgspec import Struct

from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.base.clock import Clock
from kube.base.process.pids import has_process_exited
from kube.store.errors import CorruptError, LeaseNotFoundError, NoSpaceError
from kube.store.kv import KeyValue, Store, prefix_end

CONTROL_PLANES_KEY: Final = b"/kube-actors/control-planes"
LIVENESS_KEY_PREFIX: Final = b"/kube-actors/alive/"
"""The prefix of the liveness keys. Each running control plane holds a key that consists of this prefix and
its identity.
"""
IN_STORE_PROCESS: Final = "store"
"""The ``place`` of a control plane that runs in the store's process."""
_MAX_PREDECESSORS: Final = 4


class ControlPlaneRegistration(Struct, frozen=True, kw_only=True):
    """The record with which a control plane registers itself."""

    identity: str
    place: str
    """The host and listen address, or ``IN_STORE_PROCESS``."""
    process: str = ""
    """Identifies the OS process."""
    predecessors: tuple[str, ...] = ()
    """The identities of the control planes that this one replaced, newest first."""
    nodes: tuple[tuple[int, int], ...] = ()
    """The numbers of the simulated nodes, as inclusive (first, last) ranges."""

    def assigned_node_indexes(self) -> list[int]:
        return [number for first, last in self.nodes for number in range(first, last + 1)]


def compress_numbers_to_ranges(numbers: Iterable[int]) -> tuple[tuple[int, int], ...]:
    """Compresses numbers into the inclusive ranges used by ``ControlPlaneRegistration.nodes``, preserving
    their order.

    >>> compress_numbers_to_ranges([0, 1, 2, 7, 5, 6])
    ((0, 2), (7, 7), (5, 6))
    """
    found: list[tuple[int, int]] = []
    for number in numbers:
        if found and number == found[-1][1] + 1:
            found[-1] = found[-1][0], number
        else:
            found.append((number, number))
    return tuple(found)


def add_control_plane(
    table: Sequence[ControlPlaneRegistration],
    new: ControlPlaneRegistration,
    wanted: int,
    *,
    before: ControlPlaneRegistration | None,
    alive: Collection[str],
    existing: Collection[int],
) -> tuple[ControlPlaneRegistration, ...]:
    """Returns ``table`` with ``new`` added. After a restart, ``new`` replaces the old registration
    ``before``.

    ``alive`` holds the identities of the running control planes. ``existing`` holds the numbers of the
    existing Nodes.
    """
    others = []
    for each in table:
        kept = [
            number for number in each.assigned_node_indexes() if each.identity in alive or number in existing
        ]
        # A stopped control plane stays only while it has Nodes.
        if each is not before and (kept or each.identity in alive):
            others.append(msgspec.structs.replace(each, nodes=compress_numbers_to_ranges(kept)))
    own = [] if before is None else before.assigned_node_indexes()
    taken = {number for each in others for number in each.assigned_node_indexes()}.union(existing, own)
    free = (number for number in count() if number not in taken)
    own += [next(free) for _ in range(wanted - len(own))]
    predecessors = () if before is None else (before.identity, *before.predecessors)[:_MAX_PREDECESSORS]
    return *others, msgspec.structs.replace(
        new, predecessors=predecessors, nodes=compress_numbers_to_ranges(own)
    )


class ControlPlaneRegistry:
    """Maintains the list of control planes in the store. ``session`` holds the store lease that shows that
    this process is alive. It is None if no other process can use the store.
    """

    def __init__(self, store: Store, session: KeepAliveLeaseSession | None, clock: Clock) -> None:
        self._store = store
        self._session = session
        self._clock = clock

    async def register(
        self, new: ControlPlaneRegistration, wanted: int, existing: Callable[[], Awaitable[Collection[int]]]
    ) -> ControlPlaneRegistration:
        """Registers a control plane and reserves at least ``wanted`` numbers for its simulated nodes (the N
        in ``node-N``).

        ``existing()`` returns the numbers of the existing Nodes. Raises StoreError and any error from
        ``existing``.

        A full store does not stop a restart, because users need a running cluster to delete objects. The
        earlier registration then stays in the store, and goes on reserving the nodes.
        """
        if self._session is not None:
            with suppress(NoSpaceError):
                await self._session.put_key(LIVENESS_KEY_PREFIX + new.identity.encode(), b"")
        while True:
            found = await self._store.range(CONTROL_PLANES_KEY)
            table = _decode_control_planes(found.kvs[0]) if found.kvs else ()
            before = await self._find_predecessor(new, table)
            # The first control plane to register takes over any existing Nodes. They may come from an earlier
            # release.
            nodes = await existing() if found.kvs else ()
            entered = add_control_plane(
                table, new, wanted, before=before, alive=await self.list_live_identities(), existing=nodes
            )
            revision = found.kvs[0].mod_revision if found.kvs else 0
            try:
                result = await self._store.optimistic_put(
                    CONTROL_PLANES_KEY, msgspec.json.encode(entered), revision
                )
            except NoSpaceError:
                if before is None and new.place != IN_STORE_PROCESS:
                    raise
                return entered[-1]
            if result.succeeded:
                return entered[-1]

    async def list_live_identities(self) -> frozenset[str]:
        found = await self._store.range(LIVENESS_KEY_PREFIX, prefix_end(LIVENESS_KEY_PREFIX), keys_only=True)
        return frozenset(kv.key.removeprefix(LIVENESS_KEY_PREFIX).decode() for kv in found.kvs)

    async def _find_predecessor(
        self, new: ControlPlaneRegistration, table: Sequence[ControlPlaneRegistration]
    ) -> ControlPlaneRegistration | None:
        for each in table:
            if each.place == new.place and (
                new.place == IN_STORE_PROCESS or await self._has_exited(each, new.process)
            ):
                return each
        return None

    async def _has_exited(self, other: ControlPlaneRegistration, own_process: str) -> bool:
        """Returns whether another control plane has exited. If its OS process cannot be checked, waits until
        its liveness key in the store is renewed or expires.
        """
        ended, is_here = has_process_exited(other.process), other.process == own_process != ""
        if ended is not None and not is_here:
            return ended
        last = math.inf
        while left := await self._get_liveness_key_ttl(other):
            if is_here or left > last:
                return False
            last = left
            await self._clock.sleep(1.0)
        return True

    async def _get_liveness_key_ttl(self, other: ControlPlaneRegistration) -> float:
        found = await self._store.range(LIVENESS_KEY_PREFIX + other.identity.encode())
        try:
            return (await self._store.time_to_live(found.kvs[0].lease)).ttl if found.kvs else 0.0
        except LeaseNotFoundError:
            return 0.0


def _decode_control_planes(kv: KeyValue) -> tuple[ControlPlaneRegistration, ...]:
    try:
        return msgspec.json.decode(kv.value, type=ensure_decoder(tuple[ControlPlaneRegistration, ...]))
    except msgspec.DecodeError as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid list of control planes: {error}") from None
