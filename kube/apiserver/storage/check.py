"""Checks the store's health and size. The store is queried only on demand, not periodically."""

import math
from typing import Final

from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.base.unpatched import asyncio
from kube.store.errors import StoreError
from kube.store.kv import Store

RESULT_CACHE_SECONDS: Final = 1.0
"""How long a result is cached, so that anonymous requests to the health endpoints cannot overload the store."""
TIMEOUT_SECONDS: Final = 2.0
"""Upstream's --etcd-healthcheck-timeout."""


class StoreHealthCheck:
    def __init__(self, store: Store, clock: Clock, metrics: Metrics) -> None:
        self._store = store
        self._clock = clock
        self._problem = ""
        self._checked_at = -math.inf
        self._lock = asyncio.Lock()
        self._bytes = metrics.gauge(
            "apiserver_storage_size_bytes", "Size of the store.", ("storage_cluster_id",)
        ).get_or_create_series("etcd-0")

    async def check(self) -> str:
        """Returns an error message, or "" if the store responds and has a leader. Also updates the size metric."""
        async with self._lock:
            if self._clock.monotonic() - self._checked_at >= RESULT_CACHE_SECONDS:
                self._problem = await self._query_store()
                self._checked_at = self._clock.monotonic()
        return self._problem

    async def _query_store(self) -> str:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                status = await self._store.status()
        except StoreError as error:
            return str(error) or type(error).__name__
        except TimeoutError:
            return f"the store did not respond within {TIMEOUT_SECONDS:g} s"
        self._bytes.set(status.db_size)
        return "" if status.leader else "etcdserver: no leader"
