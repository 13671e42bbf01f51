"""Runs ``kube store member``: builds a member's components from its flags."""

import asyncio
import contextlib
import json
import sys
from typing import Any, Final, NamedTuple

import click

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, StallTolerantClock, SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.cli.errors import CommandError
from kube.cli.runner import install_stop_handlers, run_until_stopped
from kube.cli.store.serving import EtcdApiServer, ServedUrls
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
from kube.etcd.peer.listener import ListenError
from kube.etcd.peer.tcp import TCPNetwork
from kube.etcd.tls import TLSFiles
from kube.etcd.urls import AddressError, parse_initial_cluster, parse_urls
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.membership import MemberTable
from kube.store.raft.messages import Snapshot
from kube.store.raft.storage import MemoryStorage
from kube.store.wal.directory import StoreDirectory, open_member_directory, read_store_info
from kube.store.wal.disk import DataDirectoryError
from kube.store.wal.segment import WalIdentity

TICKS_PER_HEARTBEAT: Final = 2
"""The number of Raft ticks per heartbeat. Election timeouts are a random number of ticks, so shorter ticks
make it less likely that two members time out together.
"""
LEADER_TRANSFER_SECONDS: Final = 0.7
REMOVAL_GRACE_SECONDS: Final = 0.5
"""How long a removed member keeps running so that it can send its last messages."""


MAX_ELECTION_MS: Final = 50_000
"""The maximum election timeout, as in etcd."""


# ---- flag parsing


def _parse_initial_cluster_flags(flags: dict[str, Any]) -> InitialClusterFlags:
    """Parses the flags that describe the store's initial members. Raises AddressError."""
    name = flags["name"]
    if not name or set(name) & set(",="):
        raise AddressError(
            f"--name {name!r}: a member's name must not be empty or contain a comma or an equals sign"
        )
    advertised = parse_urls(flags["initial_advertise_peer_urls"] or flags["listen_peer_urls"])
    given = flags["initial_cluster"]
    return InitialClusterFlags(
        name=name,
        members=parse_initial_cluster(given) if given else {name: advertised},
        token=flags["initial_cluster_token"],
        advertised=advertised,
    )


def _peer_tls_files(flags: dict[str, Any]) -> TLSFiles | None:
    """Returns the peer TLS files, or None if no certificates are given. Raises CommandError."""
    given = [flags[name] for name in ("peer_cert_file", "peer_key_file", "peer_trusted_ca_file")]
    if not any(given):
        if flags["peer_client_cert_auth"]:
            raise CommandError(
                "--peer-client-cert-auth needs --peer-cert-file, --peer-key-file, --peer-trusted-ca-file"
            )
        return None
    if not all(given):
        raise CommandError(
            "--peer-cert-file, --peer-key-file and --peer-trusted-ca-file must be given together"
        )
    cert, key, ca = given
    return TLSFiles(cert, key, ca, client_cert_auth=flags["peer_client_cert_auth"])


def _build_store_config(flags: dict[str, Any], limits: dict[str, Any]) -> StoreConfig:
    """Builds the store configuration. Raises CommandError if the election timeout is out of range."""
    heartbeat, election = flags["heartbeat_interval"], flags["election_timeout"]
    if election > MAX_ELECTION_MS:
        raise CommandError(
            f"--election-timeout {election} is too long: the store could not work for that time after it "
            f"lost its leader; give at most {MAX_ELECTION_MS} ms"
        )
    if election < 5 * heartbeat:
        raise CommandError(
            f"--election-timeout {election} is less than five times --heartbeat-interval {heartbeat}: one "
            "late heartbeat would already cause an election"
        )
    return StoreConfig(
        tick=heartbeat / 1000 / TICKS_PER_HEARTBEAT,
        heartbeat_ticks=TICKS_PER_HEARTBEAT,
        election_ticks=round(election * TICKS_PER_HEARTBEAT / heartbeat),
        snapshot_entries=flags["snapshot_count"],
        catch_up_entries=max(1, flags["snapshot_count"] // 2),
        **limits,
    )


# ---- the member


async def run_member(flags: dict[str, Any]) -> None:
    """Runs the member until it is signalled to stop. Raises AddressError or CommandError."""
    stopped = _StopSignalEvent()
    install_stop_handlers(stopped.handle_signal)
    async with stopped, contextlib.AsyncExitStack() as parts:
        guard = StallTolerantClock(SystemClock())
        guard.start()
        parts.callback(guard.stop)
        try:
            await _MemberProcess(flags, guard, stopped, parts).run()
        except (BootstrapError, DataDirectoryError) as error:
            raise CommandError(str(error)) from None
        except ListenError as error:
            raise CommandError(f"{error}; choose another address with --listen-peer-urls") from None


class _StopSignalEvent(asyncio.Event):
    """An event that is set when the process gets a stop signal."""

    def __init__(self) -> None:
        super().__init__()
        self._starting = asyncio.current_task()

    def handle_signal(self) -> None:
        self.set()
        if self._starting is not None:
            # Startup could otherwise wait a long time for other members.
            self._starting.cancel()

    def mark_started(self) -> None:
        self._starting = None

    async def __aenter__(self) -> None:
        """Needed for ``async with``; nothing to do."""

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: object
    ) -> bool:
        return isinstance(error, asyncio.CancelledError) and self._starting is not None and self.is_set()


class _MemberIdentity(NamedTuple):
    """A store member's identity."""

    cluster_id: int
    member: int
    initial: Snapshot
    """The Raft snapshot that a new member starts from."""
    stored: bool
    """Whether the identity was read from the data directory."""

    @property
    def members(self) -> tuple[MemberInfo, ...]:
        """The initial member list if this member is creating a new store. It is empty if the member is
        joining an existing store or restarting.
        """
        return getattr(self.initial.data, "members", ())


class _MemberProcess:
    """The components of a process that runs one store member. They are created in dependency order, and
    closed in reverse order by the ``parts`` exit stack.
    """

    def __init__(
        self, flags: dict[str, Any], clock: Clock, stopped: _StopSignalEvent, parts: contextlib.AsyncExitStack
    ) -> None:
        self._flags = flags
        self._clock = clock
        self._stopped = stopped
        self._parts = parts
        self._rng = SeededRandom.system()
        self._tasks = TaskOwner("store-member")
        self._removed = False
        self._running: MemberClientRequestHandler | None = None
        self._api = EtcdApiServer(flags)
        self._config = _build_store_config(flags, self._api.limits)
        self._peer_tls = _peer_tls_files(flags)

    async def run(self) -> None:
        """Runs until the process is signalled to stop. Raises AddressError, BootstrapError, ListenError,
        DataDirectoryError or CommandError.
        """
        flags, parts = self._flags, self._parts
        await parts.enter_async_context(self._tasks)
        peer_urls = parse_urls(flags["listen_peer_urls"])
        identity = await self._resolve_identity()
        network = self._create_network(identity)
        peer_urls = await network.listen(peer_urls)
        front = self._running = self._create_frontend(identity, network, await self._open_storage(identity))
        store, system = await self._start_store(identity.member, front, network)
        served = await self._api.serve_store(store, self._clock, parts)
        parts.push_async_callback(front.hand_over_leadership, LEADER_TRANSFER_SECONDS)
        self._tasks.start(front.publish_attributes(flags["name"], served.advertised), name="publish")
        self._tasks.start(self._api.run_auto_compaction(store, self._clock), name="auto-compaction")
        _print_ready_message(flags, identity, peer_urls, served)
        self._stopped.mark_started()
        await run_until_stopped(self._stopped, system.wait())
        if self._removed:
            raise CommandError(f"member {flags['name']} ({identity.member:x}) was removed from the cluster")

    # ---- identity

    def _create_peer_client(self) -> MemberTableClient:
        return MemberTableClient(
            None if self._peer_tls is None else self._peer_tls.client_context(), self._clock
        )

    async def _resolve_identity(self) -> _MemberIdentity:
        """Reads the member's identity from the data directory, or obtains a new identity by joining or
        bootstrapping a cluster. Raises AddressError, BootstrapError, DataDirectoryError or CommandError.
        """
        path = self._flags["data_dir"]
        stored = read_store_info(path) if path is not None else None
        if stored is not None:
            return _MemberIdentity(stored.cluster_id, stored.members[0], Snapshot(), stored=True)
        cluster = _parse_initial_cluster_flags(self._flags)
        if self._flags["initial_cluster_state"] == "existing":
            if path is None:
                raise CommandError(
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
            applied=lambda: 0 if self._running is None else self._running.applied_index,
            clock=self._clock,
            rng=self._rng.fork("peers"),
            tls=self._peer_tls,
            removed=self._on_member_removed,
            fresh=not identity.stored,
        )
        self._parts.push_async_callback(network.aclose)
        if identity.members:
            network.set_members(
                MemberTable(identity.members)
            )  # so that other members can request the member list from this one
        return network

    def _on_member_removed(self) -> None:
        if not self._removed:
            self._removed = True
            self._tasks.start(self._stop_after_removal(), name="farewell")

    async def _stop_after_removal(self) -> None:
        await self._clock.sleep(REMOVAL_GRACE_SECONDS)
        self._stopped.set()

    # ---- storage and serving

    async def _open_storage(self, identity: _MemberIdentity) -> StoreDirectory | MemoryStorage:
        """Opens the member's data directory or in-memory storage. Raises DataDirectoryError or BootstrapError."""
        path = self._flags["data_dir"]
        if path is None:
            return await self._bootstrap_memory_storage(identity)
        own = WalIdentity(identity.cluster_id, identity.member)
        directory = open_member_directory(path, own, identity.initial, self._rng.fork("directory"))
        self._parts.callback(directory.close)
        if identity.stored:
            flags = self._flags
            urls = parse_urls(flags["initial_advertise_peer_urls"] or flags["listen_peer_urls"])
            table = load_member_table(directory.storages[identity.member])
            check_member_identity(table, identity.member, flags["name"], urls)
        return directory

    async def _bootstrap_memory_storage(self, identity: _MemberIdentity) -> MemoryStorage:
        """Tells the other members that this member is starting, and returns new in-memory storage. Raises
        BootstrapError.
        """
        await announce_member_incarnation(
            MemberBootstrapState(identity.cluster_id, identity.member, identity.initial),
            self._flags["name"],
            [each for each in identity.members if each.id != identity.member],
            self._create_peer_client(),
            clock=self._clock,
            rng=self._rng.fork("incarnation"),
            waiting=_print_waiting_message,
        )
        return create_memory_storage(MemberTable(identity.members))

    def _create_frontend(
        self, identity: _MemberIdentity, network: TCPNetwork, log: StoreDirectory | MemoryStorage
    ) -> MemberClientRequestHandler:
        return MemberClientRequestHandler(
            self._config,
            self._clock,
            self._rng.fork("store"),
            member=identity.member,
            cluster=identity.cluster_id,
            network=network,
            on_removed=self._on_member_removed,
            storage=None if isinstance(log, StoreDirectory) else log,
            directory=log if isinstance(log, StoreDirectory) else None,
        )

    async def _start_store(
        self, member: int, front: MemberClientRequestHandler, network: TCPNetwork
    ) -> tuple[StandaloneStore, ActorSystem]:
        """Creates the store and starts the member's actor."""
        strict = self._flags["strict_reconfig_check"]
        rng = self._rng.fork("leases")
        store = StandaloneStore(self._config, self._clock, rng, front, network, strict=strict)
        self._parts.push_async_callback(store.aclose)
        system = ActorSystem(clock=self._clock, rng=self._rng)
        self._parts.push_async_callback(system.stop)
        await system.start(lambda: StoreMember(store, member), name=f"store-{member:x}")
        return store, system


def _print_waiting_message(url: str) -> None:
    click.echo(f"Waiting for {url}: a store in memory starts when all its members are running", err=True)


def _print_ready_message(
    flags: dict[str, Any],
    identity: _MemberIdentity,
    peer_urls: tuple[str, ...],
    served: ServedUrls,
) -> None:
    data_dir = flags["data_dir"]
    if flags["output"] == "json":
        facts = {
            "name": flags["name"],
            "member": f"{identity.member:x}",
            "cluster": f"{identity.cluster_id:x}",
            "peers": list(peer_urls),
            "endpoints": served.clients,
            "metrics": served.metrics,
            "dataDir": None if data_dir is None else str(data_dir),
        }
        click.echo(json.dumps(facts))
    else:
        where = "in memory: it can't be started again" if data_dir is None else f"in {data_dir}"
        click.echo(
            f"Member {flags['name']} ({identity.member:x}) serves etcd's API at "
            f"{', '.join(served.clients)}, its peers at {', '.join(peer_urls)} ({where})"
        )
    sys.stdout.flush()
