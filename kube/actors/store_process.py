"""Runs one member of a store whose other members are in other processes."""

import contextlib
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.etcd.member.bootstrap import (
    BootstrapError,
    InitialClusterFlags,
    MemberBootstrapState,
    MemberTableClient,
    announce_member_incarnation,
    bootstrap_new_cluster,
    check_not_bootstrapped,
    join_existing_cluster,
)
from kube.etcd.member.place import check_member_identity, load_member_table
from kube.etcd.member.reconfiguration import StandaloneStore
from kube.etcd.member.standalone import MemberClientRequestHandler, create_memory_storage
from kube.etcd.peer.tcp import TCPNetwork
from kube.etcd.tls import TLSFiles
from kube.etcd.urls import EtcdAddressError, parse_initial_cluster
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.membership import MemberTable
from kube.store.raft.messages import RaftSnapshot
from kube.store.raft.storage import MemoryStorage
from kube.store.wal.directory import StoreDirectory, open_member_directory, read_store_info
from kube.store.wal.segment import WalIdentity

LEADER_TRANSFER_SECONDS: Final = 0.7
REMOVAL_GRACE_SECONDS: Final = 0.5
"""How long a removed member keeps running so that it can send its last messages."""


class MemberSettings(NamedTuple):
    """The fields mirror etcd's flags. ``initial_cluster``, ``token`` and ``joins`` count only at the first start."""

    name: str
    data_dir: Path | None
    listen_urls: tuple[str, ...]
    advertised_urls: tuple[str, ...]
    initial_cluster: str
    token: str
    joins: bool
    strict_reconfig_check: bool
    store: StoreConfig
    peer_tls: TLSFiles | None

    def parse_initial_cluster(self) -> InitialClusterFlags:
        """Raises AddressError."""
        name, own = self.name, self.advertised_urls
        if not name or set(name) & set(",="):
            raise EtcdAddressError(
                f"--name {name!r}: a member's name must not be empty or contain a comma or an equals sign"
            )
        members = parse_initial_cluster(self.initial_cluster) if self.initial_cluster else {name: own}
        return InitialClusterFlags(name=name, members=members, token=self.token, advertised=own)


class RunningMember(NamedTuple):
    id: int
    cluster_id: int
    peer_urls: tuple[str, ...]
    store: StandaloneStore
    system: ActorSystem


class _MemberIdentity(NamedTuple):
    cluster_id: int
    member: int
    initial: RaftSnapshot
    """The Raft snapshot that a new member starts from."""
    stored: bool
    """Whether the identity was read from the data directory."""

    @property
    def members(self) -> tuple[MemberInfo, ...]:
        """The initial member list if this member is creating a new store. It is empty if the member is
        joining an existing store or restarting.
        """
        return getattr(self.initial.data, "members", ())


class MemberProcess:
    """Creates the member's components in dependency order. The exit stack ``parts`` closes them in reverse order."""

    def __init__(
        self,
        settings: MemberSettings,
        parts: contextlib.AsyncExitStack,
        *,
        stop: Callable[[], None],
        waiting: Callable[[str], None],
    ) -> None:
        """``stop`` is called after the member's removal, and ``waiting`` with the URL of a peer that is not up yet."""
        self._settings = settings
        self._parts = parts
        self._stop = stop
        self._waiting = waiting
        self._rng = SeededRandom.system()
        self._front: MemberClientRequestHandler | None = None
        self.clock = StallTolerantClock(SystemClock())
        self.tasks = TaskOwner("store-member")
        self.is_removed = False

    async def start(self) -> RunningMember:
        """Raises AddressError, BootstrapError, ListenError or DataDirectoryError."""
        settings, parts, clock = self._settings, self._parts, self.clock
        clock.start()
        parts.callback(clock.stop)
        await parts.enter_async_context(self.tasks)

        identity = await self._resolve_identity()
        network = self._create_network(identity)
        peer_urls = await network.listen(settings.listen_urls)
        log = await self._open_storage(identity)
        front = self._front = MemberClientRequestHandler(
            settings.store,
            clock,
            self._rng.fork("store"),
            member=identity.member,
            cluster=identity.cluster_id,
            network=network,
            on_removed=self._on_member_removed,
            storage=None if isinstance(log, StoreDirectory) else log,
            directory=log if isinstance(log, StoreDirectory) else None,
        )

        rng, strict = self._rng.fork("leases"), settings.strict_reconfig_check
        store = StandaloneStore(settings.store, clock, rng, front, network, strict=strict)
        parts.push_async_callback(store.aclose)
        system = ActorSystem(clock=clock, rng=self._rng)
        parts.push_async_callback(system.stop)
        await system.start(lambda: StoreMember(store, identity.member), name=f"store-{identity.member:x}")
        return RunningMember(identity.member, identity.cluster_id, peer_urls, store, system)

    def announce(self, client_urls: tuple[str, ...]) -> None:
        """Call this once clients are served, so that a leader hands over before its server closes."""
        assert self._front is not None
        self._parts.push_async_callback(self._front.hand_over_leadership, LEADER_TRANSFER_SECONDS)
        self.tasks.start(self._front.publish_attributes(self._settings.name, client_urls), name="publish")

    def _create_peer_client(self) -> MemberTableClient:
        tls = self._settings.peer_tls
        return MemberTableClient(None if tls is None else tls.client_context(), self.clock)

    async def _resolve_identity(self) -> _MemberIdentity:
        """Reads the member's identity from the data directory, or obtains a new identity by joining or
        bootstrapping a cluster. Raises AddressError, BootstrapError or DataDirectoryError.
        """
        path = self._settings.data_dir
        stored = read_store_info(path) if path is not None else None
        if stored is not None:
            return _MemberIdentity(stored.cluster_id, stored.members[0], RaftSnapshot(), stored=True)
        cluster = self._settings.parse_initial_cluster()
        if self._settings.joins:
            if path is None:
                raise BootstrapError(
                    "a member that joins a running store needs a --data-dir: without one it could not be "
                    "restarted"
                )
            new = await join_existing_cluster(cluster, self._create_peer_client())
        else:
            new = bootstrap_new_cluster(cluster)
            await check_not_bootstrapped(new, cluster, self._create_peer_client())
        return _MemberIdentity(new.cluster_id, new.member, new.snapshot, stored=False)

    def _create_network(self, identity: _MemberIdentity) -> TCPNetwork:
        """Creates the network for Raft messages between members. Raises AddressError for bad certificates."""
        network = TCPNetwork(
            cluster=identity.cluster_id,
            member=identity.member,
            applied=lambda: 0 if self._front is None else self._front.applied_index,
            clock=self.clock,
            rng=self._rng.fork("peers"),
            tls=self._settings.peer_tls,
            removed=self._on_member_removed,
            fresh=not identity.stored,
        )
        self._parts.push_async_callback(network.aclose)
        if identity.members:
            # Other members may request the member list before this one has started.
            network.set_members(MemberTable(identity.members))
        return network

    def _on_member_removed(self) -> None:
        if not self.is_removed:
            self.is_removed = True
            self.tasks.start(self._stop_after_removal(), name="farewell")

    async def _stop_after_removal(self) -> None:
        await self.clock.sleep(REMOVAL_GRACE_SECONDS)
        self._stop()

    async def _open_storage(self, identity: _MemberIdentity) -> StoreDirectory | MemoryStorage:
        """Opens the member's data directory or in-memory storage. Raises DataDirectoryError or BootstrapError."""
        path = self._settings.data_dir
        if path is None:
            return await self._bootstrap_memory_storage(identity)
        own = WalIdentity(identity.cluster_id, identity.member)
        directory = open_member_directory(path, own, identity.initial, self._rng.fork("directory"))
        self._parts.callback(directory.close)
        if identity.stored:
            table = load_member_table(directory.storages[identity.member])
            check_member_identity(table, identity.member, self._settings.name, self._settings.advertised_urls)
        return directory

    async def _bootstrap_memory_storage(self, identity: _MemberIdentity) -> MemoryStorage:
        """Tells the other members that this member is starting, and returns new in-memory storage. Raises
        BootstrapError.
        """
        await announce_member_incarnation(
            MemberBootstrapState(identity.cluster_id, identity.member, identity.initial),
            self._settings.name,
            [each for each in identity.members if each.id != identity.member],
            self._create_peer_client(),
            clock=self.clock,
            rng=self._rng.fork("incarnation"),
            waiting=self._waiting,
        )
        return create_memory_storage(MemberTable(identity.members))
