"""Serves etcd's gRPC API and HTTP pages on sockets, backed by a ``LocalStore``.

The server runs on the event loop that created it, starts no threads, and leaves no tasks behind when closed.
"""

import ipaddress
import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Final, Self

from msgspec import Struct

from kube.base.acceptor import ConnectionAcceptor
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.base.wire.http2.limits import Http2Limits
from kube.etcd.server.auth_service import AuthService
from kube.etcd.server.calls import GrpcDispatcher
from kube.etcd.server.cluster_service import ClusterService
from kube.etcd.server.concurrency_service import ElectionService, LockService
from kube.etcd.server.health_service import HealthService
from kube.etcd.server.kv_service import KVService
from kube.etcd.server.leadership import LeadershipMonitor
from kube.etcd.server.lease_service import LeaseService
from kube.etcd.server.maintenance_service import MaintenanceService
from kube.etcd.server.page_router import HttpEndpointRouter
from kube.etcd.server.pages import build_http_endpoint_handlers
from kube.etcd.server.protocol import ServerProtocol
from kube.etcd.server.service import collect_grpc_methods_by_path
from kube.etcd.server.unix_socket import UnixAcceptor
from kube.etcd.server.watch_service import WatchService
from kube.store.errors import StoppedError
from kube.store.kv import MAX_REQUEST_BYTES, MAX_TXN_OPS
from kube.store.local import LocalStore

GRPC_OVERHEAD: Final = 512 * 1024
"""The bytes by which a gRPC message may exceed the request size limit (etcd's grpcOverheadBytes)."""
PREFACE_TIMEOUT: Final = 120.0
"""How long a client has to send the HTTP/2 preface (grpc-go's connection timeout). Without it, silent clients
would hold sockets for hours.
"""
SHUTDOWN_GRACE_SECONDS: Final = 1.0
"""The grace period in seconds for running calls when the server closes."""


class EtcdServerConfig(Struct, frozen=True, kw_only=True):
    """Server settings. ``max_request_bytes`` and ``max_txn_ops`` must match the store's. The keepalive fields
    are in seconds, and correspond to etcd's --grpc-keepalive-interval and --grpc-keepalive-timeout.
    """

    limits: Http2Limits = Http2Limits()
    max_request_bytes: int = MAX_REQUEST_BYTES
    max_txn_ops: int = MAX_TXN_OPS
    keepalive_interval: float = 7_200.0
    keepalive_timeout: float = 20.0


class EtcdServer:
    """An etcd API server. Usage: ``async with EtcdServer(store, clock) as server: await
    server.listen("127.0.0.1", 2379)``.
    """

    def __init__(self, store: LocalStore, clock: Clock, config: EtcdServerConfig | None = None) -> None:
        """Must be called on a running event loop. The caller must close the store after the server."""
        config = config or EtcdServerConfig()
        self._clock = clock
        self._config = config
        self._tasks = TaskOwner("etcd")
        leadership = LeadershipMonitor(store, clock)
        services = [
            KVService(store, config.max_txn_ops),
            WatchService(store),
            LeaseService(store),
            ClusterService(store),
            MaintenanceService(store),
            AuthService(store),
            LockService(store),
            ElectionService(store),
            HealthService(store, lambda: leadership.healthy, leadership.health_changed_future),
        ]
        self._pages = HttpEndpointRouter(build_http_endpoint_handlers(store), self._tasks)
        self._dispatcher = GrpcDispatcher(
            collect_grpc_methods_by_path(services),
            self._tasks,
            leadership,
            config.max_request_bytes + GRPC_OVERHEAD,
            pages=self._pages,
        )
        self._acceptors: list[ConnectionAcceptor] = []
        self._connections: dict[ServerProtocol, None] = {}
        self._empty = asyncio.Event()
        self._empty.set()
        self._tasks.start(leadership.poll_forever(), name="leadership")
        self._tasks.start(self._run_keepalive_loop(), name="keepalive")

    async def listen(
        self, host: str, port: int, tls: ssl.SSLContext | None = None, *, pages_alone: bool = False
    ) -> tuple[str, int]:
        """Starts listening, and returns the bound host and port. Port 0 picks a free port. With
        ``pages_alone``, only the HTTP pages are served, not gRPC (etcd's --listen-metrics-urls). Raises
        OSError.
        """
        acceptor = ConnectionAcceptor(self._make_protocol_factory(tls, pages_alone=pages_alone), tls)
        await acceptor.listen(host, port)
        self._acceptors.append(acceptor)
        if not pages_alone and (tls is None or tls.verify_mode != ssl.CERT_REQUIRED):
            for listening in acceptor.listening_sockets:
                _warn_if_exposed(*listening.getsockname()[:2])
        return acceptor.address

    async def listen_unix(
        self, path: Path, tls: ssl.SSLContext | None = None, *, pages_alone: bool = False
    ) -> None:
        """Creates a Unix socket at ``path`` and serves on it. Raises OSError."""
        acceptor = UnixAcceptor(self._make_protocol_factory(tls, pages_alone=pages_alone), tls)
        await acceptor.listen_at(path)
        self._acceptors.append(acceptor)

    def serve(self, listening: socket.socket) -> None:
        """Serves without TLS on a socket that is already listening. The server takes ownership of the socket."""
        self._acceptors.append(ConnectionAcceptor(self._make_protocol_factory(None, pages_alone=False)))
        self._acceptors[-1].serve(listening)

    def _make_protocol_factory(
        self, tls: ssl.SSLContext | None, *, pages_alone: bool
    ) -> Callable[[], ServerProtocol]:
        """Returns the asyncio protocol factory for a listener. With ``pages_alone``, the listener serves only
        HTTP pages such as health and metrics, and no gRPC.
        """
        dispatcher = None if pages_alone else self._dispatcher
        if tls is not None and not pages_alone:
            tls.set_alpn_protocols(["h2", "http/1.1"])
        return lambda: ServerProtocol(
            dispatcher, self._pages, self._config.limits, self._on_connect, self._on_disconnect
        )

    def _on_connect(self, protocol: ServerProtocol) -> None:
        self._connections[protocol] = None
        self._empty.clear()

    def _on_disconnect(self, protocol: ServerProtocol) -> None:
        self._connections.pop(protocol, None)
        if not self._connections:
            self._empty.set()

    async def _run_keepalive_loop(self) -> None:
        config = self._config
        loop = asyncio.get_running_loop()
        while True:
            await self._clock.sleep(config.keepalive_timeout)
            now = loop.time()
            for protocol in tuple(self._connections):
                if (not protocol.has_http2_preface and now - protocol.since >= PREFACE_TIMEOUT) or (
                    protocol.pinged is not None and now - protocol.pinged >= config.keepalive_timeout
                ):
                    protocol.abort()
                elif protocol.pinged is None and now - protocol.last_received >= config.keepalive_interval:
                    protocol.ping()

    async def aclose(self) -> None:
        """Cancels streams with StoppedError, gives other calls a second to finish, and closes all connections."""
        for acceptor in self._acceptors:
            await acceptor.aclose()
        for call in tuple(self._dispatcher.streaming):
            call.cancel(StoppedError())
        for protocol in tuple(self._connections):
            protocol.shut_down()
        try:
            async with asyncio.timeout(SHUTDOWN_GRACE_SECONDS):
                await self._empty.wait()
        except TimeoutError:
            for protocol in tuple(self._connections):
                protocol.abort()
            await self._empty.wait()
        await self._tasks.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


def _warn_if_exposed(host: str, port: int) -> None:
    if not ipaddress.ip_address(host).is_loopback:
        get_logger(USER).warning(
            "etcd's API is served beyond loopback without client certificates, so anyone who reaches it can read "
            "and change all data: listen on 127.0.0.1, or use kube store serve with --cert-file, --key-file and "
            "--trusted-ca-file",
            host=host,
            port=port,
        )
