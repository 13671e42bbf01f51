"""Serves webhooks over TLS, for an API server in another process."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from aiohttp import web

from kube.apimachinery.config_files import ConfigurationError
from kube.base.acceptor import ConnectionAcceptor
from kube.base.errors import ListenError
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.sdk.webhooks.reviews import Reviewer

_MAX_BODY_BYTES: Final = 256 * 1024 * 1024
"""kube-apiserver converts a whole list in one request."""
_SHUTDOWN_SECONDS: Final = 5.0
_DRAIN_SECONDS: Final = 1.0
"""The API server does not repeat a call that meets a closing connection. So a stopping server first ends the
busy connections with ``Connection: close``.
"""


class _ReloadingCertificate:
    """Looks at the files at each handshake. Those are rare, because the API server keeps its connections."""

    def __init__(self, directory: Path) -> None:
        self._files = (directory / "tls.crt", directory / "tls.key")
        self._content: list[bytes] = []
        self._error = ""
        try:
            self._reload()
        except OSError as error:
            raise ConfigurationError(
                f"the webhooks need a certificate and its key, as tls.crt and tls.key in {directory}: "
                f"{error.strerror}. Mount a TLS Secret there, or pass cert_dir"
            ) from None

    def _reload(self) -> None:
        content = [each.read_bytes() for each in self._files]
        if content != self._content:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(*self._files, password="")  # never prompt for one
            context.sni_callback = self._select_context
            self.context = context
            self._content = content
        self._error = ""

    def _select_context(self, connection: ssl.SSLSocket | ssl.SSLObject, *_: object) -> None:
        try:
            self._reload()
        except OSError as error:
            if str(error) != self._error:
                get_logger(USER).warning("the webhooks keep their previous certificate", error=str(error))
            self._error = str(error)
        connection.context = self.context


@asynccontextmanager
async def serve_over_tls(reviewer: Reviewer, address: tuple[str, int], cert_dir: Path) -> AsyncIterator[None]:
    """Raises ConfigurationError or ListenError."""

    async def handle(request: web.Request) -> web.Response:
        status, body = await reviewer(request.path, await request.read())
        content_type = "application/json" if status == 200 else "text/plain"
        response = web.Response(status=status, body=body, content_type=content_type)
        if is_stopping:
            response.force_close()
        return response

    is_stopping = False
    certificate = _ReloadingCertificate(cert_dir)
    application = web.Application(client_max_size=_MAX_BODY_BYTES)
    application.router.add_post("/{path:.*}", handle)
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=_SHUTDOWN_SECONDS)
    await runner.setup()
    assert runner.server is not None
    host, port = address
    acceptor = ConnectionAcceptor(runner.server, certificate.context)
    try:
        try:
            await acceptor.listen(host or None, port)
        except (OSError, OverflowError) as error:
            raise ListenError(host, port, f"{error}; pass another webhook_listen") from None
        yield
    finally:
        is_stopping = True
        if runner.server.connections:
            await asyncio.sleep(_DRAIN_SECONDS)
        await acceptor.aclose()
        await runner.cleanup()
        await reviewer.aclose()
