"""A client for kubelets in other processes, reached over HTTPS at the address in the Node's status.

Both sides present certificates signed by the cluster CA. Source of the semantics: pkg/kubelet/client, and the
functions ``LogLocation`` and ``streamLocation`` of pkg/registry/core/pod/strategy.go.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from socket import socket
from typing import Any, Final
from urllib.parse import quote, urlencode

from msgspec.structs import replace
from multidict import CIMultiDict

from kube.api.types.core_v1 import Node, PodLogOptions
from kube.apimachinery.errors import (
    ApiError,
    bad_request,
    generic_server_response,
    internal_error,
    not_found,
    service_unavailable,
)
from kube.apimachinery.netip import join_host_port
from kube.apiserver.endpoints.pods.remote_ports import RemotePodPortTunnels
from kube.apiserver.http.forward import Streams, proxy_request_to_backend
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, HttpResponse
from kube.apiserver.registry.pods.streams import PodStream
from kube.apiserver.webhook.services import ObjectLookup, WebhookServiceAddress
from kube.apiserver.webhook.tls import TlsConfig, TlsContextCache
from kube.base.outgoing.errors import format_connection_error
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.stream_client import REMOTE_COMMAND_PROTOCOL, open_spdy_channels, run_remote_command
from kube.cri.streaming import Terminal

DIAL_SECONDS: Final = 30.0
_ADDRESS_TYPES: Final = ("ExternalIP", "InternalIP", "Hostname")
"""Node address types in order of preference. ExternalIP comes first, because the InternalIP of a node with
real containers is only reachable from its own host.
"""
_KUBELET_PATH_BY_SUBRESOURCE: Final = frozendict(
    {"exec": "exec", "attach": "attach", "portforward": "portForward"}
)
_KUBELET_STREAM_PARAMETERS: Final = frozendict(
    {"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"}
)
"""The kubelet's names for the options of exec and attach."""
_LOG_PARAMETERS: Final = frozendict(
    {
        "follow": "follow",
        "previous": "previous",
        "timestamps": "timestamps",
        "since_seconds": "sinceSeconds",
        "since_time": "sinceTime",
        "tail_lines": "tailLines",
        "limit_bytes": "limitBytes",
    }
)
_MAX_ERROR_BODY_BYTES: Final = 50_000
Dial = Callable[[str, int], Awaitable[socket | None]]


class RemoteKubelets:
    def __init__(self, nodes: ObjectLookup, trust: Callable[[], TlsConfig], dial: Dial | None = None) -> None:
        self._dial_inside = dial
        """Connects to a node in a separate network. Returns None for any other node."""
        self._nodes = nodes
        self._trust = trust
        """Returns the current TLS settings for kubelet connections."""
        self._contexts = TlsContextCache()
        self.ports = RemotePodPortTunnels(self._kubelet_url, self._dial)

    async def container_logs(self, request: HttpRequest, found: PodStream) -> AsyncGenerator[bytes]:
        """Returns a stream of the container's log. ``request`` is the client's request. Raises ApiError."""
        options: PodLogOptions = found.options
        query = urlencode(tuple(_pod_log_query_params(options)))
        path = f"{_kubelet_endpoint_path('containerLogs', found)}{query and f'?{query}'}"
        plain = HttpRequest("GET", path, CIMultiDict())
        plain.mark_body_complete()
        with request.cancel_on_disconnect():
            insecure = options.insecure_skip_tls_verify_backend
            response = await self._forward(
                plain, found.node, path, lambda url, why: ApiError(500, "", f'Get "{url}": {why}'), insecure
            )
        assert isinstance(response, HttpResponse)
        body = (
            response.body
            if isinstance(response.body, AsyncGenerator)
            else _single_chunk_stream(response.body)
        )
        if response.status == 200:
            return body
        try:
            said = b"".join([piece async for piece in body])[:_MAX_ERROR_BODY_BYTES].decode(
                "utf-8", "replace"
            )
        except ConnectionError as error:
            said = str(error)
        if response.status == 500:
            raise internal_error(said)
        raise (
            bad_request(said)
            if response.status == 400
            else generic_server_response(response.status, "get", server_message=said)
        )

    async def forward_stream(
        self, request: HttpRequest, subresource: str, found: PodStream
    ) -> HandlerResponse:
        """Forward an exec, attach or port-forward. Raises ApiError."""
        path = f"{_kubelet_endpoint_path(_KUBELET_PATH_BY_SUBRESOURCE[subresource], found)}?{urlencode(tuple(_stream_query_params(found.options)))}"
        return await self._forward(
            request, found.node, path, lambda _, why: ApiError(500, "", f"error dialing backend: {why}")
        )

    async def exec(self, found: PodStream, terminal: Terminal) -> int:
        """Runs a command for an in-process client. Raises ApiError, OSError or RuntimeServiceError."""
        url = f"{await self._kubelet_url(found.node)}{_kubelet_endpoint_path('exec', found)}?{urlencode(tuple(_stream_query_params(found.options)))}"
        async with open_spdy_channels(url, REMOTE_COMMAND_PROTOCOL, dial=self._dial) as channels:
            return await run_remote_command(channels, terminal)

    async def proxy_request(self, request: HttpRequest, node: str, path: str) -> HandlerResponse:
        """Proxies a request to one of the kubelet's HTTP endpoints. Raises ApiError."""
        _, mark, query = request.target.partition("?")
        return await self._forward(
            request,
            node,
            f"{quote(path or '/')}{mark}{query}",
            lambda _, why: service_unavailable(f"error trying to reach service: {why}"),
        )

    async def _forward(
        self,
        request: HttpRequest,
        node: str,
        path: str,
        failed: Callable[[str, str], ApiError],
        insecure: bool = False,
    ) -> HandlerResponse:
        """Forwards a request to a node's kubelet. If it is unreachable, ``failed(url, reason)`` builds the
        error to raise.
        """
        address = await self._kubelet_address(node)
        at = _format_address(address)

        async def connect() -> Streams:
            async with asyncio.timeout(DIAL_SECONDS):
                return await self._dial(*address, insecure=insecure)

        try:
            return await proxy_request_to_backend(request, connect, path, [("Host", at)])
        except TimeoutError:
            raise failed(f"https://{at}{path}", f"dial tcp {at}: i/o timeout") from None
        except OSError as error:
            raise failed(f"https://{at}{path}", format_connection_error(error, at)) from None

    async def _kubelet_url(self, node: str) -> str:
        """Returns the base URL of the node's kubelet. Raises ApiError."""
        return f"https://{_format_address(await self._kubelet_address(node))}"

    async def _dial(self, host: str, port: int, *, insecure: bool = False) -> Streams:
        """Connects to a kubelet. ``insecure`` skips certificate verification, for ``kubectl logs
        --insecure-skip-tls-verify-backend``.
        """
        trust = self._trust()
        tls = await self._contexts.get(replace(trust, ca=b"", insecure=True) if insecure else trust)
        inside = None if self._dial_inside is None else await self._dial_inside(host, port)
        if inside is not None:
            return await open_connection(sock=inside, ssl=tls, server_hostname=host)
        return await open_connection(host, port, ssl=tls)

    async def _kubelet_address(self, name: str) -> WebhookServiceAddress:
        node: Node | None = await self._nodes.get("", name)
        if node is None:
            raise not_found("nodes", name)
        status = node.status
        port = status.daemon_endpoints.kubelet_endpoint.port
        # A node that has an address but no kubelet port is simulated. Do not connect to that address, because
        # it may belong to an unrelated machine.
        if not port and status.addresses:
            raise service_unavailable(f"the kubelet of node {name} runs in another process and has no server")
        for wanted in _ADDRESS_TYPES:
            for each in status.addresses:
                if each.type == wanted:
                    return WebhookServiceAddress(each.address, port)
        raise ApiError(500, "", f"no preferred addresses found; known addresses: {list(status.addresses)}")


def _format_address(address: WebhookServiceAddress) -> str:
    return join_host_port(address.host, address.port)


async def _single_chunk_stream(body: Any) -> AsyncGenerator[bytes]:
    yield body


def _kubelet_endpoint_path(what: str, found: PodStream) -> str:
    return "/".join(("", what, found.namespace, found.name, *((found.container,) if found.container else ())))


def _pod_log_query_params(options: PodLogOptions) -> Iterator[tuple[str, str]]:
    for field, name in _LOG_PARAMETERS.items():
        value = getattr(options, field)
        if value is not None and value is not False:
            yield name, "true" if value is True else str(value)


def _stream_query_params(options: Any) -> Iterator[tuple[str, str]]:
    for field, name in _KUBELET_STREAM_PARAMETERS.items():
        if getattr(options, field, False):
            yield name, "1"
    for part in getattr(options, "command", ()):
        yield "command", part
    ports: Mapping[int, None] | tuple[int, ...] = getattr(options, "ports", ())
    if ports:
        yield "port", ",".join(map(str, ports))
