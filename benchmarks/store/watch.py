"""Watches on one prefix: their cost per write, and the latency until the last one has the event."""

import asyncio
import gc
import statistics
import time
from argparse import Namespace

from benchmarks.harness import Parser, Report
from kube import open_store
from kube.store.kv import WatchStream, prefix_end
from kube.store.local import LocalStore

DESCRIPTION = (
    "Three replicas. Every watch is open and has its own reader task before timing starts. Checked: every watch "
    "received every event once."
)
PREFIX = b"/watched/"


class Reader:
    """Reads one stream until it has received ``expected`` events."""

    def __init__(self, stream: WatchStream) -> None:
        self.stream = stream
        self.revisions: list[int] = []
        self.last = 0.0

    async def read(self, expected: int) -> None:
        while len(self.revisions) < expected:
            batch = await self.stream.next()
            self.last = time.perf_counter()
            self.revisions += [event.kv.mod_revision for event in batch.events]


async def write(store: LocalStore, readers: list[Reader], writes: int) -> tuple[list[float], list[float]]:
    """Returns, for each write, the seconds until the acknowledgement and until the last reader has the event."""
    acknowledged, delivered = [], []
    for number in range(writes):
        reading = [asyncio.create_task(reader.read(number + 1)) for reader in readers]
        await asyncio.sleep(0.05)
        begin = time.perf_counter()
        await store.put(PREFIX + b"key", b"x" * 256)
        acknowledged.append(time.perf_counter() - begin)
        await asyncio.gather(*reading)
        delivered.append(max((reader.last for reader in readers), default=begin) - begin)
    return acknowledged, delivered


async def measure(watches: int, writes: int) -> tuple[float, float]:
    """Returns the medians of the results of ``write``."""
    async with open_store(replicas=3) as store:
        readers = [Reader(await store.watch(PREFIX, prefix_end(PREFIX))) for _ in range(watches)]
        gc.collect()
        acknowledged, delivered = await write(store, readers, writes)
        if any(reader.revisions != list(range(2, writes + 2)) for reader in readers):
            raise ValueError("a watch missed an event or had one twice")
    return statistics.median(acknowledged), statistics.median(delivered)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--watches", 10_000, "number of watches")
    parser.option("--writes", 10, "writes per run")


def run(report: Report, options: Namespace) -> None:
    without = report.row("acknowledged, no watch", "ms")
    acknowledged = report.row(f"acknowledged, {options.watches:,} watches", "ms")
    added = report.row("added to the acknowledgement", "ms")
    delivered = report.row("last watch has the event", "ms")
    for _ in report.runs(options.runs):
        alone, _ = asyncio.run(measure(0, options.writes))
        watched, last = asyncio.run(measure(options.watches, options.writes))
        without.samples.append(alone * 1e3)
        acknowledged.samples.append(watched * 1e3)
        added.samples.append(max(0.0, watched - alone) * 1e3)
        delivered.samples.append(last * 1e3)
