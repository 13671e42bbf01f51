"""The ``proxy`` subresource of pods, services and nodes: forwards requests and rewrites URLs in the
responses.

Source of the semantics: k8s.io/apimachinery/pkg/util/proxy.
"""

import re
import ssl
import zlib
from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import cache
from typing import Final
from urllib.parse import quote, urlsplit

from kube.apimachinery.errors import service_unavailable
from kube.apiserver.endpoints.pods.pod_ports import KubeletPodPortResolver
from kube.apiserver.http.forward import Streams, proxy_request_to_backend
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, HttpResponse
from kube.apiserver.registry.pods.proxies import ProxyTarget
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.tls import TlsConfig, create_context
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.outgoing.errors import format_connection_error
from kube.base.streams import open_connection

MAX_REWRITTEN_PAGE_BYTES: Final = 3 * 1024 * 1024
"""Links are not rewritten in pages larger than this."""
_REWRITE_CHUNK_BYTES: Final = 4 * 1024
"""A page is rewritten in chunks of this size."""
_CORS: Final = "access-control-allow-"
_TAG: Final = re.compile(rb"<[a-zA-Z][^<>]*>")
_LINK: Final = re.compile(
    rb"""(?i)(\s(?:action|background|cite|classid|codebase|data|formaction|href|icon|longdesc|poster|src|usemap)"""
    rb"""\s*=\s*["'])([^"']*)"""
)


class HttpRequestProxy:
    def __init__(self, ports: KubeletPodPortResolver) -> None:
        self._ports = ports

    async def forward_request(self, request: HttpRequest, target: ProxyTarget, path: str) -> HandlerResponse:
        """Proxies a request. ``path`` is the part of the URL after ``/proxy``. Raises ApiError 503 if the
        target is unreachable.
        """
        if not path and request.method in ("GET", "HEAD") and not request.upgrade:
            _, mark, query = request.target.partition("?")
            return HttpResponse(301, headers=[("Location", f"{quote(request.path)}/{mark}{query}")])
        prefix = request.path.removesuffix(path)
        _, mark, query = request.target.partition("?")
        came_from = request.header("X-Forwarded-For")
        headers = {
            "X-Forwarded-Uri": quote(f"{prefix}{path}", safe=_URL_SAFE_CHARACTERS),
            "X-Forwarded-For": f"{came_from}, {request.remote}" if came_from else request.remote,
        }
        own = f"{target.host}:{target.port}"
        try:
            response = await proxy_request_to_backend(
                request,
                lambda: self._connect(target),
                f"{quote(path or '/', safe=_URL_SAFE_CHARACTERS)}{mark}{query}",
                headers.items(),
            )
            if isinstance(response, HttpResponse):
                await _rewrite_response(response, LinkRewriter(prefix, (own, request.header("Host"))))
        except OutgoingRequestError as error:
            raise service_unavailable(f"error trying to reach service: {error}") from None
        except OSError as error:
            why = format_connection_error(error, own)
            raise service_unavailable(f"error trying to reach service: {why}") from None
        return response

    async def _connect(self, target: ProxyTarget) -> Streams:
        host, port = await self._ports.resolve_port(target.namespace, target.pod, target.port)
        return await open_connection(
            host, port, ssl=_insecure_tls_context() if target.scheme == "https" else None
        )


_URL_SAFE_CHARACTERS: Final = "/:@!$&'()*+,;=~-._"


@cache
def _insecure_tls_context() -> ssl.SSLContext:
    """Returns a TLS context that skips verification. Pod certificates can come from any CA, and upstream's
    proxy does not verify them either.
    """
    return create_context(TlsConfig(insecure=True))


class LinkRewriter:
    """Rewrites a page's links to go through the proxy. ``hosts`` are the host names of the server that sent
    the page.
    """

    def __init__(self, prefix: str, hosts: tuple[str, ...]) -> None:
        self._prefix = prefix
        self._hosts = ("", *hosts)

    def __call__(self, link: str) -> str:
        if link.startswith("/") and not link.startswith("//"):
            return link if link.startswith(self._prefix) else f"{self._prefix}{link}"
        try:
            parts = urlsplit(link)
        except ValueError:
            return link
        if parts.netloc not in self._hosts or not parts.path.startswith("/"):
            return link
        if parts.path.startswith(self._prefix):
            return parts._replace(scheme="", netloc="").geturl()
        return parts._replace(scheme="", netloc="", path=f"{self._prefix}{parts.path}").geturl()

    async def rewrite_page(self, page: bytes) -> bytes:
        """Rewrites the page in chunks, so that other requests can run in between."""
        parts = []
        start = 0
        while start < len(page):
            end = start + _REWRITE_CHUNK_BYTES
            if end < len(page) and (tag := page.rfind(b"<", start + 1, end)) > 0:
                end = tag  # end the chunk before its last tag, so that the tag is not cut in two
            parts.append(_TAG.sub(self._rewrite_tag, page[start:end]))
            start = end
            await checkpoint()
        return b"".join(parts)

    def _rewrite_tag(self, tag: re.Match[bytes]) -> bytes:
        return _LINK.sub(lambda link: link[1] + self(link[2].decode("latin-1")).encode("latin-1"), tag[0])


async def _rewrite_response(response: HttpResponse, links: LinkRewriter) -> None:
    """Rewrites the links in a response and removes its CORS headers."""
    response.headers = [
        (name, links(value) if name.lower() == "location" else value)
        for name, value in response.headers
        if not name.lower().startswith(_CORS)
    ]
    encoding = next((value for name, value in response.headers if name.lower() == "content-encoding"), "")
    redirects = any(name.lower() == "location" for name, _ in response.headers)
    if (
        redirects
        or response.content_type.partition(";")[0].strip() != "text/html"
        or encoding not in ("", "gzip")
    ):
        return
    if isinstance(response.body, AsyncGenerator):
        response.body = await _buffer_body_if_under_limit(response.body)
    if not isinstance(response.body, bytes) or not response.body:
        return
    page = response.body
    if encoding:
        unpacker = zlib.decompressobj(31)
        try:
            page = unpacker.decompress(page, MAX_REWRITTEN_PAGE_BYTES)
        except zlib.error:
            return
        if unpacker.unconsumed_tail:
            return
        response.headers = [field for field in response.headers if field[0].lower() != "content-encoding"]
    response.body = await links.rewrite_page(page)


async def _buffer_body_if_under_limit(
    pieces: AsyncGenerator[bytes],
) -> bytes | AsyncGenerator[bytes]:
    """Returns the whole page as bytes, or a stream of all its chunks if it exceeds ``MAX_REWRITTEN_PAGE_BYTES``."""
    kept: list[bytes] = []
    size = 0
    async for piece in pieces:
        kept.append(piece)
        size += len(piece)
        if size > MAX_REWRITTEN_PAGE_BYTES:
            return _prepend_chunk(b"".join(kept), pieces)
    return b"".join(kept)


async def _prepend_chunk(first: bytes, pieces: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    async with aclosing(pieces):
        yield first
        async for piece in pieces:
            yield piece
