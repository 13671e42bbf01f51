"""Caches the auth token that etcd issues for a user name and password."""

from collections.abc import Awaitable, Callable

from kube.base.unpatched import asyncio
from kube.etcd.client.errors import LoginNotNeededError


class AuthTokenCache:
    def __init__(self) -> None:
        self._token: str | None = None
        """The cached auth token. It is an empty string if etcd has authentication disabled."""
        self._lock = asyncio.Lock()
        """Lets concurrent callers share one login request, because etcd checks passwords slowly."""

    async def get_token(self, authenticate: Callable[[], Awaitable[str]]) -> str:
        """Returns the token, calling ``authenticate`` if none is cached. The token is empty if authentication
        is disabled. Raises StoreError.
        """
        async with self._lock:
            if self._token is None:
                try:
                    self._token = await authenticate()
                except LoginNotNeededError:
                    self._token = ""
            return self._token

    def invalidate(self, token: str | None = None) -> None:
        """Discards the cached token after etcd rejected ``token``. Does nothing if a newer token has been
        cached in the meantime.
        """
        if token is None or token == self._token:
            self._token = None
