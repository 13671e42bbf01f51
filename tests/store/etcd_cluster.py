"""Three real etcd members on loopback. Import the fixture ``three_etcds`` into a conftest.py to use them.

Each member is a ``Server``: ``kill``, ``pause`` and ``resume`` it, or ``start`` it again with its data. ``start``
waits for a leader, so after a majority was killed, ``launch`` each member before you ``wait`` for any.
"""

import threading
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.e2e.harness import READY
from tests.store.servers import DISTRO, Server, etcd_members


@dataclass(frozen=True)
class EtcdCluster:
    members: list[Server]

    @property
    def endpoints(self) -> tuple[str, ...]:
        return tuple(member.endpoint for member in self.members)

    @property
    def url(self) -> str:
        return "etcd://" + ",".join(self.endpoints)

    def find_leader(self) -> Server:
        """Waits for an election if necessary. Each paused member delays the result by a second."""
        deadline = time.monotonic() + READY
        while time.monotonic() < deadline:
            for member in self.members:
                url = f"http://{member.endpoint}/metrics"
                with suppress(OSError), urllib.request.urlopen(url, timeout=1) as response:
                    if b"\netcd_server_is_leader 1" in response.read():
                        return member
            time.sleep(Server.poll_seconds)
        pytest.fail("etcd has elected no leader")

    def find_followers(self) -> list[Server]:
        leader = self.find_leader()
        return [member for member in self.members if member is not leader]


@contextmanager
def run_etcd_cluster(directory: Path) -> Iterator[EtcdCluster]:
    members = etcd_members(DISTRO, directory, 3)
    try:
        for member in members:
            member.launch()
        for member in members:
            member.wait()
        yield EtcdCluster(members)
    finally:
        for member in members:
            member.kill()


@contextmanager
def frozen(member: Server) -> Iterator[None]:
    member.pause()
    try:
        yield
    finally:
        member.resume()


@contextmanager
def lagging(member: Server) -> Iterator[None]:
    """The member runs only in short bursts, so it often gets a request before it has applied the previous write."""
    stopped = threading.Event()

    def stutter() -> None:
        while not stopped.wait(0.003):
            with frozen(member):
                stopped.wait(0.01)

    thread = threading.Thread(target=stutter)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


@pytest.fixture
def three_etcds(tmp_path: Path) -> Iterator[EtcdCluster]:
    with run_etcd_cluster(tmp_path) as cluster:
        yield cluster
