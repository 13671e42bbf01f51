"""Opens a cluster's store: in-process members, an external etcd, or a store object supplied by the caller."""

from contextlib import AsyncExitStack
from pathlib import Path
from typing import cast

from msgspec.structs import force_setattr, replace

from kube.actors.embedded_store import connect_to_etcd, create_store, serve_etcd_api
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.cluster.config import ClusterConfig
from kube.cluster.ownership.other_kubernetes import require_no_other_kubernetes
from kube.cluster.plan import StoreKind
from kube.etcd.client.config import Etcd3Config
from kube.store.config import StoreConfig
from kube.store.front import DeferredWrites
from kube.store.kv import Store
from kube.store.metrics import add_raft_metrics
lazy from kube.cluster.ownership import directory as directories
lazy from kube.etcd.backup.restore import choose_restored_revision
lazy from kube.snapshots.store import restore_snapshot_into_store
lazy from kube.store.wal.member_count import read_member_count


def adopt_stored_replicas(config: ClusterConfig) -> None:
    """Completes a new configuration that was given no ``replicas``."""
    if config.data_dir is not None and config.store is None:
        force_setattr(config, "replicas", read_member_count(Path(config.data_dir), config.replicas))


class ClusterStore:
    """Owns a cluster's store. To shut down, call ``stop_etcd_server``, then stop the actors, and then call
    ``aclose``.
    """

    def __init__(self, config: ClusterConfig, kind: StoreKind, deferred: DeferredWrites) -> None:
        self.etcd_address: tuple[str, int] | None = None
        """The address of the store's gRPC server, if there is one."""
        self.directory: directories.DirectoryIdentity | None = None
        """Set if the cluster has both an external store and a data directory."""
        self._config = config
        self._kind = kind
        self._deferred = deferred
        self._parts = AsyncExitStack()
        self._front = AsyncExitStack()

    async def open(self, system: ActorSystem, rng: SeededRandom, *, raises_revision: bool = False) -> Store:
        """Starts the store, or connects to an external one. ``raises_revision`` applies to a snapshot's copy.

        Raises StoreError if etcd cannot be reached. May also raise ConfigurationError, DataDirectoryError, ListenError,
        EtcdURLError, MissingGrpcDependencyError or SnapshotError.
        """
        path = cast("Path | None", self._config.data_dir)
        if self._kind == "built-in":
            if path is not None:
                directories.require_own_store(path)
            return await self._start_local_store(system, rng, raises_revision=raises_revision)
        given = cast("Store", self._config.store)
        if self._kind == "etcd":
            given = await connect_to_etcd(cast("str | Etcd3Config", given), system.clock, self._parts)
        # A cluster whose client of etcd has failed for good can serve nothing, so it stops with that error.
        if (callbacks := getattr(given, "failure_callbacks", None)) is not None:
            callbacks.append(system.on_root_failed)
            self._front.callback(callbacks.remove, system.on_root_failed)
        await require_no_other_kubernetes(given)
        if path is not None:
            self.directory = await directories.open_directory(path, given, self._parts)
        return given

    async def stop_etcd_server(self) -> None:
        self.etcd_address = None
        await self._front.aclose()

    async def aclose(self) -> None:
        await self._parts.aclose()

    async def _start_local_store(
        self, system: ActorSystem, rng: SeededRandom, *, raises_revision: bool
    ) -> Store:
        config = StoreConfig(replicas=self._config.replicas)
        store = await create_store(
            system,
            config,
            cast("Path | None", self._config.data_dir),
            rng,
            self._parts,
            deferred=self._deferred,
        )
        if (original := self._config.snapshot_contents) is not None:
            if raises_revision:
                revision = choose_restored_revision(original.revision, SystemClock().now())
                original = replace(original, revision=revision)
            restore_snapshot_into_store(
                store.front, original, cast("bytes", self._config.encryption), rng.fork("snapshot")
            )
        add_raft_metrics(system.metrics, store.front)
        await start_store_member_actors(system.components, store)
        if self._config.etcd_listen is not None:
            await serve_etcd_api(store, system.clock, self._config.etcd_listen, self._front)
            self.etcd_address = store.etcd_address
        return store
