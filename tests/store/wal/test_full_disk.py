"""Tests with a file system that is really full: a tiny one where one can be mounted, and otherwise a limit on
the size of files.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

STORE = """
import asyncio, json, os, random, resource, sys
from pathlib import Path
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.clock import SystemClock
from kube.base.clock import StallTolerantClock
from kube.store.config import StoreConfig
from kube.store.errors import DiskFullError
from kube.store.local import LocalStore
from kube.store.wal.directory import open_store

path, limit, ballast = Path(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3])
REPLICAS, WRITERS = 3, int(sys.argv[4])

async def main():
    guard = StallTolerantClock(SystemClock())
    guard.start()
    directory = open_store(path, REPLICAS, random.Random(1))
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    if limit:
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, before[1]))
    async with ActorSystem(clock=guard) as system:
        store = LocalStore(StoreConfig(replicas=REPLICAS), guard, random.Random(1), directory=directory)
        await start_store_member_actors(system, store)
        acknowledged = []
        refusal = ""
        await store.put(b"doomed", b"v")

        async def write(number):
            await store.put(b"k%d" % number, os.urandom(50_000))
            acknowledged.append(number)

        for first in range(0, 100_000, WRITERS):
            errors = await asyncio.gather(*map(write, range(first, first + WRITERS)), return_exceptions=True)
            if any(errors):
                assert {type(error) for error in errors if error} == {DiskFullError}, errors
                refusal = str(next(filter(None, errors)))
                break
        assert (await store.delete_range(b"doomed")).deleted == 1
        while_full = (await store.range(b"k", b"l", count_only=True)).count
        if limit:
            resource.setrlimit(resource.RLIMIT_FSIZE, before)
        else:
            ballast.unlink()
        async with asyncio.timeout(10):
            while True:
                try:
                    await store.put(b"after", b"v")
                    break
                except DiskFullError:
                    await asyncio.sleep(0.01)
        await store.aclose()
    directory.close()
    directory = open_store(path, REPLICAS, random.Random(1))
    async with ActorSystem(clock=guard) as system:
        store = LocalStore(StoreConfig(replicas=REPLICAS), guard, random.Random(1), directory=directory)
        await start_store_member_actors(system, store)
        reopened = (await store.range(b"k", b"l", count_only=True)).count
        after = (await store.range(b"after")).count
        await store.aclose()
    directory.close()
    guard.stop()
    print(json.dumps([len(acknowledged), refusal, while_full, reopened, after]))

asyncio.run(main())
"""


def check(path: Path, limit: int, ballast: Path, writers: int = 1) -> None:
    done = subprocess.run(
        [sys.executable, "-c", STORE, str(path), str(limit), str(ballast), str(writers)],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    acknowledged, refusal, while_full, reopened, after = json.loads(done.stdout)
    assert acknowledged > 10
    assert re.search(
        rf"the disk under {re.escape(str(path))}(/member-\d)? is full; reads and deletions", refusal
    )
    assert while_full == reopened == acknowledged
    assert after == 1


@pytest.mark.long
@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no setrlimit")
def test_a_store_handles_files_that_may_not_grow(tmp_path: Path) -> None:
    check(tmp_path / "data", 6_000_000, tmp_path / "none")


@pytest.fixture
def tiny(tmp_path: Path) -> Iterator[Path]:
    """A file system of 24 MB."""
    mounted = (
        subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", str(tmp_path)],
            capture_output=True,
            check=False,
        )
        if sys.platform == "linux" and os.geteuid() == 0
        else None
    )
    if mounted is None or mounted.returncode:
        pytest.skip("only root can mount a file system")
    yield tmp_path
    subprocess.run(["umount", str(tmp_path)], check=True)


@pytest.mark.parametrize("writers", [1, 200])
def test_a_store_handles_a_full_file_system(tiny: Path, writers: int) -> None:
    ballast = tiny / "ballast"
    ballast.write_bytes(bytes(6 << 20))
    check(tiny / "data", 0, ballast, writers)
