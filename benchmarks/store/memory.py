"""Memory overhead per key, with one replica and for each additional replica."""

import asyncio
import gc
import json
import subprocess
import sys
from argparse import Namespace

from benchmarks.harness import Parser, Report
from benchmarks.store.puts import settled
from kube import open_store
from kube.bench.processes import megabytes, require_linux

DESCRIPTION = (
    "64 clients put each key once. The log entries retained for followers count too. Each run has its own process. "
    "Checked: every value, and the hashes of the replicas."
)
CLIENTS = 64


def value(number: int, size: int) -> bytes:
    """Returns a different value for each key, since real values share no memory either."""
    return (b"%015d|" % number) * (size // 16)


async def fill(replicas: int, keys: int, size: int) -> float:
    """Returns the bytes per key, excluding the value."""
    async with open_store(replicas=replicas) as store:
        numbers = iter(range(keys))
        gc.collect()
        before = megabytes()

        async def client() -> None:
            for number in numbers:
                await store.put(b"/registry/pods/default/%08d" % number, value(number, size))

        await asyncio.gather(*(client() for _ in range(CLIENTS)))
        members = await settled(store)
        gc.collect()
        used = (megabytes() - before) * 2**20
        hashes = {member.machine.hash_kv().hash for member in members}
        if len(hashes) != 1 or len(members) != replicas:
            raise ValueError(f"the replicas differ: {hashes}")
        for number in range(keys):
            if members[0].machine.kv.live[b"/registry/pods/default/%08d" % number].value != value(
                number, size
            ):
                raise ValueError(f"key {number} has another value")
    return used / keys - len(value(0, size))


def add_options(parser: Parser) -> None:
    parser.runs(3)
    parser.option("--keys", 150_000, "number of keys")
    parser.option("--size", 2048, "value size in bytes")
    parser.option("--replicas", [1, 3], "number of store members", type=int, choices=(1, 3, 5))


def run(report: Report, options: Namespace) -> None:
    require_linux()
    rows = {replicas: report.row(f"a key, {replicas} replicas", "B") for replicas in options.replicas}
    further = report.row("each further replica", "B")
    for _ in report.runs(options.runs):
        used = {}
        for replicas, row in rows.items():
            command = [sys.executable, "-m", "benchmarks.store.memory", str(replicas)]
            done = subprocess.run(
                [*command, str(options.keys), str(options.size)], capture_output=True, check=False
            )
            if done.returncode:
                raise RuntimeError(done.stderr.decode())
            used[replicas] = json.loads(done.stdout)
            row.samples.append(used[replicas])
        least, most = min(used), max(used)
        if most > least:
            further.samples.append((used[most] - used[least]) / (most - least))


if __name__ == "__main__":
    print(json.dumps(asyncio.run(fill(*map(int, sys.argv[1:])))))
