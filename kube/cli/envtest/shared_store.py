"""The store behind the ``kube-apiserver`` and ``etcd`` programs that ``kube envtest`` installs.

The store runs in one process at a time: in the API server if that is running, or else in ``etcd`` once a
client connects.

That process writes the journal file and serves the etcd API on a Unix socket. ``etcd`` proxies its clients to
the socket.
"""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, chdir, contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.cli.envtest.handover import GRANTED, REQUEST, SOCKET
from kube.cli.errors import CommandError, warn
from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies
from kube.store.config import StoreConfig
from kube.store.journal import StoreJournalFile
from kube.store.local import LocalStore
from kube.store.wal.disk import DataDirectoryError, DirectoryLockedError
lazy from kube.snapshots.store import load_keys

PREFIX: Final = "/registry"
CONNECT_SECONDS: Final = 5.0
"""How long to keep trying to connect to etcd, because some launchers start the API server without waiting for etcd."""


class JournaledEtcdStore:
    def __init__(self, folder: Path, prefix: str = PREFIX) -> None:
        """Opens the file that persists the keys under ``prefix``. If the prefix is ``/registry``, also opens
        a socket for etcd clients. Raises CommandError.
        """
        self._listener: socket.socket | None = None
        self._parts = AsyncExitStack()
        suffix = "" if prefix == PREFIX else f"-{sha256(prefix.encode()).hexdigest()[:12]}"
        try:
            self.journal = StoreJournalFile(folder / f"journal{suffix}")
            if not suffix:
                # bind by a relative path, because a socket path is limited to about 100 bytes
                with chdir(folder):
                    Path(SOCKET).unlink(missing_ok=True)
                    self._listener = socket.socket(socket.AF_UNIX)
                    self._listener.bind(SOCKET)
                    Path(SOCKET).chmod(0o600)
                self._listener.listen(1024)
        except DirectoryLockedError:
            raise CommandError(
                "--etcd-servers: another kube-apiserver uses this etcd, and two can't share their objects here: "
                "stop it first, or run this suite with the real programs"
            ) from None
        except (DataDirectoryError, OSError) as error:
            raise CommandError(f"cannot use etcd's data directory {folder}: {error}") from None

    async def start_serving(self, store: LocalStore, clock: Clock) -> None:
        """Starts journaling the store, and serves etcd clients until ``stop_serving`` is called."""
        await self.journal.start_recording(store, clock)
        if self._listener is not None:
            self._parts.callback(self._listener.close)
            tasks = await self._parts.enter_async_context(TaskOwner("etcd clients"))
            tasks.start(_serve_etcd_on_first_connection(self._listener, store), name="serve")

    async def stop_serving(self) -> None:
        await self._parts.aclose()

    def close(self) -> None:
        """Closes the socket and the journal. Call this after the store has stopped."""
        if self._listener is not None:
            self._listener.close()
        self.journal.close()

    async def run_until_released(self, released: threading.Event) -> None:
        """Runs the store without an API server until ``released`` is set, and then closes it."""
        clock, rng = SystemClock(), SeededRandom.system()
        async with AsyncExitStack() as parts:
            parts.callback(self.close)
            store = LocalStore(StoreConfig(replicas=1), clock, rng.fork("store"))
            parts.push_async_callback(store.aclose)
            if (state := self.journal.state) is not None:
                load_keys(store.front, state.revision, state.keys, state.leases)
            system = ActorSystem(clock=clock, rng=rng)
            parts.push_async_callback(system.stop)
            await start_store_member_actors(system, store)
            parts.push_async_callback(self.stop_serving)
            await self.start_serving(store, clock)
            await asyncio.to_thread(released.wait)


async def _serve_etcd_on_first_connection(listener: socket.socket, store: LocalStore) -> None:
    """Serves the etcd API. Few test suites use it, so the gRPC server is not imported until the first client
    connects.
    """
    loop, called = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(listener.fileno(), called.set)
    try:
        await called.wait()
    finally:
        loop.remove_reader(listener.fileno())
    try:
        require_grpc_dependencies()
    except MissingGrpcDependencyError as error:
        get_logger(__name__).error("a client of etcd cannot be served", error=str(error))
        listener.setblocking(False)
        while True:
            (await loop.sock_accept(listener))[0].close()
    from kube.etcd.server.server import EtcdServer  # noqa: PLC0415  # lazy import: rarely needed

    async with EtcdServer(store, SystemClock()) as server:
        server.serve(listener)
        await asyncio.Event().wait()


def take_over_store(servers: str, prefix: str) -> JournaledEtcdStore | None:
    """Takes over the data of the process at ``--etcd-servers``, if that process is the ``etcd`` replacement
    of ``kube envtest``. Returns None without that flag. Raises CommandError for any other server.
    """
    prefix = "/" + prefix.strip("/")
    with _request_store_handover(servers) as folder:
        if folder is not None:
            if prefix != PREFIX:
                warn([f"--etcd-prefix: the objects are kept, but clients of etcd see only those of {PREFIX}"])
            return JournaledEtcdStore(folder, prefix)
    if servers:
        raise CommandError(
            f"--etcd-servers: the etcd of kube envtest does not answer at {servers}, and no other can keep the "
            "objects: set TEST_ASSET_ETCD=$(kube envtest)/etcd, or leave out the flag to keep them in memory"
        )
    if prefix != PREFIX:
        warn(["--etcd-prefix has no effect without --etcd-servers"])
    return None


@contextmanager
def _request_store_handover(servers: str) -> Iterator[Path | None]:
    """Asks envtest's ``etcd`` replacement to hand the store over to this process. Yields the store's data
    directory, or None if there is no handover. ``etcd`` does not take the store back until the block exits.
    """
    connection = _connect(servers.partition(",")[0])
    if connection is None:
        yield None
        return
    with connection, connection.makefile("rb") as response:
        line = b""
        with suppress(OSError):
            connection.sendall(REQUEST)
            line = response.readline(8192)
        is_ours = line.startswith(GRANTED)
        yield (
            Path(bytes.fromhex(line.removeprefix(GRANTED).decode()).decode(errors="surrogateescape"))
            if is_ours
            else None
        )


def _connect(url: str) -> socket.socket | None:
    with suppress(ValueError, OSError):
        parts = urlsplit(url if "://" in url else f"http://{url}")
        if parts.scheme == "http" and parts.hostname and parts.port:
            for _ in range(round(CONNECT_SECONDS / 0.05)):
                with suppress(ConnectionRefusedError):
                    return socket.create_connection((parts.hostname, parts.port), timeout=60)
                time.sleep(0.05)
    return None
