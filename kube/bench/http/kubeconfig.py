"""The server and the credentials of a kubeconfig, for the load generator."""

import asyncio
import sys
from collections.abc import Callable
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from kube.base.clock import SystemClock
from kube.bench.errors import BenchmarkError
from kube.bench.http.connection import ApiEndpoint
from kube.bench.http.target import describe_server
from kube.bench.reporting import busy
from kube.bench.reporting.report import Report
from kube.client.errors import KubeconfigError
from kube.client.http.identity import AuthHeaders
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential, ExecPlugin
from kube.client.kubeconfig.kubeconfig import load
from kube.client.tls import create_tls_context


def endpoint_of(
    path: Path, context: str | None, *, ask: bool, preview: Callable[[], str] = str
) -> ApiEndpoint:
    """Sends nothing, resolves no name and runs no plugin until the user has confirmed. Raises BenchmarkError.

    ``preview`` returns what is shown before the question.
    """
    try:
        config = load(path)
        connection = config.checked_connection(context)
    except KubeconfigError as error:
        raise BenchmarkError(str(error)) from None
    if connection.proxy_url:
        raise BenchmarkError(f"{path} has a proxy-url, but the load generator only connects directly")
    # A loopback address alone proves nothing, because it may be a tunnel or kubectl proxy.
    is_local = is_loopback(connection.server) and (context or config.current_context).startswith(
        ("kube-actors", "kind-")
    )
    if ask and not is_local:
        sys.stderr.write(preview())
        confirm(connection.server)
    return _authenticate(connection)


def _authenticate(connection: Connection) -> ApiEndpoint:
    try:
        credential = Credential()
        if connection.exec is not None and not connection.has_credentials:
            credential = asyncio.run(ExecPlugin(connection, connection.exec, SystemClock()).get_credential())
        headers = AuthHeaders(connection, SystemClock()).headers(credential.token)
        keys = credential.client_certificate_data.encode(), credential.client_key_data.encode()
        tls = create_tls_context(connection, *keys) if connection.server.startswith("https:") else None
    except KubeconfigError as error:
        raise BenchmarkError(str(error)) from None
    return ApiEndpoint(
        connection.server, tls, tuple(headers), connection.tls_server_name, partial(_authenticate, connection)
    )


def record_borrowed_server(report: Report, endpoint: ApiEndpoint) -> None:
    url = urlsplit(endpoint.url)
    report.result.server = describe_server(
        endpoint, f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path}"
    )
    if is_loopback(endpoint.url):
        report.meter.exclude(busy.find_cluster_processes(url.port or 443))


def is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def confirm(url: str) -> None:
    """Raises BenchmarkError unless the user confirms."""
    sys.stderr.write(
        f"{url} is not known to be on this machine. The benchmark sends it thousands of requests as fast as it can,\n"
        "which slows the cluster down for everyone who uses it. Go on? [y/N] "
    )
    sys.stderr.flush()
    if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
        raise BenchmarkError("nothing was sent; answer y, or give --yes, to load this server")
