"""Gives Services fixed ports on the host, for ``publish=["8000:service/web"]``."""

import os
import re
import socket
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final, NamedTuple

from kube.api.types.core_v1 import Service
from kube.apimachinery.errors import ApiError
from kube.apiserver.server import ListenError
from kube.base.logging import USER, get_logger
from kube.base.process.forks import close_in_forks
from kube.base.streams import open_connection
from kube.client.typed import TypedClient
from kube.cri.relay import Streams, TCPProxy

_HOST: Final = "127.0.0.1"
_MAX_PORT: Final = 65535
_PATTERN: Final = re.compile(
    r"([0-9]{1,5}):(?:service|svc)/([a-z0-9-]+)(?:\.([a-z0-9-]+))?(?::([a-z0-9-]+))?"
)


class PublishedService(NamedTuple):
    text: str
    """What the user wrote after the host's port."""
    host_port: int
    name: str
    namespace: str
    port: str
    """The number or name of the Service's port, or "" for its first TCP port."""


def split_published_ports(texts: Iterable[str]) -> tuple[list[PublishedService], list[str]]:
    """Returns the ports of Services, and the texts for ports of nodes. Raises ValueError."""
    services: dict[str, PublishedService] = {}
    others = []
    for text in texts:
        target = text.partition(":")[2]
        if not target.startswith(("service/", "svc/")):
            others.append(text)
            continue
        found = _PATTERN.fullmatch(text)
        if found is None or int(found[1]) > _MAX_PORT:
            raise ValueError(
                f"cannot publish {text!r}: write 8000:service/NAME, or 8000:service/NAME.NAMESPACE:PORT"
            )
        if target in services:
            raise ValueError(f"{target} is published twice: leave out {text}")
        services[target] = PublishedService(
            target, int(found[1]), found[2], found[3] or "default", found[4] or ""
        )
    return list(services.values()), others


class ServicePublisher:
    """Looks the Service up for each connection, so the port also serves one that is created later, or again."""

    def __init__(
        self, client: TypedClient, resolve: Callable[[str, int], Awaitable[tuple[str, int]]]
    ) -> None:
        self._client = client
        self._resolve = resolve
        self._proxies: list[TCPProxy] = []
        self._errors: dict[PublishedService, str] = {}

    async def publish(self, wanted: PublishedService) -> int:
        """Returns the host's port. Raises ListenError."""
        try:
            listening = socket.create_server((_HOST, wanted.host_port))
        except OSError as error:
            raise ListenError(_HOST, wanted.host_port, os.strerror(error.errno or 0).lower()) from None
        close_in_forks(listening)
        port: int = listening.getsockname()[1]
        self._proxies.append(TCPProxy(wanted.text, partial(self._dial, wanted)))
        await self._proxies[-1].start_accepting(listening)
        return port

    async def _dial(self, wanted: PublishedService, _: socket.socket) -> Streams:
        try:
            service = await self._client.get(Service, wanted.name, namespace=wanted.namespace)
            address = await self._resolve(
                f"{wanted.name}.{wanted.namespace}.svc", _select_port(service, wanted.port)
            )
        except (ApiError, LookupError) as error:
            if self._errors.get(wanted) != str(error):
                self._errors[wanted] = str(error)
                get_logger(USER).warning(f"a connection to the published {wanted.text} was closed: {error}")
            raise ConnectionRefusedError(str(error)) from None
        self._errors.pop(wanted, None)
        return await open_connection(*address)

    async def aclose(self) -> None:
        for each in self._proxies:
            await each.aclose()


def _select_port(service: Service, wanted: str) -> int:
    ports = [each for each in service.spec.ports if each.protocol == "TCP"]
    for each in ports:
        if wanted in ("", each.name, str(each.port)):
            return each.port
    known = ", ".join(str(each.port) for each in ports) or "none"
    raise LookupError(f"the Service has no such TCP port: it has {known}")
