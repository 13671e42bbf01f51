"""The connection to the existing cluster, for forwarded requests and for objects as plain JSON."""

import secrets
import ssl
from collections.abc import Mapping
from functools import partial
from typing import Any, Final, Protocol
from urllib.parse import urlsplit

import aiohttp
import msgspec
from yarl import URL

from kube.apimachinery.errors import ApiError
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.messages import JSON, HandlerResponse, HttpRequest, HttpResponse
from kube.base.clock import SystemClock
from kube.base.outgoing.connections import FAILURES, ConnectionPool
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.client.errors import ConnectionFailedError, KubeconfigError
from kube.client.http.codec import HTTPRequest
from kube.client.http.identity import AuthHeaders, Headers
from kube.client.http.limiter import MAX_SIMILAR_REQUESTS
from kube.client.http.not_found import build_foreign_404_error, is_answer_of_api_server
from kube.client.http.transport import CredentialProvider, HTTPTransport
from kube.client.kubeconfig.connection import Connection, normalize_server_url
from kube.client.kubeconfig.exec_credential import Credential, ExecPlugin
from kube.client.tls import create_tls_context
from kube.existing.bodies import decode_object
from kube.existing.objects import Tree

FIELD_MANAGER: Final = "kube-actors-cleanup"
_ONLY_METADATA: Final = f"application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,{JSON}"
_TIMEOUT_SECONDS: Final = 30.0
_FORWARD_TIMEOUT_SECONDS: Final = 65.0
"""Kubernetes gives up on a request after a minute."""
_CONTENT_TYPES: Final = frozendict({"PATCH": "application/merge-patch+json"})
_CONNECTION_HEADERS: Final = frozenset(
    ("connection", "content-length", "expect", "host", "keep-alive", "te", "transfer-encoding", "upgrade")
)
_UNSENT_HEADERS: Final = _CONNECTION_HEADERS | {"authorization", "cookie", "proxy-authorization"}
_UNRETURNED_HEADERS: Final = _CONNECTION_HEADERS | {"content-type", "date", "server"}


class Upstream(Protocol):
    """The methods raise ApiError, and ConnectionFailedError if there is no response."""

    async def request(
        self,
        method: str,
        path: str,
        body: Tree | None = None,
        *,
        query: Mapping[str, str] | None = None,
        only_metadata: bool = False,
    ) -> Tree | None:
        """Sends a request of the guard itself. Returns None if the object is not found."""

    async def send(self, request: HttpRequest, body: bytes) -> HttpResponse:
        """Sends a client's request once, as that client, and returns the whole response."""


class RemoteCluster:
    """An ``Upstream`` over HTTP. Raises KubeconfigError."""

    def __init__(self, connection: Connection, credentials: CredentialProvider | None) -> None:
        clock = SystemClock()
        if credentials is None and connection.exec is not None and not connection.has_credentials:
            credentials = ExecPlugin(connection, connection.exec, clock)
        self.server = normalize_server_url(connection.server)
        self._tokens: list[str] = []
        self._connection = connection
        self._credentials = credentials
        self._identity = AuthHeaders(connection, clock)
        self._transport = HTTPTransport(connection, credentials=credentials)
        self._slots = asyncio.Semaphore(MAX_SIMILAR_REQUESTS)
        # The transport would repeat requests and decode responses, which a client must be able to see for itself.
        self._pool = ConnectionPool(auto_decompress=False)
        anonymous = msgspec.structs.replace(connection, client_certificate=b"", client_key=b"")
        self._anonymous_tls = create_tls_context(anonymous)
        self._tls: tuple[Credential, ssl.SSLContext] | None = None

    async def aclose(self) -> None:
        await self._transport.aclose()
        await self._pool.aclose()

    def issue_token(self) -> str:
        """A request with this token gets the kubeconfig's credentials. One with any other token keeps that."""
        self._tokens.append(secrets.token_urlsafe())
        return self._tokens[-1]

    async def request(
        self,
        method: str,
        path: str,
        body: Tree | None = None,
        *,
        query: Mapping[str, str] | None = None,
        only_metadata: bool = False,
    ) -> Tree | None:
        parameters = dict(query or {})
        if method in ("PATCH", "PUT"):
            parameters["fieldManager"] = FIELD_MANAGER
        data = b"" if body is None else msgspec.json.encode(body)
        content_type = _CONTENT_TYPES.get(method, JSON) if data else ""
        accept = _ONLY_METADATA if only_metadata else JSON
        outgoing = HTTPRequest(method, path, tuple(parameters.items()), data, content_type, accept)
        try:
            async with self._slots, asyncio.timeout(_TIMEOUT_SECONDS):
                status, answer = await self._transport.send_raw(outgoing)
                # A gateway that has lost its routes must not pass for an empty cluster.
                if status == 404 and not await is_answer_of_api_server(answer, path, self._get_raw):
                    raise build_foreign_404_error(self.server, answer)
        except TimeoutError:
            raise ConnectionFailedError(f"{self.server}{path}: no response") from None
        except KubeconfigError as error:  # a credential plugin may need the network too
            raise ConnectionFailedError(str(error), refused=True) from None
        if status == 404:
            return None
        tree = decode_object(answer)
        if status >= 300 or not tree:
            raise ApiError(status, "", tree.get("message") or f"{path}: {status}")
        return tree

    async def _get_raw(self, path: str) -> tuple[int, bytes]:
        return await self._transport.send_raw(HTTPRequest("GET", path, (), b"", ""))

    async def send(self, request: HttpRequest, body: bytes) -> HttpResponse:
        credential, headers, options = await self._authenticate(request)
        headers += [
            (name, value)
            for name, value in request.headers.items()
            if name.lower() not in _UNSENT_HEADERS
            and not name.lower().startswith(("impersonate-", "x-remote-"))
        ]
        try:
            response = await self._pool.request(
                request.method,
                URL(f"{self.server}{request.target}", encoded=True),
                proxy="",
                headers=headers,
                data=body or None,
                skip_auto_headers=("Accept", "Accept-Encoding", "Content-Type", "User-Agent"),
                timeout=aiohttp.ClientTimeout(total=_FORWARD_TIMEOUT_SECONDS),
                **options,
            )
            async with response:
                data = await response.read()
        except FAILURES as error:
            is_unsent = isinstance(error, aiohttp.ClientConnectorError)
            raise ConnectionFailedError(
                f"{self.server}: {str(error) or 'no response'}", refused=is_unsent
            ) from error
        if response.status == 401 and self._credentials is not None and credential is not None:
            self._credentials.invalidate(credential)
        fields = [each for each in response.headers.items() if each[0].lower() not in _UNRETURNED_HEADERS]
        return HttpResponse(response.status, data, response.headers.get("Content-Type", ""), fields)

    async def stream(self, request: HttpRequest) -> HandlerResponse:
        """Forwards a request whose response may be endless, or an upgrade, over a connection of its own."""
        url = urlsplit(self.server)
        _, headers, options = await self._authenticate(request)
        connect = partial(open_connection, url.hostname, url.port or (443 if options else 80), **options)
        headers.append(("Host", url.netloc.rpartition("@")[2]))
        try:
            return await proxy_request_to_backend(request, connect, f"{url.path}{request.target}", headers)
        except OSError as error:
            raise ConnectionFailedError(f"{self.server}: {error}") from error

    async def _authenticate(self, request: HttpRequest) -> tuple[Credential | None, Headers, dict[str, Any]]:
        """Returns the kubeconfig's credential if that is used, the headers of the identity, and the TLS options."""
        headers = [each for each in request.headers.items() if each[0].lower().startswith("impersonate-")]
        authorization = request.header("Authorization")
        credential = None
        tls = self._anonymous_tls
        if any(
            secrets.compare_digest(authorization.encode(), f"Bearer {each}".encode()) for each in self._tokens
        ):
            try:
                credential = Credential()
                if self._credentials is not None:
                    credential = await self._credentials.get_credential()
                tls = self._get_tls_context(credential)
                own = self._identity.headers(credential.token)
            except KubeconfigError as error:
                raise ConnectionFailedError(str(error), refused=True) from None
            headers += [each for each in own if each[0] == "Authorization" or not headers]
        elif authorization:
            headers.append(("Authorization", authorization))
        url = urlsplit(self.server)
        if url.scheme != "https":
            return credential, headers, {}
        return (
            credential,
            headers,
            {"ssl": tls, "server_hostname": self._connection.tls_server_name or url.hostname},
        )

    def _get_tls_context(self, credential: Credential) -> ssl.SSLContext:
        if self._tls is None or self._tls[0] != credential:
            pair = credential.client_certificate_data.encode(), credential.client_key_data.encode()
            self._tls = credential, create_tls_context(self._connection, *pair)
        return self._tls[1]
