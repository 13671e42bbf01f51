"""The client as one of several users of an etcd."""

import asyncio
import re
import urllib.request
from collections.abc import Iterator

import pytest

from kube import Cluster, open_store
from kube.apiserver.storage.compaction import StoreCompactor
from kube.base.clock import SystemClock
from kube.etcd.client.errors import AccessDeniedError
from kube.store.errors import CompactedError, LockLostError
from tests.etcd.client.test_login import etcdctl
from tests.etcd.client.test_progress import reach
from tests.store.servers import DEBIAN, DISTRO, Server, etcd

pytestmark = pytest.mark.long

GRANTS = {
    "app": "--prefix=true readwrite /app/",
    "reader": "--prefix=true read /app/",
    "single": "readwrite /app/key",
}


@pytest.fixture(scope="module", params=[DEBIAN, DISTRO])
def endpoint(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    server = etcd(request.param, tmp_path_factory.mktemp("etcd"), "--bcrypt-cost=4")
    server.start()
    run = etcdctl(server)
    for name, grant in {"root": "read /", **GRANTS}.items():
        run("user", "add", f"{name}:pw")
        run("role", "add", name)
        run("role", "grant-permission", name, *grant.split())
        run("user", "grant-role", name, name)
    run("auth", "enable")
    yield server.endpoint
    server.kill()


@pytest.mark.parametrize(("path", "base"), [("", b"/app/"), ("/app/", b"/")])
async def test_a_grant_for_one_prefix_is_enough(endpoint: str, path: str, base: bytes) -> None:
    async with (
        asyncio.timeout(60),
        open_store(f"etcd://app:pw@{endpoint}{path}") as store,
        open_store(f"etcd://root:pw@{endpoint}") as root,
    ):

        async def take_turn() -> None:
            async with store.lock(base + b"job"):
                await store.put(base, b"kept")

        await asyncio.gather(take_turn(), take_turn())
        assert (await store.status()).leader
        async with store.watch(base, prefix=True) as stream:
            await store.put(base + b"key", b"")
            outside = await root.put(b"/other", b"")
            assert await store.current_revision() == outside.revision
            batches = await reach(stream, outside.revision)
        assert [event.kv.key for batch in batches for event in batch.events] == [base + b"key"]
        assert await store.get(base) == b"kept"


@pytest.mark.parametrize("user", ["reader", "single"])
async def test_a_watch_that_cannot_force_an_event_reports_the_progress_it_has(
    endpoint: str, user: str
) -> None:
    async with (
        asyncio.timeout(60),
        open_store(f"etcd://{user}:pw@{endpoint}") as store,
        open_store(f"etcd://root:pw@{endpoint}") as root,
        store.watch(b"/app/key") as stream,
    ):
        written = await root.put(b"/app/key", b"")
        assert (await stream.next()).events
        await root.put(b"/other", b"")
        await store.current_revision()
        stream.request_progress()
        assert (await stream.next()).revision == written.revision
        with pytest.raises(AccessDeniedError):
            await store.watch(b"/app/key", b"/other")


async def test_a_cluster_runs_with_a_grant_for_its_prefix(endpoint: str) -> None:
    async with Cluster(nodes=1, store=f"etcd://app:pw@{endpoint}/app/") as cluster:
        assert len(await cluster.client.list("nodes")) == 1
        assert (await cluster.store.status()).keys


async def test_a_user_with_one_prefix_compacts_or_gets_one_warning_with_the_remedy(
    endpoint: str, caplog
) -> None:
    async with open_store(f"etcd://app:pw@{endpoint}/app/") as store:
        compactor = StoreCompactor(store, SystemClock(), interval=0)
        first = await store.put(b"/key", b"")
        for _ in range(3):
            await store.put(b"/key", b"")
            await compactor.compact_if_needed()
        try:
            await store.range(b"/key", revision=first.revision)
        except CompactedError:
            assert "refuses" not in caplog.text
        else:
            assert caplog.text.count("--auto-compaction-retention") == 1


def read_metric(server: Server, name: str) -> float:
    with urllib.request.urlopen(f"http://{server.endpoint}/metrics") as response:
        return float(re.findall(rf"\n{name} (\S+)", response.read().decode())[0])


async def test_a_lock_holder_receives_only_the_deletion_of_its_key(server: Server) -> None:
    async with asyncio.timeout(60), open_store(f"etcd://{server.endpoint}") as store:
        with pytest.raises(LockLostError):  # noqa: PT012  # the block is cancelled
            async with store.lock("job", ttl=600) as held:
                while not read_metric(server, "etcd_debugging_mvcc_watcher_total"):  # noqa: ASYNC110  # etcd has no event for it
                    await asyncio.sleep(0.01)
                await store.put(b"other", bytes(100_000))
                await store.delete(held.key)
                await asyncio.Event().wait()
    assert read_metric(server, "etcd_network_client_grpc_sent_bytes_total") < 100_000
