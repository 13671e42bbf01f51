"""One fixture for every kind of store, so that the tests in this folder hold for all of them.

A server starts when the first test needs it, and serves the rest of this folder's tests. Each test has its own keys
there, and its revisions are relative to the store's revision at its beginning.
"""

import random
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

import pytest
import pytest_asyncio

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.etcd.client.config import Etcd3Config
from kube.store.config import StoreConfig
from kube.store.kv import prefix_end
from kube.store.local import LocalStore
from kube.store.wal.directory import open_store
from tests.etcd.administrator import Administrator
from tests.etcd.client.stores import connected
from tests.store.etcd_cluster import EtcdCluster, frozen, lagging
from tests.store.servers import (
    DEBIAN,
    DISTRO,
    Server,
    etcd,
    etcd_members,
    kube_members,
    kube_store,
    share_a_loop,
)

NUMBERS = count(1)


class Servers:
    """The running servers by name, and a directory for their data."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._running: dict[str, list[Server]] = {}

    def get(self, name: str, make: Callable[[Path], list[Server]]) -> tuple[str, ...]:
        """The endpoints of a store. It is started when they are needed for the first time."""
        if name not in self._running:
            members = self._running[name] = make(self.directory)
            for member in members:
                member.launch()
            for member in members:
                member.wait()
        return tuple(member.endpoint for member in self._running[name])

    def get_etcd_cluster(self) -> EtcdCluster:
        self.get("three etcds", lambda directory: etcd_members(DISTRO, directory, 3))
        return EtcdCluster(self._running["three etcds"])

    def close(self) -> None:
        for members in self._running.values():
            for member in members:
                member.kill()
        self._running.clear()


SERVERS = pytest.StashKey[Servers]()


@pytest.fixture(scope="session")
def servers(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Servers]:
    running = pytestconfig.stash[SERVERS] = Servers(tmp_path_factory.mktemp("servers"))
    yield running
    running.close()


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Stops the servers when the worker leaves this folder, because their heartbeats would slow down all later tests."""
    if nextitem is not None and nextitem.path.parent != item.path.parent and SERVERS in item.config.stash:
        item.config.stash[SERVERS].close()


@dataclass
class World:
    """A store, and the part of its key space that belongs to one test. ``base`` ends in a slash."""

    store: LocalStore | Administrator
    name: str
    base: bytes = field(default_factory=lambda: b"/contract/%d/" % next(NUMBERS))

    def __call__(self, key: bytes) -> bytes:
        return self.base + key

    @property
    def all(self) -> tuple[bytes, bytes]:
        """Key and range_end of all keys of this test."""
        return self.base, prefix_end(self.base)

    def lease(self) -> int:
        """A lease ID that no other test uses."""
        return 1_000_000 + next(NUMBERS)


Open = Callable[[Servers], AbstractAsyncContextManager[LocalStore | Administrator]]


def in_process(replicas: int, *, on_disk: bool = False) -> Open:
    @asynccontextmanager
    async def opened(servers: Servers) -> AsyncIterator[LocalStore | Administrator]:
        guard = StallTolerantClock(SystemClock())
        guard.start()
        system = ActorSystem(clock=guard, rng=SeededRandom(1))
        directory = None
        if on_disk:
            directory = open_store(servers.directory / f"data-{next(NUMBERS)}", replicas, SeededRandom(2))
        store = LocalStore(StoreConfig(replicas=replicas), guard, random.Random(1), directory=directory)
        await start_store_member_actors(system, store)
        try:
            yield store
        finally:
            await system.stop()
            await store.aclose()
            if directory is not None:
                directory.close()
            guard.stop()

    return opened


def over_grpc(name: str, make: Callable[[Path], list[Server]], prefix: bytes = b"") -> Open:
    """``make`` creates the members of the store ``name``. They are started unless they are already
    running.
    """

    @asynccontextmanager
    async def opened(servers: Servers) -> AsyncIterator[LocalStore | Administrator]:
        config = Etcd3Config(endpoints=servers.get(name, make), prefix=prefix)
        store = Administrator(config, SystemClock())
        try:
            yield store
        finally:
            await store.aclose()

    return opened


def of_etcd(version: str) -> Callable[[Path], list[Server]]:
    return lambda directory: [etcd(version, directory)]


def with_impaired_follower(impair: Callable[[Server], AbstractContextManager[None]]) -> Open:
    @asynccontextmanager
    async def opened(servers: Servers) -> AsyncIterator[LocalStore | Administrator]:
        cluster = servers.get_etcd_cluster()
        config = Etcd3Config(endpoints=cluster.endpoints, prefix=b"/test-%d-" % next(NUMBERS))
        with impair(cluster.find_followers()[0]):
            async with connected(config) as store:
                yield store

    return opened


IMPAIRED: dict[str, Open] = {
    "three etcds, one lagging": with_impaired_follower(lagging),
    "three etcds, one frozen": with_impaired_follower(frozen),
}
IN_PROCESS: dict[str, Open] = {
    "memory": in_process(1),
    "memory, 3 replicas": in_process(3),
    "data directory": in_process(1, on_disk=True),
}
OVER_GRPC: dict[str, Open] = {
    "kube store serve": over_grpc("kube store serve", lambda directory: [kube_store(directory)]),
    "three processes": over_grpc("three processes", lambda directory: kube_members(directory, 3)),
    DEBIAN: over_grpc(DEBIAN, of_etcd(DEBIAN)),
    DISTRO: over_grpc(DISTRO, of_etcd(DISTRO)),
    f"{DISTRO} under a prefix": over_grpc(DISTRO, of_etcd(DISTRO), b"/a prefix"),
    **IMPAIRED,
}
STORES = IN_PROCESS | OVER_GRPC


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    share_a_loop(items, Path(__file__).parent)


@pytest_asyncio.fixture(
    params=[*IN_PROCESS, *(pytest.param(name, marks=pytest.mark.long) for name in OVER_GRPC)],
    loop_scope="session",
)
async def world(request: pytest.FixtureRequest, servers: Servers) -> AsyncIterator[World]:
    async with STORES[request.param](servers) as store:
        yield World(store, request.param)
