"""A store in this process."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.clock import SystemClock
from kube.store.config import StoreConfig
from kube.store.local import LocalStore

try:
    from kube.base.clock import StallTolerantClock
except ImportError:  # the module's location in release 0.2.0, for --against
    from kube.base.stall import StallGuard as StallTolerantClock


@asynccontextmanager
async def local_store(replicas: int, directory: Any = None) -> AsyncIterator[LocalStore]:
    """Yields a store that has a leader. ``directory`` comes from ``open_store``; without it, the store is in memory."""
    guard = StallTolerantClock(SystemClock())
    guard.start()
    async with ActorSystem(clock=guard) as system:
        store = LocalStore(StoreConfig(replicas=replicas), guard, random.Random(1), directory=directory)
        await start_store_member_actors(system, store)
        yield store
        await store.aclose()
    guard.stop()
