"""Time from starting `kube store serve` on a large data directory until it serves a read."""

import asyncio
import os
import time
from argparse import Namespace
from pathlib import Path

from benchmarks.harness import Parser, Report, timed
from benchmarks.loops import run_on_fastest_loop
from benchmarks.store.extras import require_extras
from benchmarks.store.memory import value
from benchmarks.store.servers import serving
from benchmarks.store.workloads import count
from kube import open_store
from kube.bench.processes import KUBE, directory, free_port, process

DESCRIPTION = "The directory is filled and closed before timing starts. Checked: the number of keys."
CLIENTS = 512


async def fill(path: Path, replicas: int, keys: int, size: int) -> None:
    async with open_store(path, replicas=replicas) as store:
        numbers = iter(range(keys))

        async def client() -> None:
            for number in numbers:
                await store.put(b"/bench/%08d" % number, value(number, size))

        await asyncio.gather(*(client() for _ in range(CLIENTS)))


def forget(path: Path) -> None:
    """Drop the files under ``path`` from the page cache."""
    for each in path.rglob("*"):
        if each.is_file():
            descriptor = os.open(each, os.O_RDONLY)
            os.fsync(descriptor)
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(descriptor)


def add_options(parser: Parser) -> None:
    parser.runs(3)
    parser.option("--keys", 300_000, "number of keys")
    parser.option("--size", 2048, "value size in bytes")
    parser.option("--replicas", 1, "number of store members", type=int, choices=(1, 3, 5))
    parser.option("--directory", "/var/tmp", "the parent directory for the data", type=str, metavar="DIR")
    parser.add_argument(
        "--cold", action="store_true", help="drop the files from the page cache before each run"
    )


def run(report: Report, options: Namespace) -> None:
    require_extras()
    with directory(options.directory) as root:
        data = root / "data"
        report.progress(f"writing {options.keys:,} keys")
        begin = time.perf_counter()
        run_on_fastest_loop(fill(data, options.replicas, options.keys, options.size))
        filling = report.row("filled", "s")
        filling.samples.append(time.perf_counter() - begin)
        os.sync()  # otherwise the system would still write these pages during the measurement
        held = report.row("the directory", "MB")
        held.samples.append(sum(each.stat().st_size for each in data.rglob("*") if each.is_file()) / 1e6)
        opening = report.row("opened", "s")
        for number in report.runs(options.runs):
            if options.cold:
                forget(data)
            port = free_port()
            command = [*KUBE, "store", "serve", "--data-dir", str(data)]
            command += [
                "--replicas",
                str(options.replicas),
                "--listen-client-urls",
                f"http://127.0.0.1:{port}",
            ]
            log = root / f"log-{number}"
            with timed(opening), process(command, log) as started:
                serving("kube store serve", [port], {log: started})
                found = asyncio.run(count(port))
            if found != options.keys:
                raise ValueError(f"{found} keys instead of {options.keys}")
