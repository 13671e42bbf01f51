"""The API server asks the store about its health only when a client asks."""

import asyncio
from typing import Any

import pytest

from kube.apiserver.storage.check import RESULT_CACHE_SECONDS, TIMEOUT_SECONDS, StoreHealthCheck
from kube.base.clock import LoopClock
from kube.base.metrics import Metrics
from kube.cluster.cluster import Cluster
from kube.simulation.loop import run
from tests.apiserver.wire import served


def count_status_calls(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, delay: float = 0.0) -> list[None]:
    calls: list[None] = []
    status = cluster._run.store.status

    async def counted() -> Any:
        calls.append(None)
        await asyncio.sleep(delay)
        return await status()

    monkeypatch.setattr(cluster._run.store, "status", counted)
    return calls


def test_an_idle_server_does_not_poll_the_store(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with served() as (cluster, _):
            calls = count_status_calls(cluster, monkeypatch)
            await asyncio.sleep(60)
            assert len(calls) <= 6, "those of the compactor"

    run(main())


def test_the_endpoints_report_the_current_state(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with served() as (cluster, connect):
            wire = connect("admin")
            assert await wire.send("GET", "/metrics") == 200
            size = (await cluster.store.status()).db_size
            assert b'storage_size_bytes{storage_cluster_id="etcd-0"} %d' % size in b"".join(wire.received)
            assert await wire.send("GET", "/livez") == 200
            count_status_calls(cluster, monkeypatch, delay=10 * TIMEOUT_SECONDS)
            await asyncio.sleep(2 * RESULT_CACHE_SECONDS)
            assert await wire.send("GET", "/livez?exclude=etcd") == 200
            assert await wire.send("GET", "/livez/etcd") == 500
            assert b"the store did not respond within 2 s" in b"".join(wire.received)

    run(main())


def test_simultaneous_checks_share_one_request(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with served() as (cluster, _):
            calls = count_status_calls(cluster, monkeypatch, delay=0.1)
            check = StoreHealthCheck(cluster._run.store, LoopClock(0.0), Metrics())
            assert await asyncio.gather(*[check.check() for _ in range(20)]) == [""] * 20
            assert len(calls) == 1

    run(main())
