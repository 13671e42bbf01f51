"""Puts, transactions and ranges through a store in this process."""

import asyncio
import gc
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import ExitStack
from itertools import product
from typing import Any

from benchmarks.harness import Parser, Report
from benchmarks.loops import PLAIN_LOOPS, run_as_kube_up
from kube import open_store
from kube.bench.processes import directory
from kube.bench.reporting.results import Row
from kube.store.kv import Compare, CompareResult, CompareTarget, Put, Range, Txn
from kube.store.local import LocalStore
from kube.store.member import Member

DESCRIPTION = (
    "Closed loop, with keys of 20 B. Each run begins with an empty store, and a leader is elected before timing "
    "starts. Checked: every key, and that the replicas are equal."
)

Loop = Callable[[Coroutine[Any, Any, None]], None]


class Client:
    """One closed-loop client, with its own keys."""

    def __init__(self, store: LocalStore, number: int, value: bytes) -> None:
        self.store = store
        self.prefix = b"/bench/%05d/" % number
        self.value = value
        self.revision = 0

    def key(self, turn: int) -> bytes:
        return b"%s%07d" % (self.prefix, turn)

    async def put(self, turn: int) -> None:
        await self.store.put(self.key(turn), self.value)

    async def create(self, turn: int) -> None:
        result = await self.store.optimistic_put(self.key(turn), self.value, 0)
        if not result.succeeded:
            raise ValueError(f"{self.key(turn)!r} was there already")

    async def update(self, turn: int) -> None:  # noqa: ARG002  # its key stays the same
        """The API server's compare-and-swap."""
        result = await self.store.optimistic_put(self.key(0), self.value, self.revision)
        if not result.succeeded:
            raise ValueError(f"{self.key(0)!r} was written by somebody else")
        self.revision = result.revision

    async def cas(self, turn: int) -> None:  # noqa: ARG002  # its key stays the same
        """The same write as a general transaction."""
        key = self.key(0)
        unchanged = Compare(key, CompareTarget.MOD, CompareResult.EQUAL, self.revision)
        result = await self.store.txn(Txn((unchanged,), (Put(key, self.value),), (Range(key),)))
        if not result.succeeded:
            raise ValueError(f"{key!r} was written by somebody else")
        self.revision = result.revision

    async def range(self, turn: int) -> None:
        if not turn:
            await self.put(0)
        found = await self.store.range(self.key(0))
        if found.kvs[0].value != self.value:
            raise ValueError("another value")


OPS: dict[str, Callable[[Client, int], Coroutine[Any, Any, None]]] = {
    "put": Client.put,
    "create": Client.create,
    "update": Client.update,
    "cas": Client.cas,
    "range": Client.range,
}
WRITES_KEYS = ("put", "create")


async def measure(options: Namespace, op: str, size: int, clients: int) -> float:
    """Returns the seconds for ``ops_each`` operations by one client, or eight times as many in total by several."""
    each: int = options.ops_each if clients == 1 else max(1, options.ops_each * 8 // clients)
    with ExitStack() as stack:
        path = None
        if options.directory is not None:
            path = stack.enter_context(directory(options.directory)) / "data"
        async with open_store(path, replicas=options.replicas) as store:
            value = b"x" * size
            await work([Client(store, 99_999, value)], OPS[op], 200)
            await store.delete_range(b"/", b"0")
            gc.collect()
            begin = time.perf_counter()
            await work([Client(store, number, value) for number in range(clients)], OPS[op], each)
            seconds = time.perf_counter() - begin
            await verify(store, clients * each if op in WRITES_KEYS else clients, value)
    return seconds / (clients * each)


async def work(clients: list[Client], act: Callable[[Client, int], Awaitable[None]], each: int) -> None:
    async def loop(client: Client) -> None:
        for turn in range(each):
            await act(client, turn)

    if len(clients) == 1:
        await loop(clients[0])
    else:
        await asyncio.gather(*map(loop, clients))


async def verify(store: LocalStore, count: int, value: bytes) -> None:
    """Checks that every key exists and that all replicas are equal."""
    found = await store.range(b"/", b"0")
    if found.count != count or any(kv.value != value for kv in found.kvs):
        raise ValueError(f"{found.count} keys instead of {count}")
    members = await settled(store)
    states = [member.machine.kv.live for member in members]
    if any(state != states[0] for state in states):
        raise ValueError("replicas differ")


async def settled(store: LocalStore) -> list[Member]:
    """Returns all members once each has applied the last entry. Followers learn of the last commit on the next tick."""
    members = [replica.member for replica in store.front.all_replicas() if replica.member is not None]
    async with asyncio.timeout(30):
        while len({member.applied_index for member in members}) > 1:  # noqa: ASYNC110  # a follower sends no message when it has applied an entry
            await asyncio.sleep(0.01)
    return members


LOOPS: dict[str, Loop] = {
    name: run_as_kube_up if name == "uvloop" else run for name, run in PLAIN_LOOPS.items()
}


def add_options(parser: Parser) -> None:
    parser.runs(7)
    parser.option("--ops", list(OPS), "the operations", choices=OPS, metavar="OP")
    parser.option("--clients", [1, 64, 1000], "number of concurrent clients")
    parser.option("--sizes", [256, 2048], "value size in bytes")
    parser.option(
        "--ops-each", 2000, "operations for a single client; several clients do eight times as many in total"
    )
    parser.option("--replicas", 3, "number of store members", type=int, choices=(1, 3, 5))
    parser.option("--loops", list(LOOPS), "the event loops", choices=LOOPS)
    parser.add_argument(
        "--directory", metavar="DIR", help="keep the data under this directory, and sync writes to disk"
    )


def run(report: Report, options: Namespace) -> None:
    for op, size, clients, loop in product(options.ops, options.sizes, options.clients, options.loops):
        unit, better = ("us", "less") if clients == 1 else ("1/s", "more")
        row = report.row(f"{op} {size} B, {clients} clients, {loop}", unit, better=better)

        async def sample(row: Row = row, op: str = op, size: int = size, clients: int = clients) -> None:
            seconds = await measure(options, op, size, clients)
            row.samples.append(seconds * 1e6 if row.unit == "us" else 1 / seconds)

        for _ in report.runs(options.runs, row.name):
            LOOPS[loop](sample())
