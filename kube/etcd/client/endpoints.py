"""Connects to etcd's members, and picks them round-robin. Those that failed recently are skipped if possible."""

import socket
import ssl
from collections.abc import Callable
from typing import Final

from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.paths import expand_path
from kube.base.unpatched import asyncio
from kube.base.wire import pem
from kube.base.wire.http2 import hpack
from kube.etcd.client.config import Etcd3Config, EtcdURLError
from kube.etcd.client.connection import GrpcConnection
from kube.etcd.client.errors import NOT_PROCESSED, GrpcError, UnreachableError
from kube.etcd.client.resolver import EndpointResolver
from kube.store.errors import StoppedError

_BACKOFF: Final = Backoff(initial=0.1, cap=2.0)
"""The back-off after an endpoint fails. The endpoint is avoided during that time, unless all endpoints are
backing off.
"""
_ATTEMPT_DELAY_SECONDS: Final = 0.25
"""After this time, a name's next address is tried too (RFC 8305, section 5)."""
_UNIX: Final = "unix:"
_NO_RESPONSE: Final = "the member did not respond"
_TLS_REMEDY: Final = "If it uses TLS, pass its CA (ca_file=, or --store-cafile for kube up)"
_CERTIFICATES_REMEDY: Final = (
    "Check that it uses TLS, and check the CA and the client certificate (ca_file=, cert_file= and key_file=, "
    "or --store-cafile, --store-certfile and --store-keyfile for kube up)"
)


class MemberEndpoint:
    """One etcd member. After a failure, it backs off until the monotonic time ``retry_at``."""

    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self.address = address
        self.failures = 0
        self.retry_at = 0.0
        self.connecting: asyncio.Task[None] | None = None
        self._tls = tls
        self._authority = "localhost" if address.startswith(_UNIX) else address
        host, _, self._port = self._authority.rpartition(":")
        self._host = host.strip("[]") or self._authority
        self._resolver = EndpointResolver(self._host)
        self._connections: list[GrpcConnection] = []
        self._current: GrpcConnection | None = None
        """This connection takes new calls. The others only finish theirs."""
        self._headers: dict[str, tuple[str, bytes]] = {}
        """The last token and header block of each method."""

    @property
    def is_connected(self) -> bool:
        return self._current is not None and self._current.accepts_calls

    def get_connection(self) -> GrpcConnection:
        if self._current is None or not self._current.accepts_calls:
            raise GrpcError(NOT_PROCESSED, "the connection was closed")
        return self._current

    def encode_headers(self, path: str, token: str) -> bytes:
        """The headers ask etcd to fail the call immediately if there is no leader."""
        known = self._headers.get(path)
        if known is None or known[0] != token:
            headers = {
                ":method": "POST",
                ":scheme": "http" if self._tls is None else "https",
                ":path": path,
                ":authority": self._authority,
                "content-type": "application/grpc",
                "te": "trailers",
                "hasleader": "true",
                "token": token,
            }
            block = hpack.encode((name.encode(), value.encode()) for name, value in headers.items() if value)
            known = self._headers[path] = token, block
        return known[1]

    async def connect(self) -> None:
        """Connects to the address that responds first. Raises OSError or ValueError."""
        addresses = [self.address] if self.address.startswith(_UNIX) else await self._resolver.resolve()
        # A name can stand for several members, so one that fails calls must not be the first in every attempt.
        first = self.failures % len(addresses)
        errors: list[str] = []
        ended = asyncio.Event()

        async def attempt(address: str) -> None:
            try:
                await self._connect_to(address)
            except ssl.SSLError as error:
                errors.append(f"{error}. {_CERTIFICATES_REMEDY}")
            except (OSError, ValueError) as error:
                errors.append(str(error) or type(error).__name__)
            else:
                ended.set()
            if len(errors) == len(addresses):
                ended.set()

        async with TaskOwner("etcd3 addresses") as attempts:
            for address in addresses[first:] + addresses[:first]:
                if not ended.is_set():
                    await wait_for_task(
                        attempts.start(attempt(address), name=address), _ATTEMPT_DELAY_SECONDS
                    )
            await ended.wait()
        if len(errors) == len(addresses):
            raise ConnectionError("; ".join(dict.fromkeys(errors)))

    async def _connect_to(self, address: str) -> None:
        """Waits for the member's HTTP/2 settings, because the kernel accepts connections for a frozen process too."""
        connection = await self._open_connection(address)
        self._connections = [each for each in self._connections if not each.closed.is_set()] + [connection]
        try:
            await connection.handshake_ended.wait()
        except asyncio.CancelledError:
            connection.close(_NO_RESPONSE)
            raise
        if connection.close_reason:
            remedy = _TLS_REMEDY if self._tls is None else _CERTIFICATES_REMEDY
            raise ConnectionError(f"{connection.close_reason}. {remedy}")
        if self.is_connected:
            connection.close("another address responded first")
        else:
            self._current = connection

    async def _open_connection(self, address: str) -> GrpcConnection:
        loop, tls = asyncio.get_running_loop(), self._tls
        name = self._host if tls else None
        if address.startswith(_UNIX):
            if not hasattr(socket, "AF_UNIX"):
                raise OSError("this Python has no Unix sockets: use etcd://HOST:PORT")
            path = address.removeprefix(_UNIX)
            return (await loop.create_unix_connection(GrpcConnection, path, ssl=tls, server_hostname=name))[1]
        port = int(self._port)
        return (await loop.create_connection(GrpcConnection, address, port, ssl=tls, server_hostname=name))[1]

    async def aclose(self) -> None:
        self._resolver.close()
        for connection in self._connections:
            connection.close("the client was closed")
            await connection.closed.wait()


class EndpointPool:
    def __init__(self, config: Etcd3Config, clock: Clock) -> None:
        """Raises EtcdURLError if a certificate can't be read."""
        self.addresses = config.endpoints
        self._clock = clock
        self._connect_timeout = config.request_timeout
        tls = _create_tls_context(config) if config.is_secure else None
        self._all = [MemberEndpoint(address, tls) for address in config.endpoints]
        self._turn = 0
        self._tasks = TaskOwner("etcd3 connections")
        self._connect_error = _NO_RESPONSE

    def __len__(self) -> int:
        return len(self._all)

    @property
    def is_closed(self) -> bool:
        return self._tasks.closed

    async def next_endpoint(self, seconds: float) -> MemberEndpoint:
        """Returns the next connected endpoint that is not backing off, or else the one whose back-off ends
        first. If none is connected, waits up to ``seconds``. Raises UnreachableError or StoppedError.
        """
        if self._tasks.closed:
            raise StoppedError
        for _ in self._all:
            endpoint = self._all[self._turn]
            self._turn = (self._turn + 1) % len(self._all)
            if endpoint.retry_at <= self._clock.monotonic():
                if endpoint.is_connected:
                    return endpoint
                self._start_connecting(endpoint)
        if not any(each.is_connected for each in self._all):
            attempts = [self._start_connecting(each) for each in self._all]
            await asyncio.wait(attempts, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)  # noqa: TID251  # its sets are not used
        if connected := [each for each in self._all if each.is_connected]:
            return min(connected, key=lambda each: each.retry_at)
        raise UnreachableError(self.addresses, self._connect_error)

    async def connect_endpoint(self, index: int) -> MemberEndpoint:
        """Returns one particular endpoint, even if it is backing off. Raises UnreachableError or StoppedError."""
        if self._tasks.closed:
            raise StoppedError
        endpoint = self._all[index]
        if not endpoint.is_connected:
            await wait_for_task(self._start_connecting(endpoint))
        if not endpoint.is_connected:
            raise UnreachableError((endpoint.address,), self._connect_error)
        return endpoint

    def _start_connecting(self, endpoint: MemberEndpoint) -> asyncio.Task[None]:
        if endpoint.connecting is None or endpoint.connecting.done():
            endpoint.connecting = self._tasks.start(self._connect(endpoint), name="connect")
        return endpoint.connecting

    async def _connect(self, endpoint: MemberEndpoint) -> None:
        try:
            async with asyncio.timeout(self._connect_timeout):
                await endpoint.connect()
        except (OSError, ValueError) as error:  # ValueError is for a malformed name or port
            self._connect_error = str(error) or _NO_RESPONSE
            self.record_failure(endpoint)
        else:
            self._connect_error = _NO_RESPONSE

    def record_failure(self, endpoint: MemberEndpoint) -> None:
        endpoint.retry_at = self._clock.monotonic() + _BACKOFF.delay(endpoint.failures)
        endpoint.failures += 1

    def record_success(self, endpoint: MemberEndpoint) -> None:
        endpoint.failures = 0
        endpoint.retry_at = 0.0

    async def aclose(self) -> None:
        """Closes all connections, which fails their calls."""
        await self._tasks.aclose()
        for endpoint in self._all:
            await endpoint.aclose()


def _create_tls_context(config: Etcd3Config) -> ssl.SSLContext:
    authorities = _read_pem_file(config.ca_file, "certificate authority", pem.normalize_certificates)
    key = _read_pem_file(config.key_file, "client key", pem.normalize_private_key)
    certificate = _read_pem_file(config.cert_file, "client certificate", pem.normalize_certificates)
    try:
        context = pem.create_client_tls_context(authorities)
        if certificate:
            pem.load_cert_chain_from_pem(context, certificate, key)
    except (pem.PEMError, ssl.SSLError) as error:
        raise EtcdURLError(f"the certificates for etcd cannot be used: {error}") from None
    context.set_alpn_protocols(["h2"])
    return context


def _read_pem_file(path: str, what: str, found_in: Callable[[bytes], bytes]) -> bytes:
    if not path:
        return b""
    try:
        return found_in(expand_path(path).read_bytes())
    except OSError as error:
        raise EtcdURLError(f"cannot read the {what} {path}: {error.strerror}") from None
    except pem.PEMError as error:
        raise EtcdURLError(f"the {what} {path} cannot be used: {error}") from None
