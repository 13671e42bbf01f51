"""The running API servers over one store.

Semantics: the Leases of pkg/controlplane/reconcilers. Each server has a key that expires soon after the
server has ended. Upstream reads the keys every 10 s, here they are watched.
"""

from collections.abc import AsyncGenerator
from typing import Final

import msgspec

from kube.api.types.core_v1 import Endpoints
from kube.apimachinery.serializer import encode, prepared
from kube.apiserver.bootstrap.kubernetes_service import Address, endpoints
from kube.apiserver.coordination.session import Session
from kube.store.kv import Store, prefix_end

PREFIX: Final = b"/registry/masterleases/"


class MasterLeases:
    """``own`` is this server's address, None if it does not listen. All methods raise StoreError."""

    def __init__(self, store: Store, session: Session, own: Address | None) -> None:
        self._store = store
        self._session = session
        self._own = own

    async def alive(self) -> tuple[Address, ...]:
        """The addresses of all servers that have a key. This server writes its own one first."""
        held = await self._held()
        if self._own is None or self._own in held:
            return held
        await self._session.hold(_key(self._own), encode(endpoints((self._own,))))
        return await self._held()

    async def _held(self) -> tuple[Address, ...]:
        found = await self._store.range(PREFIX, prefix_end(PREFIX))
        return tuple(address for kv in found.kvs for address in _addresses(kv.value))

    async def changes(self) -> AsyncGenerator[None, None]:
        """Yields at once, and whenever a key is added or removed."""
        stream = await self._store.watch(PREFIX, prefix_end(PREFIX))
        try:
            while True:
                yield
                await stream.next()
        finally:
            stream.cancel()

    async def move(self, address: Address) -> None:
        """Change this server's address."""
        await self.leave()
        self._own = address

    async def leave(self) -> None:
        if self._own is not None:
            await self._session.drop(_key(self._own))


def _key(address: Address) -> bytes:
    return PREFIX + f"{address.ip}:{address.port}".encode()


def _addresses(value: bytes) -> list[Address]:
    """An empty list for a value that another program has written."""
    try:
        found = msgspec.json.decode(value, type=prepared(Endpoints))
    except msgspec.DecodeError:
        return []
    return [
        Address(port=port.port, ip=address.ip)
        for subset in found.subsets
        for address in subset.addresses
        for port in subset.ports
    ]
