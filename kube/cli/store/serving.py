"""Serves etcd's API as configured by the flags in ``kube.cli.store.api``."""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from kube.apimachinery.netip import join_host_port
from kube.apimachinery.time import TimeError, duration_nanoseconds
from kube.base.clock import Clock
from kube.base.wire.http2.limits import Http2Limits
from kube.cli.errors import CommandError
from kube.etcd.server.auto_compaction import compact_periodically, run_revision_compaction_loop
from kube.etcd.server.server import EtcdServer, EtcdServerConfig
from kube.etcd.tls import TLSFiles
from kube.etcd.urls import Address, EtcdAddressError, split_url, validate_url
from kube.store.kv import MAX_REQUEST_BYTES, MAX_TXN_OPS
from kube.store.local import LocalStore

KEEPALIVE_INTERVAL: Final = 7_200.0
"""gRPC's default keepalive interval in seconds, which etcd uses if the flag is 0."""
_CLIENT_URLS_FLAG: Final = "--listen-client-urls"
_METRICS_URLS_FLAG: Final = "--listen-metrics-urls"
_UNIX: Final = ("unix", "unixs")


class SocketFile(NamedTuple):
    """A Unix socket to listen on, parsed from ``unix:///path`` or, with TLS, ``unixs:///path``."""

    secure: bool
    path: Path


class ServedUrls(NamedTuple):
    """The URLs that a store listens on, and the client URLs that it advertises in the member list."""

    clients: list[str]
    metrics: list[str]
    advertised: tuple[str, ...]


class EtcdApiServer:
    """Serves etcd's API as configured by the command-line flags. The ``limits`` attribute holds the flags'
    limits as keyword arguments for ``StoreConfig``.
    """

    def __init__(self, flags: dict[str, Any]) -> None:
        """Parses the flags. Raises CommandError if a flag is invalid."""
        self._clients = parse_listen_urls(flags["listen_client_urls"], _CLIENT_URLS_FLAG)
        if not self._clients:
            raise CommandError(f"{_CLIENT_URLS_FLAG} is empty: give http://HOST:PORT")
        self._metrics = parse_listen_urls(flags["listen_metrics_urls"], _METRICS_URLS_FLAG)
        self._tls = _tls_files_from_flags(
            flags, secure=any(url.secure for url in (*self._clients, *self._metrics))
        )
        self._advertised = _split_urls(flags["advertise_client_urls"] or "", "--advertise-client-urls")
        self._compaction_mode = flags["auto_compaction_mode"]
        self._retention = _parse_retention(flags)
        wanted = {
            "quota_bytes": flags["quota_backend_bytes"],
            "max_request_bytes": flags["max_request_bytes"],
            "max_txn_ops": flags["max_txn_ops"],
        }
        self.limits: dict[str, Any] = {name: value for name, value in wanted.items() if value}
        self._config = EtcdServerConfig(
            limits=Http2Limits(
                max_concurrent_streams=flags["max_concurrent_streams"]
                or Http2Limits().max_concurrent_streams,
                min_ping_interval=parse_etcd_duration(flags["grpc_keepalive_min_time"]),
            ),
            max_request_bytes=flags["max_request_bytes"] or MAX_REQUEST_BYTES,
            max_txn_ops=flags["max_txn_ops"] or MAX_TXN_OPS,
            keepalive_interval=parse_etcd_duration(flags["grpc_keepalive_interval"]) or KEEPALIVE_INTERVAL,
            keepalive_timeout=max(1.0, parse_etcd_duration(flags["grpc_keepalive_timeout"])),
        )

    async def serve_store(
        self, store: LocalStore, clock: Clock, parts: contextlib.AsyncExitStack
    ) -> ServedUrls:
        """Serve the store until ``parts`` closes. Raises CommandError."""
        server = await parts.enter_async_context(EtcdServer(store, clock, self._config))
        clients = [await self._listen(server, url, _CLIENT_URLS_FLAG) for url in self._clients]
        metrics = [await self._listen(server, url, _METRICS_URLS_FLAG) for url in self._metrics]
        return ServedUrls(clients, metrics, self._advertised or tuple(clients))

    async def run_auto_compaction(self, store: LocalStore, clock: Clock) -> None:
        """Runs auto-compaction as configured by --auto-compaction-mode and --auto-compaction-retention."""
        if self._retention and self._compaction_mode == "periodic":
            await compact_periodically(store, clock, self._retention)
        elif self._retention:
            await run_revision_compaction_loop(store, clock, int(self._retention))

    async def _listen(self, server: EtcdServer, url: Address | SocketFile, flag: str) -> str:
        """Starts listening and returns the URL with the actual port."""
        pages_alone = flag == _METRICS_URLS_FLAG
        try:
            tls = self._tls.server_context() if url.secure and self._tls is not None else None
            if isinstance(url, SocketFile):
                await server.listen_unix(url.path, tls, pages_alone=pages_alone)
                return f"{'unixs' if url.secure else 'unix'}://{url.path}"
            host, port = await server.listen(url.host, url.port, tls, pages_alone=pages_alone)
        except EtcdAddressError as error:
            raise CommandError(str(error)) from None
        except OSError as error:
            number = error.errno or 0  # name resolution errors have negative numbers
            why = os.strerror(number) if number > 0 else str(error)
            where = url.path if isinstance(url, SocketFile) else f"{url.host}:{url.port}"
            raise CommandError(
                f"cannot listen at {where}: {why}; choose another address with {flag}"
            ) from None
        return f"{'https' if url.secure else 'http'}://{join_host_port(host, port)}"


def _tls_files_from_flags(flags: dict[str, Any], *, secure: bool) -> TLSFiles | None:
    """Returns the TLS files from the flags, or None. As in etcd, clients need a certificate if
    --trusted-ca-file is given. Raises CommandError.
    """
    names = ("cert_file", "key_file", "trusted_ca_file", "client_cert_auth")
    cert, key, ca, client_cert_auth = (flags[name] for name in names)
    if not secure:
        if cert or key or ca or client_cert_auth:
            raise CommandError(f"certificates are given, but {_CLIENT_URLS_FLAG} has no https:// URL")
        return None
    if cert is None or key is None:
        raise CommandError("a URL with https:// needs a certificate: give --cert-file and --key-file")
    if client_cert_auth and ca is None:
        raise CommandError(
            "--client-cert-auth needs --trusted-ca-file, the certificate authority of the clients"
        )
    return TLSFiles(cert, key, ca, client_cert_auth=ca is not None)


def _parse_retention(flags: dict[str, Any]) -> float:
    """Returns how much history to keep: seconds, or revisions in revision mode. 0 keeps everything. Raises
    CommandError.
    """
    wanted = flags["auto_compaction_retention"]
    if flags["auto_compaction_mode"] == "periodic":
        return parse_etcd_duration(wanted)
    if not wanted.isdecimal():
        raise CommandError(
            f"--auto-compaction-retention {wanted!r}: with mode revision, give a number of revisions"
        )
    return float(wanted)


def parse_etcd_duration(text: str) -> float:
    """Parses an etcd duration flag such as ``1h30m``, ``1.5s`` or ``500ms`` to seconds. A bare number means
    hours. Raises CommandError.
    """
    if text.isdecimal():
        return int(text) * 3600.0
    with contextlib.suppress(TimeError):
        if not text.startswith("-"):
            return duration_nanoseconds(text) / 1e9
    raise CommandError(f"{text!r} is not a duration: write 1h, 30m, 90s, 500ms or a number of hours")


def parse_listen_urls(text: str, flag: str) -> Sequence[Address | SocketFile]:
    """Parses a comma-separated list of ``http://host:port`` and ``unix:///path`` URLs. Raises CommandError."""
    found: list[Address | SocketFile] = []
    for url in _split_urls(text, flag):
        scheme, _, path = url.partition("://")
        found.append(SocketFile(scheme == "unixs", Path(path)) if scheme in _UNIX else split_url(url))
    return found


def _split_urls(text: str, flag: str) -> tuple[str, ...]:
    """Splits and validates a comma-separated list of URLs. Raises CommandError."""
    return tuple(_validate_url(each.strip(), flag) for each in text.split(",") if each.strip())


def _validate_url(url: str, flag: str) -> str:
    scheme, _, path = url.partition("://")
    if scheme in _UNIX:
        if not path.strip("/"):
            raise CommandError(f"{flag}: {url!r} names no file: write unix:///PATH")
        return url
    try:
        return validate_url(url)
    except EtcdAddressError as error:
        raise CommandError(f"{flag}: {error}") from None
