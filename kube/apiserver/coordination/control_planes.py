"""The control planes over one store: their identities in elections, and the numbers of their simulated nodes.

A new control plane gets the next free numbers. A restarted one gets its old numbers back, which stay reserved
while their Nodes exist. A restarted control plane is recognised by its place: the host and the address it
listens on.
"""

import math
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from itertools import count
from typing import Final

import msgspec
from msgspec import Struct

from kube.apimachinery.serializer import prepared
from kube.apiserver.coordination.session import Session
from kube.base.clock import Clock
from kube.base.processes import has_ended
from kube.store.errors import CorruptError, LeaseNotFoundError
from kube.store.kv import KeyValue, Store, prefix_end

TABLE: Final = b"/kube-actors/control-planes"
ALIVE: Final = b"/kube-actors/alive/"
"""The prefix of a key for each running control plane, which ends in its identity."""
AT_THE_STORE: Final = "store"
"""The place of the control plane in the store's process. There is only one at a time."""
_MAX_PREDECESSORS: Final = 4


class ControlPlane(Struct, frozen=True, kw_only=True):
    """``process`` is its ``process_mark``. ``predecessors`` are earlier identities at the same place, the
    latest first.

    ``nodes`` are ranges of numbers, each with its first and last one.
    """

    identity: str
    place: str
    process: str = ""
    predecessors: tuple[str, ...] = ()
    nodes: tuple[tuple[int, int], ...] = ()

    def numbers(self) -> list[int]:
        return [number for first, last in self.nodes for number in range(first, last + 1)]


def ranges(numbers: Iterable[int]) -> tuple[tuple[int, int], ...]:
    """Numbers as ``ControlPlane.nodes`` has them, in their order.

    >>> ranges([0, 1, 2, 7, 5, 6])
    ((0, 2), (7, 7), (5, 6))

    """
    found: list[tuple[int, int]] = []
    for number in numbers:
        if found and number == found[-1][1] + 1:
            found[-1] = found[-1][0], number
        else:
            found.append((number, number))
    return tuple(found)


def enter(
    table: Sequence[ControlPlane],
    new: ControlPlane,
    wanted: int,
    *,
    before: ControlPlane | None,
    alive: Collection[str],
    existing: Collection[int],
) -> tuple[ControlPlane, ...]:
    """The table with ``new`` at its end, which replaces ``before``.

    ``alive`` are identities, ``existing`` numbers that have a Node. A control plane that is not alive and has
    no Node is removed.
    """
    others = []
    for each in table:
        kept = [number for number in each.numbers() if each.identity in alive or number in existing]
        if each is not before and (kept or each.identity in alive):
            others.append(msgspec.structs.replace(each, nodes=ranges(kept)))
    own = [] if before is None else before.numbers()
    taken = {number for each in others for number in each.numbers()}.union(existing, own)
    free = (number for number in count() if number not in taken)
    own += [next(free) for _ in range(wanted - len(own))]
    predecessors = () if before is None else (before.identity, *before.predecessors)[:_MAX_PREDECESSORS]
    return *others, msgspec.structs.replace(new, predecessors=predecessors, nodes=ranges(own))


class Register:
    """``session`` is None if no other process can reach the store."""

    def __init__(self, store: Store, session: Session | None, clock: Clock) -> None:
        self._store = store
        self._session = session
        self._clock = clock

    async def enter(
        self, new: ControlPlane, wanted: int, existing: Callable[[], Awaitable[Collection[int]]]
    ) -> ControlPlane:
        """Join with at least so many nodes. Raises StoreError, and the errors of ``existing``."""
        if self._session is not None:
            await self._session.hold(ALIVE + new.identity.encode(), b"")
        while True:
            found = await self._store.range(TABLE)
            table = _read(found.kvs[0]) if found.kvs else ()
            before = await self._ended_at(new, table)
            # A store without a table is older than the table and had one control plane, whose Nodes this one takes over.
            nodes = await existing() if found.kvs else ()
            entered = enter(table, new, wanted, before=before, alive=await self._alive(), existing=nodes)
            revision = found.kvs[0].mod_revision if found.kvs else 0
            result = await self._store.optimistic_put(TABLE, msgspec.json.encode(entered), revision)
            if result.succeeded:
                return entered[-1]

    async def _alive(self) -> frozenset[str]:
        found = await self._store.range(ALIVE, prefix_end(ALIVE), keys_only=True)
        return frozenset(kv.key.removeprefix(ALIVE).decode() for kv in found.kvs)

    async def _ended_at(self, new: ControlPlane, table: Sequence[ControlPlane]) -> ControlPlane | None:
        for each in table:
            if each.place == new.place and (
                new.place == AT_THE_STORE or await self._has_ended(each, new.process)
            ):
                return each
        return None

    async def _has_ended(self, other: ControlPlane, own_process: str) -> bool:
        """Looks for its process on the same host. Elsewhere waits until its key expires or is renewed."""
        ended, is_here = has_ended(other.process), other.process == own_process != ""
        if ended is not None and not is_here:
            return ended
        last = math.inf
        while left := await self._seconds_left(other):
            if is_here or left > last:
                return False
            last = left
            await self._clock.sleep(1.0)
        return True

    async def _seconds_left(self, other: ControlPlane) -> float:
        found = await self._store.range(ALIVE + other.identity.encode())
        try:
            return (await self._store.time_to_live(found.kvs[0].lease)).ttl if found.kvs else 0.0
        except LeaseNotFoundError:
            return 0.0


def _read(kv: KeyValue) -> tuple[ControlPlane, ...]:
    try:
        return msgspec.json.decode(kv.value, type=prepared(tuple[ControlPlane, ...]))
    except msgspec.DecodeError as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid list of control planes: {error}") from None
