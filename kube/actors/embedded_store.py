"""The store as a library: its members, data directory and etcd server, without the rest of a cluster."""

import os
import random
import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final, cast

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import StoreMember, start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, StallTolerantClock, SystemClock
from kube.base.concurrency.tasks import TaskOwner, finish_despite_cancellation
from kube.base.errors import ListenError, require_address
from kube.base.paths import pin_path
from kube.base.unpatched import asyncio
from kube.etcd.client.config import Etcd3Config, parse_url
from kube.etcd.protobuf.extra import require_grpc_dependencies
from kube.store.client import StoreClient
from kube.store.config import StoreConfig
from kube.store.front import DeferredWrites, StoreFrontend
from kube.store.local import LocalStore
from kube.store.replicas import InProcessFrontend
from kube.store.wal.syncer import ThreadedIoExecutor
lazy from kube.etcd.server import auto_compaction
lazy from kube.store.wal import directory as directories
lazy from kube.store.wal import member_count
lazy from kube.store.wal.directory import StoreDirectory

_URL: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]+://")
_HOST_AND_PORT: Final = re.compile(r"[\w.-]{2,}:\d{4,5}(,|$)")
_COMPACTION_PERIOD_SECONDS: Final = 1.0
_MAX_CLEANUP_SECONDS: Final = 10.0


class EmbeddedStore(LocalStore):
    """A ``kube.store.StoreClient`` whose store runs in this process. Its members are numbered from 1."""

    def __init__(
        self,
        system: ActorSystem,
        rng: random.Random,
        front: StoreFrontend,
        deferred: DeferredWrites | None = None,
    ) -> None:
        super().__init__(front.config, system.clock, rng, front=front, deferred=deferred)
        self._system = system
        self.etcd_address: tuple[str, int] | None = None
        """The host and port of etcd's gRPC API, or None without ``etcd_listen``."""

    def open_handle(self, deferred: DeferredWrites) -> EmbeddedStore:
        """Returns another client of the same members, which lets ``deferred`` catch up before each request."""
        return EmbeddedStore(self._system, self._rng, self.front, deferred)

    async def stop_member(self, member: int) -> None:
        """Stops a member, which keeps its data. The store works while a majority runs. Raises ValueError if
        the member is not running.
        """
        ref = self._system.lookup(f"/{self._get_actor_name(member)}")
        if ref is None:
            raise ValueError(f"member {member} is not running")
        if self._deferred is not None:
            await self._deferred.catch_up()
        await self._system.stop_actor(ref)

    async def start_member(self, member: int) -> None:
        """Restarts a stopped member, which then catches up. Raises ValueError if the member is running."""
        name = self._get_actor_name(member)
        if self._system.lookup(f"/{name}") is not None:
            raise ValueError(f"member {member} is already running")
        await self._system.components.start(partial(StoreMember, self, member), name=name)

    def _get_actor_name(self, member: int) -> str:
        if type(member) is not int or member not in self.front.voters:
            raise ValueError(f"there is no member {member!r}: the members are {list(self.front.voters)}")
        return f"store-{member}"


@asynccontextmanager
async def open_store(
    data_dir: str | os.PathLike[str] | Etcd3Config | None = None,
    *,
    replicas: int | None = None,
    etcd_listen: tuple[str, int] | None = None,
    keep_revisions: int | None = None,
) -> AsyncIterator[EmbeddedStore]:
    """Runs a store of 1, 3 or 5 members for the duration of an ``async with`` block.

    - ``data_dir``: by default, the store is in memory. An ``etcd://`` or ``unix://`` URL or an ``Etcd3Config``
      connects to a running store instead. The result then has only the methods of ``StoreClient``.
    - ``replicas``: by default, the number of members that ``data_dir`` has, or 1 for a new store.
    - ``etcd_listen``: a host and port at which to serve etcd's gRPC API, without TLS or authentication.
    - ``keep_revisions``: every second, the history is compacted to this many revisions. By default, it is kept.

    Raises DataDirectoryError or ListenError, or StoreError if a URL can't be reached. If the store fails,
    leaving the block raises the cause.
    """
    parts = AsyncExitStack()
    try:
        if isinstance(data_dir, Etcd3Config) or (isinstance(data_dir, str) and _URL.match(data_dir)):
            if replicas not in (None, 1) or (etcd_listen, keep_revisions) != (None, None):
                raise ValueError(
                    "replicas, etcd_listen and keep_revisions are only for an embedded store: with a URL, use "
                    "the server's flags, such as --auto-compaction-retention"
                )
            # A type checker can't tell a URL from a path.
            yield cast("EmbeddedStore", await connect_to_etcd(data_dir, SystemClock(), parts))
        elif isinstance(data_dir, str) and _HOST_AND_PORT.match(data_dir) and not os.path.isdir(data_dir):  # noqa: ASYNC240, PTH112  # one call at the start
            raise ValueError(
                f"write etcd://{data_dir} to connect to a store, or ./{data_dir} for a new directory"
            )
        else:
            yield await _start_embedded_store(data_dir, replicas, etcd_listen, keep_revisions, parts)
    finally:
        await finish_despite_cancellation(parts.aclose(), name="store")


async def _start_embedded_store(
    data_dir: str | os.PathLike[str] | None,
    replicas: int | None,
    etcd_listen: tuple[str, int] | None,
    keep_revisions: int | None,
    parts: AsyncExitStack,
) -> EmbeddedStore:
    if keep_revisions is not None and (type(keep_revisions) is not int or keep_revisions < 1):
        raise ValueError(f"keep_revisions is a positive number of revisions or None, not {keep_revisions!r}")
    require_address("etcd_listen", etcd_listen)
    path = None if data_dir is None else pin_path("data_dir", data_dir)
    if replicas is None:
        replicas = 1 if path is None else member_count.read_member_count(path, 1)
    config = StoreConfig(replicas=replicas)
    clock = StallTolerantClock(SystemClock())
    system = ActorSystem(clock=clock)
    parts.callback(_raise_failure, system)
    clock.start()
    parts.callback(clock.stop)
    store = await create_store(system, config, path, system.rng, parts)
    parts.push_async_callback(system.stop)
    await start_store_member_actors(system, store)
    parts.push_async_callback(_finish_compaction, store)
    if keep_revisions is not None:
        # A program may end before the first period does.
        parts.push_async_callback(auto_compaction.compact_old_revisions, store, keep_revisions)
        tasks = await parts.enter_async_context(TaskOwner("store"))
        tasks.start(
            auto_compaction.run_revision_compaction_loop(
                store, clock, keep_revisions, _COMPACTION_PERIOD_SECONDS
            ),
            name="auto-compaction",
        )
    if etcd_listen is not None:
        await serve_etcd_api(store, clock, etcd_listen, parts)
    return store


async def _finish_compaction(store: EmbeddedStore) -> None:
    """Lets the members free the disk space of a recent compaction. Otherwise, the next start would do that."""
    if store.front.directory is not None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_MAX_CLEANUP_SECONDS):
                await store.defragment()


def _raise_failure(system: ActorSystem) -> None:
    if system.failure is not None:
        raise system.failure


async def connect_to_etcd(given: str | Etcd3Config, clock: Clock, parts: AsyncExitStack) -> StoreClient:
    """The connection lasts until ``parts`` is closed. Raises StoreError, EtcdURLError or MissingGrpcDependencyError."""
    config = parse_url(given) if isinstance(given, str) else given
    require_grpc_dependencies()
    from kube.etcd.client.store import Etcd3Store  # noqa: PLC0415  # lazy import: imports protobuf

    store = Etcd3Store(config, clock)
    parts.push_async_callback(store.aclose)
    await store.ready()
    await store.require_safe_version()
    return store


async def create_store(
    system: ActorSystem,
    config: StoreConfig,
    data_dir: Path | None,
    rng: SeededRandom,
    parts: AsyncExitStack,
    *,
    deferred: DeferredWrites | None = None,
) -> EmbeddedStore:
    """Returns a store whose members have not been started. Stop them before closing ``parts``."""
    directory = None
    if data_dir is not None:
        directory = await _open_directory(data_dir, config.replicas, rng.fork("data-dir"))
        parts.callback(directory.close)
    rng = rng.fork("store")
    front = InProcessFrontend(config, system.clock, rng, directory=directory, deferred=deferred)
    store = EmbeddedStore(system, rng, front)
    parts.push_async_callback(store.aclose)
    return store


async def serve_etcd_api(
    store: EmbeddedStore, clock: Clock, address: tuple[str, int], parts: AsyncExitStack
) -> None:
    """Serves until ``parts`` is closed. Raises ListenError or MissingGrpcDependencyError."""
    require_grpc_dependencies()
    from kube.etcd.server.server import EtcdServer  # noqa: PLC0415  # lazy import: imports protobuf

    server = EtcdServer(store, clock)
    parts.push_async_callback(server.aclose)
    try:
        host, port = store.etcd_address = await server.listen(*address)
    except OSError as error:
        number = error.errno or 0
        # Name resolution errors have a negative errno.
        why = os.strerror(number) if number > 0 else str(error)
        raise ListenError(*address, why) from None
    await store.front.publish_attributes("member", (f"http://{host}:{port}",))


async def _open_directory(path: Path, replicas: int, rng: SeededRandom) -> StoreDirectory:
    """Opens the data directory in a thread, because reading a large one takes seconds."""
    opened: list[StoreDirectory] = []
    thread = ThreadedIoExecutor("store-open")
    try:
        await thread.run(lambda: opened.append(directories.open_store(path, replicas, rng)))
    except asyncio.CancelledError:
        thread.close()
        for directory in opened:  # cancellation does not stop the thread, so close what it opened
            directory.close()
        raise
    finally:
        thread.close()
    return opened[0]
