"""Stores in this process, and clients of etcd that are closed at the end of a test."""

import random
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.etcd.client.config import Etcd3Config
from kube.etcd.server.server import EtcdServer
from kube.store.local import LocalStore, StoreConfig
from tests.etcd.administrator import Administrator


@asynccontextmanager
async def connected(config: Etcd3Config) -> AsyncIterator[Administrator]:
    store = Administrator(config, SystemClock())
    try:
        yield store
    finally:
        await store.aclose()


@asynccontextmanager
async def member() -> AsyncIterator[tuple[LocalStore, str]]:
    """All of these members report the same cluster ID."""
    clock = SystemClock()
    async with AsyncExitStack() as parts:
        store = LocalStore(StoreConfig(), clock, random.Random(1))
        parts.push_async_callback(store.aclose)
        system = ActorSystem(clock=clock, rng=SeededRandom(1))
        parts.push_async_callback(system.stop)
        await start_store_member_actors(system, store)
        server = await parts.enter_async_context(EtcdServer(store, clock))
        host, port = await server.listen("127.0.0.1", 0)
        yield store, f"{host}:{port}"
