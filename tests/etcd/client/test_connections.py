"""Members that stop, return or hang: no write or event is lost or repeated, and errors come in time."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

from kube import Cluster, open_store
from kube.base.clock import SystemClock
from kube.etcd.client import connection
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.errors import StoreReplacedError, UnreachableError
from kube.store.errors import CompactedError, StoppedError, StoreError
from kube.store.kv import Event, WatchBatch
from tests.etcd.administrator import Administrator
from tests.etcd.peer.proxy import Proxy
from tests.store.etcd_cluster import EtcdCluster, frozen
from tests.store.servers import DEBIAN, Server, etcd, free_port
from tests.store.waiting import slept


@asynccontextmanager
async def connected(*endpoints: str, seconds: float = 5.0) -> AsyncIterator[Administrator]:
    store = Administrator(Etcd3Config(endpoints=endpoints, request_timeout=seconds), SystemClock())
    try:
        yield store
    finally:
        await store.aclose()


def nowhere() -> str:
    return f"127.0.0.1:{free_port()}"


class Writer:
    """Writes numbers to one key until it is stopped.

    ``acknowledged`` has the numbers by revision. Other writes may have been applied as well.
    """

    def __init__(self, store: Administrator) -> None:
        self.acknowledged: dict[int, int] = {}
        self.uncertain: set[int] = set()
        self.refused: set[int] = set()
        self._store = store
        self._stopping = False
        self._task = asyncio.ensure_future(self._run())

    async def _run(self) -> None:
        number = 0
        while not self._stopping:
            number += 1
            try:
                result = await self._store.put(b"k", b"%d" % number)
            except StoreError as error:
                (self.uncertain if error.maybe_applied else self.refused).add(number)
            else:
                self.acknowledged[result.revision] = number

    async def until(self, count: int) -> None:
        """Wait until that many more writes have been acknowledged."""
        wanted = len(self.acknowledged) + count
        async with asyncio.timeout(30):
            while len(self.acknowledged) < wanted:  # noqa: ASYNC110  # the condition has no event to wait for
                await asyncio.sleep(0.01)

    async def stop(self) -> None:
        self._stopping = True
        await self._task


async def complete(store: Administrator, batches: list[WatchBatch]) -> list[Event]:
    """All events of a sink, after it has received the store's current revision."""
    now = await store.current_revision()
    async with asyncio.timeout(30):
        while not batches or batches[-1].revision < now:  # noqa: ASYNC110  # the condition has no event to wait for
            await asyncio.sleep(0.01)
    return [event for batch in batches for event in batch.events]


@pytest.fixture
def durable(tmp_path: Path) -> Iterator[Server]:
    """An etcd with one member that never loses acknowledged writes. 3.5.1 acknowledges a write before its log
    has it (etcd issue 14370).
    """
    made = etcd(DEBIAN, tmp_path)
    made.start()
    yield made
    made.kill()


@pytest.mark.long
async def test_a_member_that_dies_and_comes_back_loses_and_repeats_nothing(durable: Server) -> None:
    async with connected(durable.endpoint, seconds=1.0) as store:
        batches: list[WatchBatch] = []
        watch = await store.watch(b"k", sink=batches.append)
        history = await store.watch(b"k", b"", 2, prev_kv=True)
        writer = Writer(store)
        for _ in range(3):
            await writer.until(30)
            durable.kill()
            await asyncio.sleep(0.2)  # while the member is stopped, there is no event to wait for
            durable.start()
        await writer.until(30)
        await writer.stop()
        events = await complete(store, batches)
        seen = {event.kv.mod_revision: int(event.kv.value) for event in events}
        assert len(seen) == len(events) == len(set(seen.values()))  # no event and no write happened twice
        assert list(seen) == sorted(seen)
        assert seen.items() >= writer.acknowledged.items()
        extra = set(seen.values()) - set(writer.acknowledged.values())
        assert extra <= writer.uncertain
        assert not writer.refused & set(seen.values())
        read: list[Event] = []
        async with asyncio.timeout(30):
            while len(read) < len(events):
                read += (await history.next()).events
        assert [event.kv for event in read] == [event.kv for event in events]
        assert [event.prev_kv for event in read[1:]] == [event.kv for event in events[:-1]]
        for each in (watch, history):
            each.cancel()


@pytest.mark.long
async def test_an_unreachable_etcd_is_an_error_within_the_timeout() -> None:
    endpoint = nowhere()
    async with connected(endpoint, seconds=1.0) as store:
        started = slept()
        for request in (store.ready(), store.put(b"k", b""), store.watch(b"k"), store.keep_alive(1)):
            with pytest.raises(UnreachableError) as refused:
                await request
            assert endpoint in str(refused.value)
            assert not refused.value.maybe_applied
        assert slept() - started < 8


async def test_unreachable_endpoints_are_skipped(server: Server) -> None:
    async with connected(nowhere(), server.endpoint, nowhere()) as store:
        stream = await store.watch(b"k")
        for number in range(20):
            await store.put(b"k", b"%d" % number)
            assert (await store.range(b"k")).kvs[0].value == b"%d" % number
        lease = await store.grant(10)
        assert (await store.keep_alive(lease.id)).ttl == 10
        values: list[bytes] = []
        async with asyncio.timeout(10):
            while len(values) < 20:
                values += [event.kv.value for event in (await stream.next()).events]
        assert values == [b"%d" % number for number in range(20)]
        stream.cancel()


async def test_a_compaction_during_a_cut_connection_is_reported(server: Server) -> None:
    """Each watch gets the revision at which it could continue, and a new watch from there works."""
    host, _, port = server.endpoint.rpartition(":")
    async with (
        Proxy(host, int(port)) as proxy,
        connected(proxy.url.removeprefix("http://")) as store,
        connected(server.endpoint) as direct,
    ):
        batches: list[WatchBatch] = []
        await store.watch(b"k", sink=batches.append)
        quiet = await store.watch(b"quiet")
        first = await store.put(b"k", b"1")
        await complete(store, batches)
        proxy.stall()
        proxy.cut()
        for number in range(5):
            await direct.put(b"k", b"%d" % number)
        await direct.compact(first.revision + 5)
        proxy.resume()
        with pytest.raises(CompactedError) as refused:
            async with asyncio.timeout(30):
                await quiet.next()
        assert isinstance(batches[-1].error, CompactedError)
        for error in (refused.value, batches[-1].error):
            assert (error.revision, error.compact_revision) == (first.revision + 1, first.revision + 5)
        again = await store.watch(b"k", b"", first.revision + 5)
        assert [event.kv.value for event in (await again.next()).events] == [b"4"]


async def test_a_connection_that_is_cut_again_and_again(server: Server) -> None:
    host, _, port = server.endpoint.rpartition(":")
    async with Proxy(host, int(port)) as proxy, connected(proxy.url.removeprefix("http://")) as store:
        batches: list[WatchBatch] = []
        await store.watch(b"k", sink=batches.append)
        writer = Writer(store)
        for _ in range(10):
            await writer.until(10)
            proxy.cut()
        await writer.until(10)
        await writer.stop()
        events = await complete(store, batches)
        seen = {event.kv.mod_revision: int(event.kv.value) for event in events}
        assert len(seen) == len(events) == len(set(seen.values()))  # no event and no write happened twice
        assert list(seen) == sorted(seen)
        assert seen.items() >= writer.acknowledged.items()
        assert set(seen.values()) - set(writer.acknowledged.values()) <= writer.uncertain


async def test_a_store_that_is_closed_ends_its_watches(server: Server) -> None:
    async with connected(server.endpoint) as store:
        batches: list[WatchBatch] = []
        await store.watch(b"k", sink=batches.append)
        stream = await store.watch(b"k")
        waiting = asyncio.ensure_future(stream.next())
        await asyncio.sleep(0)
    with pytest.raises(StoppedError):
        await waiting
    assert isinstance(batches[-1].error, StoppedError)


@pytest.mark.long
async def test_a_frozen_member_fails_one_write_at_most_and_loses_its_watch(
    three_etcds: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "TICK_SECONDS", 0.2)
    hung, other = three_etcds.find_followers()
    async with connected(hung.endpoint, other.endpoint, seconds=3.0) as store:
        batches: list[WatchBatch] = []
        with frozen(other):  # so that the watch goes to the first member
            await store.watch(b"k", sink=batches.append)
        with frozen(hung):
            writer = Writer(store)
            await writer.until(20)
            await writer.stop()
            events = await complete(store, batches)
        assert len(writer.uncertain | writer.refused) <= 1
        assert [event.kv.mod_revision for event in events] == list(writer.acknowledged)


async def test_the_client_follows_a_leader_change(three_etcds: EtcdCluster) -> None:
    async with connected(*three_etcds.endpoints) as store:
        status = await store.status()
        target = next(member for member in status.members if member != status.leader)
        await store.move_leader(target)
        async with asyncio.timeout(10):
            while (await store.status()).leader != target:  # noqa: ASYNC110  # the condition has no event to wait for
                await asyncio.sleep(0.01)


@pytest.mark.long
async def test_a_leader_that_is_killed_under_load(three_etcds: EtcdCluster) -> None:
    async with connected(*three_etcds.endpoints) as store:
        batches: list[WatchBatch] = []
        await store.watch(b"k", sink=batches.append)
        writer = Writer(store)
        await writer.until(30)
        three_etcds.find_leader().kill()
        await writer.until(50)
        await writer.stop()
        events = await complete(store, batches)
        seen = {event.kv.mod_revision: int(event.kv.value) for event in events}
        assert len(seen) == len(events) == len(set(seen.values()))  # no event and no write happened twice
        assert list(seen) == sorted(seen)
        assert seen.items() >= writer.acknowledged.items()
        assert set(seen.values()) - set(writer.acknowledged.values()) <= writer.uncertain


async def test_a_watch_reports_that_its_history_is_gone(server: Server) -> None:
    async with connected(server.endpoint) as store:
        for number in range(5):
            await store.put(b"k", b"%d" % number)
        await store.compact(4)
        for prev_kv in (False, True):
            stream = await store.watch(b"k", b"", 2, prev_kv=prev_kv)
            with pytest.raises(CompactedError):
                await stream.next()


@pytest.mark.parametrize("how", ["same members, nothing in it", "another cluster"])
async def test_an_etcd_that_was_replaced_is_not_taken_for_the_one_before(server: Server, how: str) -> None:
    """Its revisions have another meaning. Watches would wait for events that never come, and caches would
    contain objects that do not exist.
    """
    async with connected(server.endpoint) as store:
        for number in range(5):
            await store.put(b"k%d" % number, b"v")
        live = await store.watch(b"k", b"l")
        future = await store.watch(b"k", b"l", 100)
        server.kill()
        server.lose_data()
        if how == "another cluster":
            server.add_flags("--initial-cluster-token", "other")
        server.start()
        with pytest.raises(StoreReplacedError, match=r"replaced or restored.*restart to continue"):
            await store.range(b"k", b"l")
        for watch in (live, future):
            async with asyncio.timeout(5):
                with pytest.raises(StoreReplacedError):
                    await watch.next()
        with pytest.raises(StoreReplacedError):
            await store.put(b"k", b"w")
    async with connected(server.endpoint) as store:
        assert (await store.range(b"k", b"l")).count == 0


async def test_callers_that_share_a_request_share_its_failure(server: Server) -> None:
    """Many callers share one request for the revision. If one of them is cancelled, the others still get the
    answer.
    """
    async with connected(server.endpoint, seconds=1.0) as store:
        asked = [asyncio.ensure_future(store.current_revision()) for _ in range(100)]
        await asyncio.sleep(0)
        for task in asked[::7]:
            task.cancel()
        results = await asyncio.gather(*asked, return_exceptions=True)
        assert {result for number, result in enumerate(results) if number % 7} == {1}
        server.kill()
        failed = await asyncio.gather(*(store.current_revision() for _ in range(100)), return_exceptions=True)
        assert {type(failure) for failure in failed} == {UnreachableError}
        server.start()
        pending = [asyncio.ensure_future(store.current_revision()) for _ in range(100)]
        await asyncio.sleep(0)
    ended = await asyncio.gather(*pending, return_exceptions=True)
    assert all(isinstance(each, (int, StoreError, asyncio.CancelledError)) for each in ended)


@pytest.mark.long
@pytest.mark.parametrize("by_url", [True, False], ids=["a URL", "a client"])
async def test_a_cluster_stops_with_an_error_when_its_etcd_is_replaced(server: Server, by_url: bool) -> None:
    url = f"etcd://{server.endpoint}"
    async with open_store(url) as store, Cluster(nodes=1, store=url if by_url else store) as cluster:
        server.kill()
        server.lose_data()
        server.start()
        with pytest.raises(StoreReplacedError):
            await asyncio.wait_for(cluster.wait(), 60)


async def test_a_response_may_be_larger_than_the_flow_control_window(server: Server) -> None:
    async with connected(server.endpoint.replace("127.0.0.1", "localhost")) as store:
        values = {b"k%d" % number: bytes([number]) * (connection.STREAM_WINDOW // 2) for number in range(3)}
        await asyncio.gather(*(store.put(key, value) for key, value in values.items()))
        assert await store.get(b"k", prefix=True) == values


@pytest.mark.long
async def test_a_lock_survives_a_frozen_member(three_etcds: EtcdCluster) -> None:
    async with connected(*three_etcds.endpoints, seconds=1.0) as store:
        responded = set()
        while len(responded) < 3:  # a member without a connection would get no request
            with suppress(StoreError):
                responded.add((await store.status()).member)
                await store.current_revision()
        with frozen(three_etcds.find_leader()):
            for _ in range(3):
                async with store.lock("job", ttl=120, timeout=60) as held:
                    assert held.key.startswith(b"job/")
