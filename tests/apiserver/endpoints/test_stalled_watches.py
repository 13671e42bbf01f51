"""A watch whose reader has stopped is paused or ended by the bytes of its events, long before their number is reached."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from benchmarks.cluster.soak import session_of
from kube import Cluster
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage.watchers import WatcherState
from kube.client.cache.informer import Informer

WATCH = "/api/v1/namespaces/default/configmaps?watch=1"


@asynccontextmanager
async def http(cluster):
    async with session_of(cluster) as session, session.get(WATCH):
        yield


@asynccontextmanager
async def websocket(cluster):
    async with session_of(cluster) as session:
        yield await session.ws_connect(WATCH)  # an unreferenced socket would be closed


def in_process(cluster):
    return cluster.client.watch(ConfigMap)


def with_a_buffer(cluster):
    return cluster.client.watch(ConfigMap, buffer=1024)


@asynccontextmanager
async def informer(cluster):
    async with Informer(cluster.client, ConfigMap) as maps:
        await maps.wait_synced()
        maps.listen(lambda *_: asyncio.Event().wait(), replay=False)
        yield


@pytest.mark.parametrize(
    ("stalled", "is_paused"),
    [(http, True), (websocket, True), (in_process, True), (with_a_buffer, False), (informer, False)],
)
async def test_a_watch_that_is_not_read_gets_no_more_events(stalled, is_paused, monkeypatch):
    monkeypatch.setattr("kube.base.byte_limit.MAX_BYTES", 1 << 20)
    async with Cluster(nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0)) as cluster:
        big = ConfigMap(metadata=ObjectMeta(name="big"), data={"text": "x" * 500_000})
        await cluster.client.create(big)
        storage = cluster.loopback.instance.factory.storage(cluster.client.resource(ConfigMap), {})
        others = storage.watch_count

        def count_live():
            return sum(watcher.state is WatcherState.LIVE for watcher in storage._watchers._all)

        async with stalled(cluster) as _reader:
            async with asyncio.timeout(10):
                while count_live() == others:  # noqa: ASYNC110  # there is no event for it
                    await asyncio.sleep(0)
            for number in range(150):
                await cluster.client.patch(ConfigMap, "big", {"data": {"number": str(number)}})
                await asyncio.sleep(0)
                if count_live() == others:
                    break
            assert (count_live(), storage.watch_count) == (others, others + is_paused)
