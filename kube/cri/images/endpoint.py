"""Access to a repository on one server (the registry or a mirror), including authentication with that server."""

from collections.abc import Mapping

import aiohttp
from yarl import URL

from kube.cri.images.authentication import (
    RegistryAccessDeniedError,
    get_authorization_header,
    parse_challenge,
)
from kube.cri.images.requests import (
    MAX_REDIRECTS,
    NetworkError,
    NoResponseError,
    Origin,
    RegistryHTTPClient,
    get_url_origin,
)
from kube.cri.interface import AuthConfig
from kube.cri.registries import is_loopback_registry


class RegistryRepositoryEndpoint:
    """An image repository on one registry server or mirror. Its URL is ``root`` followed by ``path``. For a
    mirror, ``mirrored`` is the name of the original registry.
    """

    def __init__(
        self, sender: RegistryHTTPClient, root: str, path: str, auth: AuthConfig, mirrored: str
    ) -> None:
        self.root = URL(root)
        self._sender = sender
        self._path = path
        self._auth = auth
        self._mirrored = mirrored
        self._logins: dict[Origin, str] = {}

    async def request(
        self, method: str, path: str, headers: Mapping[str, str], *, retry: bool = True
    ) -> aiohttp.ClientResponse:
        """Requests a path under the repository and handles authentication challenges. Raises ImageError."""
        answered: set[Origin] = set()
        while True:
            # Requests to a mirror are not retried, because another server can be tried instead.
            response = await self._send(method, path, headers, retry=retry and not self._mirrored)
            challenge = parse_challenge(response.headers.getall("WWW-Authenticate", ()))
            if response.status != 401 or challenge is None or len(answered) == MAX_REDIRECTS:
                return response
            asking = get_url_origin(response.url)
            if asking in answered and "error" not in challenge.parameters:
                return response
            response.release()
            if asking in answered:
                reason = challenge.parameters["error"]
                raise RegistryAccessDeniedError(f"server message: {reason}: authorization failed")
            answered.add(asking)
            sent = response.request_info.headers.get("Authorization")
            if self._logins.get(asking) == sent:  # fetch a new token, unless a concurrent request already did
                auth = self._auth if self._may_send_credentials(response.url) else AuthConfig()
                self._logins[asking] = await get_authorization_header(
                    self._sender, challenge, auth, self._path
                )

    def _may_send_credentials(self, url: URL) -> bool:
        """Returns whether the credentials may be sent to this URL. Redirects to other hosts never receive them."""
        return get_url_origin(url) == get_url_origin(self.root) or (url.scheme, url.host) == (
            "https",
            self.root.host,
        )

    async def _send(
        self, method: str, path: str, headers: Mapping[str, str], *, retry: bool
    ) -> aiohttp.ClientResponse:
        """Sends a request. For a loopback registry, retries with HTTPS if plain HTTP gets a 400 or no response."""

        async def send(root: URL, *, retry: bool) -> aiohttp.ClientResponse:
            url = (root / self._path / path).with_query({"ns": self._mirrored} if self._mirrored else None)
            return await self._sender.send(method, url, headers, self._logins, retry=retry)

        if self.root.scheme == "https" or not is_loopback_registry(self.root.host or ""):
            return await send(self.root, retry=retry)
        try:
            response = await send(self.root, retry=retry)
            if response.status != 400:
                return response
            async with response:
                failure: Exception = await self._sender.error_from_response(response)
        except NoResponseError as error:
            failure = error
        secure = self.root.with_scheme("https")
        try:
            response = await send(secure, retry=False)
        except NetworkError:
            raise failure from None
        self.root = secure
        return response
