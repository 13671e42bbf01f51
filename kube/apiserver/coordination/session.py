"""Keys that exist only while the process that wrote them is alive, like etcd's ``concurrency.Session`` but
for any store.
"""

from contextlib import suppress
from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import LeaseNotFoundError, NoSpaceError, StoreError
from kube.store.kv import Store

TTL: Final = 15
"""Seconds until the keys of a killed process expire: upstream's DefaultEndpointReconcilerTTL."""
REVOKE_TIMEOUT_SECONDS: Final = 0.5


class KeepAliveLeaseSession:
    """A store lease that is kept alive in the background. It can only be started and closed once."""

    def __init__(self, store: Store, clock: Clock, ttl: int = TTL) -> None:
        self.ttl = ttl
        self._store = store
        self._clock = clock
        self._lease = 0
        self._keys: dict[bytes, bytes] = {}
        self._tasks = TaskOwner("session")
        self._log = get_logger(__name__)

    async def start(self) -> None:
        """Raises StoreError. If the store is full, the lease is granted later, when there is space."""
        with suppress(NoSpaceError):
            self._lease = (await self._store.grant(self.ttl)).id
        self._tasks.start(self._keep_lease_alive(), name="keep alive")

    async def put_key(self, key: bytes, value: bytes) -> None:
        """Writes a key that exists until it is deleted or this process exits. Raises StoreError."""
        self._keys[key] = value
        if not self._lease:
            await self._recreate_lease()
            return
        try:
            await self._store.put(key, value, self._lease)
        except LeaseNotFoundError:
            await self._recreate_lease()

    async def delete_key(self, key: bytes) -> None:
        """Raises StoreError."""
        if self._keys.pop(key, None) is not None:
            await self._store.delete_range(key)

    async def aclose(self) -> None:
        """Revokes the lease, which deletes its keys. If the store does not respond, the lease is left to expire."""
        await self._tasks.aclose()
        if self._lease:
            try:
                async with asyncio.timeout(REVOKE_TIMEOUT_SECONDS):
                    await self._store.revoke(self._lease)
            except (StoreError, TimeoutError) as error:
                self._log.info("failed to revoke the session's lease", error=str(error))

    async def _keep_lease_alive(self) -> None:
        while True:
            await self._clock.sleep(self.ttl / 3)
            try:
                await self._store.keep_alive(self._lease)
            except LeaseNotFoundError:
                await self._try_recreate_lease()
            except StoreError as error:
                self._log.info("session could not be renewed", error=str(error))

    async def _try_recreate_lease(self) -> None:
        try:
            await self._recreate_lease()
        except StoreError as error:
            self._log.info("session could not be renewed", error=str(error))

    async def _recreate_lease(self) -> None:
        """Replaces an expired lease and writes the session's keys again. Raises StoreError.

        The lease can expire while this process or the store is stopped.
        """
        self._lease = (await self._store.grant(self.ttl)).id
        for key, value in self._keys.items():
            await self._store.put(key, value, self._lease)
