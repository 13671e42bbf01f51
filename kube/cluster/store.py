"""Opens a cluster's store: in-process members, an external etcd, or a store object supplied by the caller."""

import asyncio
import os
from contextlib import AsyncExitStack
from pathlib import Path
from typing import TYPE_CHECKING, cast

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.apiserver.server import ListenError
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.on_demand import LazyModule
from kube.cluster.config import ClusterConfig
from kube.etcd.client.config import Etcd3Config, parse_url
from kube.etcd.protobuf.extra import SERVER_MODULES, require_grpc_dependencies
from kube.store.config import StoreConfig
from kube.store.kv import Store
from kube.store.local import LocalStore
from kube.store.wal.syncer import ThreadedIoExecutor

if TYPE_CHECKING:
    from kube.store.wal import directory as directories
    from kube.store.wal.directory import StoreDirectory
else:
    directories = LazyModule("kube.store.wal.directory")


class ClusterStore:
    """Owns a cluster's store. To shut down, call ``stop_etcd_server``, then stop the actors, and then call
    ``aclose``.
    """

    def __init__(self, config: ClusterConfig) -> None:
        self.etcd_address: tuple[str, int] | None = None
        """The address of the store's gRPC server, if there is one."""
        self._config = config
        self._parts = AsyncExitStack()
        self._front = AsyncExitStack()

    async def open(self, system: ActorSystem, rng: SeededRandom) -> Store:
        """Starts the store, or connects to an external one.

        Raises StoreError if etcd cannot be reached. May also raise DataDirectoryError, ListenError,
        EtcdURLError, MissingGrpcDependencyError or SnapshotError.
        """
        given = self._config.store
        if isinstance(given, (str, Etcd3Config)):
            return await self._connect_to_external_etcd(given, system.clock)
        return given if given is not None else await self._start_local_store(system, rng)

    async def stop_etcd_server(self) -> None:
        self.etcd_address = None
        await self._front.aclose()

    async def aclose(self) -> None:
        await self._parts.aclose()

    async def _connect_to_external_etcd(self, given: str | Etcd3Config, clock: Clock) -> Store:
        config = parse_url(given) if isinstance(given, str) else given
        require_grpc_dependencies()
        from kube.etcd.client.store import Etcd3Store  # noqa: PLC0415  # lazy import: imports grpc

        store = Etcd3Store(config, clock)
        self._parts.push_async_callback(store.aclose)
        await store.ready()
        return store

    async def _start_local_store(self, system: ActorSystem, rng: SeededRandom) -> Store:
        directory = await self._open_directory(rng)
        if directory is not None:
            self._parts.callback(directory.close)
        store = LocalStore(
            StoreConfig(replicas=self._config.replicas),
            system.clock,
            rng.fork("store"),
            directory=directory,
        )
        self._parts.push_async_callback(store.aclose)
        if (original := self._config.snapshot_contents) is not None:
            from kube.snapshots.store import restore_snapshot_into_store  # noqa: PLC0415  # lazy import: rarely needed

            restore_snapshot_into_store(
                store.front, original, cast("bytes", self._config.encryption), rng.fork("snapshot")
            )
        await start_store_member_actors(system, store)
        if self._config.etcd_listen is not None:
            await self._start_etcd_server(store, system.clock, *self._config.etcd_listen)
        return store

    async def _start_etcd_server(self, store: LocalStore, clock: Clock, host: str, port: int) -> None:
        require_grpc_dependencies(SERVER_MODULES)
        from kube.etcd.server.server import EtcdServer  # noqa: PLC0415  # lazy import: imports protobuf

        server = EtcdServer(store, clock)
        self._front.push_async_callback(server.aclose)
        try:
            self.etcd_address = await server.listen(host, port)
        except OSError as error:
            number = error.errno or 0
            # Name resolution errors have a negative errno.
            why = os.strerror(number) if number > 0 else str(error)
            raise ListenError(host, port, why) from None
        await store.front.publish_attributes(
            "member", (f"http://{self.etcd_address[0]}:{self.etcd_address[1]}",)
        )

    async def _open_directory(self, rng: SeededRandom) -> "StoreDirectory | None":
        """Open the data directory in a thread, because reading a large one takes seconds."""
        path = self._config.data_dir
        if path is None:
            return None
        opened: list[StoreDirectory] = []

        def open_in_thread() -> None:
            opened.append(directories.open_store(Path(path), self._config.replicas, rng.fork("data-dir")))

        thread = ThreadedIoExecutor("store-open")
        try:
            await thread.run(open_in_thread)
        except asyncio.CancelledError:
            thread.close()
            for directory in opened:  # cancellation does not stop the thread, so close what it opened
                directory.close()
            raise
        finally:
            thread.close()
        return opened[0]
