"""Backs up a stopped store. Its members run briefly, so that they recover every acknowledged write."""

from collections.abc import AsyncGenerator
from pathlib import Path

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.etcd.backup.file import encode_backup
from kube.store.config import StoreConfig
from kube.store.local import LocalStore
from kube.store.wal.directory import open_store


async def backup_from_directory(path: Path, replicas: int) -> AsyncGenerator[bytes, None]:
    """Yields the backup's chunks. Raises DataDirectoryError."""
    rng = SeededRandom.system()
    directory = open_store(path, replicas, rng)
    guard = StallTolerantClock(SystemClock())
    guard.start()
    store = LocalStore(StoreConfig(replicas=replicas), guard, rng, directory=directory)
    try:
        async with ActorSystem(clock=guard, rng=rng) as system:
            await start_store_member_actors(system, store)
            for piece in encode_backup(await store.state()):
                yield piece
            await store.aclose()
    finally:
        directory.close()
        guard.stop()
