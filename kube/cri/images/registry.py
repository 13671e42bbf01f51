"""A client for one repository of a registry and its mirrors (OCI distribution specification).

Error messages match containerd's (core/remotes/docker).
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from functools import partial

import aiohttp
from yarl import URL

from kube.base.clock import Clock
from kube.base.outgoing.bodies import read_at_most
from kube.base.outgoing.connections import FAILURES, format_request_error
from kube.cri.images.documents import (
    DOCUMENT_MAX,
    MANIFEST_TYPES,
    Descriptor,
    ImageError,
    ImageNotFoundError,
    compute_digest,
    verify_content,
)
from kube.cri.images.endpoint import RegistryRepositoryEndpoint
from kube.cri.images.requests import NetworkError, RegistryHTTPClient, get_url_origin
from kube.cri.interface import AuthConfig
from kube.cri.registries import RegistrySettings


class Repository:
    """A repository client. ``endpoints`` lists the mirrors, followed by the registry itself. All methods may
    raise ImageError.
    """

    def __init__(self, sender: RegistryHTTPClient, endpoints: Sequence[RegistryRepositoryEndpoint]) -> None:
        self._sender = sender
        *self._mirrors, self._registry = endpoints
        self._unreachable: dict[RegistryRepositoryEndpoint, ImageError] = {}
        """The mirrors that could not be reached, with their errors. They are skipped for the rest of the
        pull, to avoid repeated timeouts.
        """

    async def resolve(self, reference: str) -> Descriptor:
        """Resolves a tag or digest to the descriptor of a manifest or index."""
        return await self._try_mirrors_then_registry(partial(self._resolve_manifest_descriptor, reference))

    async def fetch_manifest(self, descriptor: Descriptor) -> bytes:
        """Returns the content of a manifest or index."""
        return await self._try_mirrors_then_registry(partial(self._fetch_verified, "manifests", descriptor))

    async def fetch_small_blob(self, descriptor: Descriptor) -> bytes:
        """Returns the content of a small blob."""
        return await self._try_mirrors_then_registry(partial(self._fetch_verified, "blobs", descriptor))

    @asynccontextmanager
    async def stream_blob(self, descriptor: Descriptor, offset: int) -> AsyncIterator[AsyncIterator[bytes]]:
        """Streams a blob, starting at ``offset``. Raises ImageError, or aiohttp.ClientError if the connection
        breaks.
        """
        async with await self._try_mirrors_then_registry(
            partial(self._request_content, "blobs", descriptor, offset=offset)
        ) as response:
            # A server may ignore the range, and then it sends everything.
            yield _iter_chunks_from_offset(response, 0 if response.status == 206 else offset)

    async def _try_mirrors_then_registry[T](
        self, ask: Callable[[RegistryRepositoryEndpoint], Awaitable[T]]
    ) -> T:
        """Tries each mirror and then the registry, and returns the first success. If all fail, raises the
        registry's error with the mirrors' errors appended.
        """
        failures = dict(self._unreachable)
        for mirror in self._mirrors:
            try:
                if mirror not in failures:
                    return await ask(mirror)
            except NetworkError as error:
                failures[mirror] = self._unreachable[mirror] = error
            except ImageError as error:
                failures[mirror] = error
        try:
            return await ask(self._registry)
        except ImageError as error:
            error.args = (
                f"{error}" + "".join(f"; mirror {each.root}: {why}" for each, why in failures.items()),
            )
            raise

    async def _resolve_manifest_descriptor(
        self, reference: str, endpoint: RegistryRepositoryEndpoint
    ) -> Descriptor:
        path, headers = f"manifests/{reference}", _accept_header(*MANIFEST_TYPES)
        async with await endpoint.request("HEAD", path, headers) as head:
            digest, size = head.headers.get("Docker-Content-Digest", ""), head.content_length
            media_type = head.content_type
            # On 403, 405 or 429, fall through to GET. The registry may not support HEAD, and only a GET
            # response has a body that explains the error.
            if head.status not in {403, 405, 429}:
                await self._raise_for_status(head, "not found")
        if head.status >= 300 or not digest or not size:
            async with await endpoint.request("GET", path, headers, retry=head.status != 429) as response:
                await self._raise_for_status(response, "not found")
                content = await _read_body(response)
                digest, size, media_type = compute_digest(content), len(content), response.content_type
        try:
            return Descriptor(reference if ":" in reference else digest, size, media_type)
        except ValueError as error:
            raise ImageError(str(error)) from None

    async def _fetch_verified(
        self, kind: str, descriptor: Descriptor, endpoint: RegistryRepositoryEndpoint
    ) -> bytes:
        async with await self._request_content(kind, descriptor, endpoint) as response:
            return verify_content(descriptor, await _read_body(response))

    async def _request_content(
        self, kind: str, descriptor: Descriptor, endpoint: RegistryRepositoryEndpoint, offset: int = 0
    ) -> aiohttp.ClientResponse:
        headers = {
            **_accept_header(descriptor.media_type),
            **({"Range": f"bytes={offset}-"} if offset else {}),
        }
        response = await endpoint.request("GET", f"{kind}/{descriptor.digest}", headers)
        what = f"{descriptor.digest} ({descriptor.media_type})"
        await self._raise_for_status(
            response, f"could not fetch content descriptor {what} from remote: not found"
        )
        return response

    async def _raise_for_status(self, response: aiohttp.ClientResponse, missing: str) -> None:
        """Releases a failed response and raises its error. ``missing`` is the message for a 404."""
        if response.status >= 300:
            async with response:
                raise (
                    ImageNotFoundError(missing)
                    if response.status == 404
                    else await self._sender.error_from_response(response)
                )


@asynccontextmanager
async def open_repository(
    name: str, settings: RegistrySettings, clock: Clock, auth: AuthConfig | None
) -> AsyncIterator[Repository]:
    """Opens a client for a fully qualified repository such as ``docker.io/library/nginx``. Closes the
    connections on exit.
    """
    registry, _, path = name.partition("/")
    *mirrors, own = settings.base_urls(registry)
    auth = auth or AuthConfig()
    async with aclosing(
        RegistryHTTPClient(settings, frozenset(get_url_origin(URL(each)) for each in mirrors), clock)
    ) as sender:
        endpoints = [
            RegistryRepositoryEndpoint(sender, each, path, auth, mirrored=registry) for each in mirrors
        ]
        yield Repository(
            sender, (*endpoints, RegistryRepositoryEndpoint(sender, own, path, auth, mirrored=""))
        )


def _accept_header(*media_types: str) -> Mapping[str, str]:
    return {"Accept": ", ".join([*filter(None, media_types), "*/*"])}


async def _read_body(response: aiohttp.ClientResponse) -> bytes:
    try:
        content = await read_at_most(response.content, DOCUMENT_MAX + 1)
    except FAILURES as error:
        raise ImageError(f"failed to copy: {format_request_error(error)}") from None
    if len(content) > DOCUMENT_MAX:
        url = response.url.with_query(None)
        raise ImageError(f"rejecting a document of more than {DOCUMENT_MAX} bytes from {url}")
    return content


async def _iter_chunks_from_offset(response: aiohttp.ClientResponse, offset: int) -> AsyncIterator[bytes]:
    async for chunk in response.content.iter_any():
        if offset >= len(chunk):
            offset -= len(chunk)
        else:
            yield chunk[offset:]
            offset = 0
