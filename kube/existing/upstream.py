"""The connection to the existing cluster, for forwarded requests and for objects as plain JSON."""

import secrets
import ssl
from collections.abc import Mapping
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec

from kube.apimachinery.errors import ApiError
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.messages import JSON, HandlerResponse, HttpRequest
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.client.errors import ConnectionFailedError
from kube.client.http.codec import HTTPRequest
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.reloading import KubeconfigCredentials
from kube.client.tls import create_tls_context

Tree = dict[str, Any]
_ONLY_METADATA: Final = f"application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,{JSON}"
_TIMEOUT_SECONDS: Final = 30.0
_CONTENT_TYPES: Final = frozendict({"PATCH": "application/merge-patch+json"})


class Upstream(HTTPTransport):
    def __init__(
        self,
        connection: Connection,
        credentials: KubeconfigCredentials | None,
        *,
        only_metadata: bool = False,
    ) -> None:
        """With ``only_metadata``, lists leave out everything else."""
        super().__init__(connection, credentials=credentials)
        self.token = secrets.token_urlsafe()
        """A forwarded request with this token gets the kubeconfig's credentials."""
        self._anonymous_tls: ssl.SSLContext | None = None
        if only_metadata:
            self._common_headers = [
                (name, _ONLY_METADATA if name == "Accept" else value) for name, value in self._common_headers
            ]

    async def request(
        self, method: str, path: str, body: Mapping[str, Any] | None = None, **query: str
    ) -> Tree | None:
        """Returns None if the object is not found. Raises ApiError."""
        data = b"" if body is None else msgspec.json.encode(body)
        content_type = _CONTENT_TYPES.get(method, JSON) if data else ""
        outgoing = HTTPRequest(method, path, tuple(query.items()), data, content_type)
        try:
            async with self._limit_concurrency(method.lower(), "", ""), asyncio.timeout(_TIMEOUT_SECONDS):
                status, answer = await self.send_raw(outgoing)
        except TimeoutError:
            raise ConnectionFailedError(f"{self._server}{path}: no response") from None
        if status == 404:
            return None
        tree = decode_object(answer)
        if status >= 300 or not tree:
            raise ApiError(status, "", tree.get("message") or f"{path}: {status}")
        return tree

    async def forward(self, request: HttpRequest, target: str) -> HandlerResponse:
        """A request with another token, such as a ServiceAccount's, keeps that one. Raises ApiError."""
        url = urlsplit(self._server)
        headers = [each for each in request.headers.items() if each[0].lower().startswith("impersonate-")]
        authorization = request.header("Authorization")
        if secrets.compare_digest(authorization.encode(), f"Bearer {self.token}".encode()):
            credential = await self._get_credential()
            tls = self._get_tls_context(credential)
            own = self._identity.headers(credential.token if credential else "")
            headers += [each for each in own if each[0] == "Authorization" or not headers]
        else:
            tls = self._get_anonymous_tls()
            headers += [("Authorization", authorization)] if authorization else []
        options: dict[str, Any] = {}
        if url.scheme == "https":
            options = {"ssl": tls, "server_hostname": self.connection.tls_server_name or url.hostname}
        connect = partial(open_connection, url.hostname, url.port or (443 if options else 80), **options)
        try:
            return await proxy_request_to_backend(
                request, connect, f"{url.path}{target}", [*headers, ("Host", self._host)]
            )
        except OSError as error:
            raise ConnectionFailedError(f"{self._server}: {error}") from error

    def _get_anonymous_tls(self) -> ssl.SSLContext:
        if self._anonymous_tls is None:
            connection = msgspec.structs.replace(self.connection, client_certificate=b"", client_key=b"")
            self._anonymous_tls = create_tls_context(connection, b"", b"")
        return self._anonymous_tls


def decode_object(data: bytes) -> Tree:
    """Returns an empty dict for anything but a JSON object."""
    try:
        return msgspec.json.decode(data, type=Tree)
    except msgspec.DecodeError:
        return {}
