"""Sends the scheduler's requests to extenders, over HTTP or HTTPS."""

import ssl
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import aiohttp

from kube.apimachinery.time import duration_seconds
from kube.base.outgoing.connections import create_plain_session
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.connection import Connection
from kube.client.tls import create_tls_context
from kube.scheduler.extenders import Extender, ExtenderError, TLSConfig

MAX_RESPONSE_BYTES: Final = 256 * 1024 * 1024
"""The maximum size of an extender's response. It is large because an extender may send back every Node in the
cluster.
"""
DEFAULT_TIMEOUT_SECONDS: Final = 5.0


class ExtenderClient:
    """An HTTP client for scheduler extenders. The constructor raises OSError or KubeconfigError for
    unreadable certificates.
    """

    def __init__(self, extenders: Sequence[Extender]) -> None:
        self._contexts = {extender: _create_tls_context(extender) for extender in extenders}
        self._session: aiohttp.ClientSession | None = None

    async def send(self, extender: Extender, verb: str, body: bytes) -> bytes:
        """Posts a request and returns the response body. Raises ExtenderError on any failure, including a timeout."""
        if self._session is None:
            self._session = create_plain_session()
        url = f"{extender.url_prefix.rstrip('/')}/{verb}"
        seconds = duration_seconds(extender.http_timeout) or DEFAULT_TIMEOUT_SECONDS
        tls = extender.tls_config
        try:
            async with (
                asyncio.timeout(seconds),
                self._session.post(
                    url,
                    data=body,
                    headers={"Content-Type": "application/json"},
                    ssl=self._contexts[extender],
                    server_hostname=(tls.server_name or None) if tls is not None else None,
                    allow_redirects=False,
                ) as response,
            ):
                if response.status != 200:
                    raise ExtenderError(f"failed {verb} with extender at URL {url}, code {response.status}")
                reply = bytearray()
                async for part in response.content.iter_any():
                    reply += part
                    if len(reply) > MAX_RESPONSE_BYTES:
                        raise ExtenderError(f'Post "{url}": the response is too large')
                return bytes(reply)
        except TimeoutError:
            raise ExtenderError(f'Post "{url}": no response within {seconds:g} s') from None
        except (aiohttp.ClientError, OSError) as error:
            raise ExtenderError(f'Post "{url}": {error}') from error

    async def aclose(self) -> None:
        if self._session is not None:
            await self._session.close()


def _create_tls_context(extender: Extender) -> ssl.SSLContext | bool:
    """Returns the TLS settings for an extender. As upstream, ``enableHTTPS`` without a CA accepts any certificate."""
    given = extender.tls_config or TLSConfig()
    if not extender.url_prefix.startswith("https:"):
        return True
    ca = given.ca_data or _read_optional_file(given.ca_file)
    return create_tls_context(
        Connection(
            server=extender.url_prefix,
            ca=ca,
            insecure=given.insecure or (extender.enable_https and not ca),
            client_certificate=given.cert_data or _read_optional_file(given.cert_file),
            client_key=given.key_data or _read_optional_file(given.key_file),
        )
    )


def _read_optional_file(file: str) -> bytes:
    return Path(file).read_bytes() if file else b""
