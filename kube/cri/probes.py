"""Exec, HTTP, TCP and gRPC probes of containers.

Follows pkg/probe. Certificates are not verified.
"""

import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final
from urllib.parse import quote, urljoin, urlsplit

from kube.api.types.core_v1 import HTTPGetAction, HTTPHeader, Probe
from kube.apimachinery.netip import join_host_port
from kube.base.unpatched import asyncio
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.cri import grpc_health
from kube.cri.interface import ExecTimeoutError, RuntimeService, RuntimeServiceError

MAX_REDIRECTS: Final = 10
_VERSION: Final = ".".join(KUBERNETES_GIT_VERSION.lstrip("v").split(".")[:2])
_LINUX_ECONNREFUSED: Final = 111

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Dial = Callable[[str, int], Awaitable[Streams]]
"""A function that connects to a port of a pod. It raises OSError or RuntimeServiceError."""


async def run_exec_probe(probe: Probe, runtime: RuntimeService, container_id: str) -> tuple[bool, str]:
    """Returns whether the command succeeded, and its output. Raises RuntimeServiceError."""
    assert probe.exec is not None
    seconds = probe.timeout_seconds or 1
    try:
        response = await runtime.exec_sync(container_id, probe.exec.command, seconds)
    except ExecTimeoutError:
        words = " ".join(probe.exec.command)
        return False, f'command timed out: "{words}" timed out after {seconds}s'
    return response.exit_code == 0, (response.stdout + response.stderr).decode(errors="replace")


async def run_network_probe(probe: Probe, pod_ip: str, dial: Dial) -> tuple[bool, str]:
    """Runs a network probe. Returns whether it succeeded, and its output."""
    seconds = probe.timeout_seconds or 1
    try:
        async with asyncio.timeout(seconds):
            if probe.http_get is not None:
                status = await http_get(probe.http_get, pod_ip, dial, "probe")
                return 200 <= status < 400, f"HTTP probe failed with statuscode: {status}"
            if probe.grpc is not None:
                streams = await _connect(pod_ip, probe.grpc.port, dial)
                try:
                    return await grpc_health.check_health(streams, pod_ip, probe.grpc.service or "")
                finally:
                    await _close_streams(streams)
            if probe.tcp_socket is not None:
                host = probe.tcp_socket.host or pod_ip
                await _close_streams(await _connect(host, parse_port(probe.tcp_socket.port), dial))
            return True, ""
    except TimeoutError:
        if probe.grpc is not None:
            return False, f"timeout: health rpc did not complete within {seconds}s"
        return False, "context deadline exceeded"
    except (OSError, EOFError, ValueError, RuntimeServiceError) as error:
        return False, str(error)


async def http_get(action: HTTPGetAction, pod_ip: str, dial: Dial, purpose: str) -> int:
    """Returns the HTTP status of the response, following only same-host redirects. Raises OSError or ValueError."""
    host, scheme = action.host or pod_ip, (action.scheme or "HTTP").lower()
    path = action.path if action.path.startswith("/") else f"/{action.path}"
    url = f"{scheme}://{join_host_port(host, parse_port(action.port))}{path}"
    for _ in range(MAX_REDIRECTS):
        try:
            status, location = await _send_single_http_get(url, action.http_headers, dial, purpose)
        except (OSError, EOFError) as error:
            raise OSError(f'Get "{url}": {error}') from None
        if not 300 <= status < 400 or not location:
            return status
        target = urljoin(url, location)
        if urlsplit(target).hostname != urlsplit(url).hostname:
            return status
        url = target
    raise ValueError(f"stopped after {MAX_REDIRECTS} redirects")


async def _send_single_http_get(
    url: str, headers: tuple[HTTPHeader, ...], dial: Dial, purpose: str
) -> tuple[int, str]:
    """Sends one GET request and returns the status and the Location header."""
    parts = urlsplit(url)
    is_secure = parts.scheme == "https"
    streams = await _connect(parts.hostname or "", parts.port or (443 if is_secure else 80), dial)
    reader, writer = streams
    try:
        if is_secure:
            # Avoid ssl.create_default_context, which would block the event loop while it loads the host's CA
            # certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            await writer.start_tls(context)
        fields = {"Host": parts.netloc, "User-Agent": f"kube-{purpose}/{_VERSION}", "Accept": "*/*"}
        fields |= {header.name.title(): header.value for header in headers} | {"Connection": "close"}
        head = "".join([f"{name}: {value}\r\n" for name, value in fields.items() if value])
        path = quote(parts.path or "/", safe="/%!$&'()*+,;=:@[]")
        target = f"{path}?{parts.query}" if parts.query else path
        writer.write(f"GET {target} HTTP/1.1\r\n{head}\r\n".encode())
        words = (await reader.readline()).split()
        if len(words) < 2 or not words[1].isdigit():
            raise EOFError("malformed HTTP response" if words else "EOF")
        location = ""
        while line := (await reader.readline()).strip():
            name, _, value = line.partition(b":")
            if name.lower() == b"location":
                location = value.strip().decode("latin-1")
        return int(words[1]), location
    finally:
        await _close_streams(streams)


async def _connect(host: str, port: int, dial: Dial) -> Streams:
    """Opens a TCP connection. Raises OSError with a Go-style message."""
    try:
        return await dial(host, port)
    except OSError as error:
        why = "connection refused" if error.errno == _LINUX_ECONNREFUSED else error.strerror or str(error)
        raise OSError(f"dial tcp {join_host_port(host, port)}: connect: {why}") from None


async def _close_streams(streams: Streams) -> None:
    streams[1].close()
    with suppress(OSError):
        await streams[1].wait_closed()


def parse_port(port: int | str) -> int:
    """Returns the port as a number. The caller has already resolved named ports, so any remaining name is
    unknown and raises ValueError.
    """
    if isinstance(port, int) or port.isdecimal():
        return int(port)
    raise ValueError(f'couldn\'t find port: "{port}"')
