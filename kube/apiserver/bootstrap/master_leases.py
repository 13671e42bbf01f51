"""Tracks the running API servers that share a store.

Source of the semantics: the Leases of pkg/controlplane/reconcilers. Each server holds a key that expires soon
after the server exits. Upstream polls the keys every 10 s; here they are watched.
"""

from collections.abc import AsyncGenerator
from typing import Final

import msgspec

from kube.api.types.core_v1 import Endpoints
from kube.apimachinery.serializer import encode, ensure_decoder
from kube.apiserver.bootstrap.kubernetes_service import ApiServerAddress, build_endpoints
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.store.kv import Store, prefix_end

PREFIX: Final = b"/registry/masterleases/"


class MasterLeases:
    """Keeps this API server's lease key in the store, and lists those of all API servers.

    ``own`` is this server's address, or None if it is not listening. All methods may raise StoreError.
    """

    def __init__(self, store: Store, session: KeepAliveLeaseSession, own: ApiServerAddress | None) -> None:
        self._store = store
        self._session = session
        self._own = own

    async def ensure_lease_and_list_api_servers(self) -> tuple[ApiServerAddress, ...]:
        """Ensures that this server's lease exists, and returns the addresses of all servers with a lease."""
        held = await self._list_addresses()
        if self._own is None or self._own in held:
            return held
        await self._session.put_key(_lease_key(self._own), encode(build_endpoints((self._own,))))
        return await self._list_addresses()

    async def _list_addresses(self) -> tuple[ApiServerAddress, ...]:
        found = await self._store.range(PREFIX, prefix_end(PREFIX))
        return tuple(address for kv in found.kvs for address in _decode_addresses(kv.value))

    async def watch_changes(self) -> AsyncGenerator[None]:
        """Yields immediately, and again whenever a lease key is added or removed."""
        stream = await self._store.watch(PREFIX, prefix_end(PREFIX))
        try:
            while True:
                yield
                await stream.next()
        finally:
            stream.cancel()

    async def change_address(self, address: ApiServerAddress) -> None:
        """Change this server's address."""
        await self.release()
        self._own = address

    async def release(self) -> None:
        if self._own is not None:
            await self._session.delete_key(_lease_key(self._own))


def _lease_key(address: ApiServerAddress) -> bytes:
    return PREFIX + f"{address.ip}:{address.port}".encode()


def _decode_addresses(value: bytes) -> list[ApiServerAddress]:
    """Decodes the addresses in a lease value. Returns an empty list if the value is in another program's format."""
    try:
        found = msgspec.json.decode(value, type=ensure_decoder(Endpoints))
    except msgspec.DecodeError:
        return []
    return [
        ApiServerAddress(port=port.port, ip=address.ip)
        for subset in found.subsets
        for address in subset.addresses
        for port in subset.ports
    ]
