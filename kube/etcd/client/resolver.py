"""Resolves a member's host name without the loop's thread pool, which the host program may keep busy."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final

from kube.base.concurrency.tasks import wait_for_task
from kube.base.unpatched import asyncio

_REFRESH_TIMEOUT_SECONDS: Final = 1.0


class EndpointResolver:
    def __init__(self, host: str) -> None:
        self._host = host
        self._found: list[Any] = []
        self._lookup: asyncio.Future[Any] | None = None
        """A slow lookup outlasts its caller, and the next caller gets its result."""

    async def resolve(self) -> list[str]:
        """Returns the IP addresses, or the previous ones while DNS is down. Raises OSError or ValueError."""
        with suppress(ValueError):
            return [str(ip_address(self._host))]
        try:
            await self._refresh()
        except NotImplementedError:  # a virtual-time loop has no threads
            self._found = await asyncio.get_running_loop().getaddrinfo(self._host, 0, type=socket.SOCK_STREAM)
        except OSError:
            if not self._found:
                raise
        return [address[0] for *_, address in self._found]

    async def _refresh(self) -> None:
        if self._lookup is None:
            thread = ThreadPoolExecutor(1, "kube resolver")
            self._lookup = asyncio.get_running_loop().run_in_executor(
                thread, socket.getaddrinfo, self._host, 0, socket.AF_UNSPEC, socket.SOCK_STREAM
            )
            thread.shutdown(wait=False)
        lookup = self._lookup
        if await wait_for_task(lookup, _REFRESH_TIMEOUT_SECONDS if self._found else None):
            self._lookup = None
            self._found = lookup.result()

    def close(self) -> None:
        if self._lookup is not None:
            self._lookup.cancel()
