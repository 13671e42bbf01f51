"""Fetches the OpenAPI documents of extension servers so they can be served along with the built-in ones.

Source of the semantics: kube-aggregator's pkg/controllers/openapi and openapiv3.
"""

from collections.abc import Mapping, Sequence
from hashlib import sha512
from typing import Final

import msgspec

from kube.api.helpers.api_services import is_api_service_available
from kube.api.openapi.foreign import ExtensionServerDocument
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.http.messages import HttpResponse, text_response
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.base.concurrency.offload import compute_in_thread
from kube.base.unpatched import asyncio
lazy from kube.apiserver.aggregator.extension_server import ExtensionServer, GroupVersion

_OPENAPI_READER_USER: Final = UserInfo(username="system:aggregator")
_FORWARDED_HEADERS: Final = ("Cache-Control", "ETag", "Location", "Vary")


class _OpenApiIndexEntry(msgspec.Struct):
    url: str = msgspec.field(name="serverRelativeURL")


class _OpenApiIndex(msgspec.Struct):
    """The response body of ``/openapi/v3``."""

    paths: dict[str, _OpenApiIndexEntry]


class _ExtensionOpenAPIDocuments:
    """The OpenAPI documents that an extension server provides for one group version."""

    def __init__(self, server: ExtensionServer) -> None:
        self.server = server
        self.path = "apis/{}/{}".format(*server.group_version)
        self.url = ""
        """The URL of the v3 document, or "" while it is not known."""
        self._v2: ExtensionServerDocument | None = None
        self._has_v3 = True

    async def refresh_v3_document_url(self) -> None:
        """Refreshes the URL of the server's OpenAPI v3 document."""
        try:
            response = await self.server.send_request("GET", "/openapi/v3", _OPENAPI_READER_USER)
            self._has_v3 = response.status != 404
            if self._has_v3:
                entry = msgspec.json.decode(response.body, type=ensure_decoder(_OpenApiIndex)).paths.get(
                    self.path
                )
                self.url = "" if entry is None else entry.url
                return
        except OutgoingRequestError, msgspec.DecodeError:
            return
        document = await self.fetch_v2()
        self.url = "" if document is None else f"/openapi/v3/{self.path}?hash={document.etag_sha512}"

    async def fetch_v2(self) -> ExtensionServerDocument | None:
        """Returns the current OpenAPI v2 document, or the cached one if it cannot be fetched."""
        known = self._v2
        if not is_api_service_available(self.server.service):
            return known
        headers = () if known is None else (("If-None-Match", known.etag),)
        try:
            response = await self.server.send_request(
                "GET", "/openapi/v2", _OPENAPI_READER_USER, headers=headers, limit=MAX_BYTES
            )
        except OutgoingRequestError:
            return known
        if response.status == 200:
            etag = response.headers.get("ETag") or sha512(response.body).hexdigest()
            self._v2 = ExtensionServerDocument(*self.server.group_version, response.body, etag)
        return self._v2

    async def fetch_v3(self, target: str) -> HttpResponse:
        """Fetches the OpenAPI v3 document at `target`. For servers without v3, converts their v2 document."""
        if not self._has_v3 and self._v2 is not None:
            return HttpResponse(200, await compute_in_thread(self._v2.as_v3))
        try:
            response = await self.server.send_request("GET", target, _OPENAPI_READER_USER, limit=MAX_BYTES)
        except OutgoingRequestError as error:
            return text_response(503, f"error trying to reach service: {error}\n")
        headers = [(name, response.headers[name]) for name in _FORWARDED_HEADERS if name in response.headers]
        return HttpResponse(response.status, response.body, response.headers.get("Content-Type", ""), headers)


class ExtensionServerOpenAPIProvider:
    """Provides the OpenAPI documents of all extension servers. Implements ``ExtensionOpenAPISource``."""

    def __init__(self, servers: Mapping[GroupVersion, ExtensionServer]) -> None:
        self._servers = servers
        self._known: dict[GroupVersion, _ExtensionOpenAPIDocuments] = {}

    def _sync_documents(self) -> Mapping[GroupVersion, _ExtensionOpenAPIDocuments]:
        before = self._known
        self._known = {
            group_version: before[group_version]
            if group_version in before and before[group_version].server is server
            else _ExtensionOpenAPIDocuments(server)
            for group_version, server in self._servers.items()
        }
        return self._known

    async def refresh(self, server: ExtensionServer) -> None:
        """Refreshes the OpenAPI document URL of an extension server."""
        found = self._sync_documents().get(server.group_version)
        if found is not None:
            await found.refresh_v3_document_url()

    def v3_urls(self) -> Mapping[str, str]:
        return {each.path: each.url for each in self._sync_documents().values() if each.url}

    async def fetch_v3(self, path: str, target: str) -> HttpResponse:
        return await next(each for each in self._known.values() if each.path == path).fetch_v3(target)

    async def fetch_v2(self) -> Sequence[ExtensionServerDocument]:
        found = await asyncio.gather(*(each.fetch_v2() for each in self._sync_documents().values()))
        return [document for document in found if document is not None]
