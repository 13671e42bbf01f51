"""A store in this process, for this release and for those that `--against` may name."""

import random
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from pathlib import Path

import kube
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.clock import SystemClock
from kube.store.config import StoreConfig
from kube.store.local import LocalStore
from kube.store.wal import directory as directories

try:
    from kube.base.clock import StallTolerantClock
except ImportError:  # the module's location in release 0.2.0, for --against
    from kube.base.stall import StallGuard as StallTolerantClock


@asynccontextmanager
async def _open_store_before_0_6(data_dir: Path | None = None, *, replicas: int) -> AsyncIterator[LocalStore]:
    guard = StallTolerantClock(SystemClock())
    guard.start()
    async with AsyncExitStack() as parts:
        parts.callback(guard.stop)
        rng = random.Random(1)
        directory = data_dir and parts.enter_context(closing(directories.open_store(data_dir, replicas, rng)))
        system = await parts.enter_async_context(ActorSystem(clock=guard))
        store = LocalStore(StoreConfig(replicas=replicas), guard, rng, directory=directory)
        parts.push_async_callback(store.aclose)
        await start_store_member_actors(system, store)
        yield store


open_store = getattr(kube, "open_store", _open_store_before_0_6)
