"""The default watch delivers every event for as long as the cluster has the history."""

import asyncio
import random
from contextlib import AsyncExitStack

import pytest

from kube import ApiError, Client, Cluster, ConnectionFailedError
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.endpoints import watch as watch_endpoint
from kube.apiserver.storage import history, watch_cache
from kube.base.backoff import Backoff
from kube.client import watch, watch_retrier
from kube.testing import KubeServer
from tests.repetitions import sample
from tests.store.servers import free_port

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
LISTENING = {**BARE, "listen": ("127.0.0.1", 0)}


def config_map(name, size=0):
    return ConfigMap(metadata=ObjectMeta(name=name, labels={"app": "web"}), data={"a": "x" * size})


def summarize(event):
    return event.type, event.object.metadata.name


async def take(events, count):
    return [summarize(await anext(events)) for _ in range(count)]


async def compact(cluster):
    await cluster.store.compact(await cluster.store.current_revision())


@pytest.fixture(autouse=True)
def short_backoff(monkeypatch):
    monkeypatch.setattr(watch_retrier, "REWATCH_BACKOFF", Backoff(0.001, 0.02))


@pytest.fixture
def short_cache_history(monkeypatch):
    monkeypatch.setattr(watch_cache, "MIN_HISTORY", 10)
    monkeypatch.setattr(watch_cache, "MAX_HISTORY", 10)


@pytest.fixture
async def cluster():
    async with Cluster(**LISTENING) as running:
        yield running


@pytest.fixture(params=["in-process", "https"])
async def client(request, cluster):
    if request.param == "in-process":
        yield cluster.client
    else:
        async with Client.from_kubeconfig(cluster.kubeconfig()) as remote:
            yield remote


@pytest.mark.long
async def test_a_reader_that_takes_one_event_per_iteration_sees_a_rollout_of_1000_pods():
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    spec = {"replicas": 1000, "selector": {"matchLabels": {"a": "b"}}, "template": template}
    running = set()
    async with Cluster(nodes=20) as cluster, cluster.client.watch("pods") as events:
        await cluster.client.apply(
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}
        )
        async for event in events:
            await asyncio.sleep(0)
            if event.object.status.phase == "Running":
                running.add(event.object.metadata.name)
            if len(running) == 1000:
                break
    assert len(running) == 1000


@pytest.mark.long
async def test_a_reader_that_is_far_behind_needs_no_second_request(cluster, client):
    names = [f"map-{number}" for number in range(2500)]
    async with client.watch(ConfigMap, label_selector="app=web") as events:
        cluster.faults.fail(verb="watch", status=403, optional=True)
        for name in names:
            await cluster.client.create(config_map(name, 8000))
        assert await take(events, len(names)) == [("ADDED", name) for name in names]


@pytest.mark.parametrize("status", [408, 429, 500, 503])
async def test_a_watch_resumes_after_a_broken_connection_and_transient_errors(cluster, client, status):
    await cluster.client.create(config_map("old"))
    cluster.faults.fail(verb="watch", status=status, times=2)
    async with client.watch(ConfigMap, label_selector="app=web") as events:
        cluster.faults.break_watches(times=1)
        cluster.faults.fail(verb="watch", status=status, times=3)
        await cluster.client.create(config_map("new"))
        await cluster.client.delete(ConfigMap, "new")
        assert await take(events, 3) == [("ADDED", "old"), ("ADDED", "new"), ("DELETED", "new")]


async def test_wait_for_retries_a_request_timeout(cluster, client):
    await cluster.client.create(config_map("a"))
    cluster.faults.fail(verb="list", status=408, times=2)
    assert (await client.wait_for(ConfigMap, "a")).metadata.name == "a"


def test_a_blocking_watch_resumes():
    with KubeServer(**BARE) as server, server.client.watch(ConfigMap, label_selector="app=web") as events:
        server.faults.break_watches(times=1)
        server.client.create(config_map("a"))
        assert summarize(next(events)) == ("ADDED", "a")


async def test_a_watch_from_now_misses_nothing_if_it_breaks_before_its_first_event(cluster, client):
    await cluster.client.create(config_map("old"))
    async with client.watch(ConfigMap, label_selector="app=web", send_initial_events=False) as events:
        cluster.faults.break_watches(times=1)
        await cluster.client.create(config_map("new"))
        assert await take(events, 1) == [("ADDED", "new")]


async def test_a_field_selector_applies_to_existing_objects_and_to_changes(client):
    await client.apply([config_map("other"), config_map("wanted")])
    async with client.watch(ConfigMap, field_selector="metadata.name=wanted") as events:
        await client.delete(ConfigMap, "other")
        await client.delete(ConfigMap, "wanted")
        assert await take(events, 2) == [("ADDED", "wanted"), ("DELETED", "wanted")]


async def test_a_user_who_may_watch_but_not_list_gets_the_existing_objects(cluster, client):
    await cluster.client.create(config_map("old"))
    cluster.faults.fail(verb="list", status=403, optional=True)
    async with client.watch(ConfigMap, label_selector="app=web") as events:
        assert await take(events, 1) == [("ADDED", "old")]
        cluster.faults.break_watches(times=1)
        await cluster.client.create(config_map("new"))
        assert await take(events, 1) == [("ADDED", "new")]


@pytest.mark.usefixtures("short_cache_history")
async def test_a_watch_whose_history_is_gone_raises_410_with_the_remedy(cluster, client):
    async with client.watch(ConfigMap, label_selector="app=web") as events:
        cluster.faults.break_watches(times=1)
        for number in range(20):
            await cluster.client.create(config_map(f"map-{number}"))
        await compact(cluster)
        with pytest.raises(ApiError, match=r"too old resource version.*Start a new watch") as gone:
            await anext(events)
    assert gone.value.code == 410


async def test_a_revoked_permission_ends_a_watch_with_the_remedy(cluster, client):
    async with client.watch(ConfigMap, label_selector="app=web") as events:
        cluster.faults.break_watches(times=1)
        cluster.faults.fail(verb="watch", status=403)
        with pytest.raises(ApiError, match="Grant this user the verb watch"):
            await anext(events)


async def test_a_watch_reports_a_server_that_it_never_reached():
    async with Cluster(**LISTENING) as cluster:
        config = cluster.kubeconfig()
    async with Client.from_kubeconfig(config) as client:
        with pytest.raises(ConnectionFailedError, match=r"connection refused.*kubeconfig"):
            await anext(client.watch(ConfigMap))


async def test_a_watch_reports_another_cluster_at_the_same_address():
    settings = {**BARE, "listen": ("127.0.0.1", free_port())}
    async with AsyncExitStack() as stack:
        async with Cluster(**settings) as first:
            client = await stack.enter_async_context(Client.from_kubeconfig(first.kubeconfig()))
            events = await stack.enter_async_context(client.watch(ConfigMap, label_selector="app=web"))
        async with Cluster(**settings):
            with pytest.raises(ConnectionFailedError, match=r"CERTIFICATE_VERIFY_FAILED.*kubeconfig"):
                await anext(events)


async def test_a_watch_ends_normally_when_its_embedded_cluster_stops():
    async with Cluster(**BARE) as cluster:
        events = cluster.client.watch(ConfigMap, label_selector="app=web")
        await events.start()
    assert [event async for event in events] == []


@pytest.mark.long
@pytest.mark.usefixtures("short_cache_history")
async def test_a_watch_that_times_out_while_it_is_paused_still_delivers_the_earlier_events(
    cluster, monkeypatch
):
    monkeypatch.setattr(watch, "DEFAULT_BUFFER", 2)
    monkeypatch.setattr(history, "PAGE_BYTES", 1)
    version = (await cluster.client.list(ConfigMap)).resource_version
    for number in range(30):
        await cluster.client.create(config_map(f"map-{number}"))
    options = {"label_selector": "app=web", "resource_version": version, "timeout_seconds": 1}
    async with cluster.client.watch(ConfigMap, **options) as paused:
        assert len([event async for event in cluster.client.watch(ConfigMap, **options)]) == 30
        assert len([event async for event in paused]) == 30


class World:
    """A cluster on a fixed port that is written to, disturbed and restarted. ``log`` has the expected events."""

    def __init__(self, rng, settings):
        self.rng, self.settings, self.log, self.names = rng, settings, [], []
        self.cluster = Cluster(**settings)

    async def write(self):
        client, rng = self.cluster.client, self.rng
        if not self.names or rng.random() < 0.4:
            self.names.append(name := f"map-{len(self.log)}")
            kind, written = "ADDED", await client.create(config_map(name, rng.choice([0, 100, 40_000])))
        elif rng.random() < 0.7:
            change = {"data": {"b": str(len(self.log))}}
            kind, written = "MODIFIED", await client.patch(ConfigMap, rng.choice(self.names), change)
        else:
            await client.delete(ConfigMap, name := self.names.pop(rng.randrange(len(self.names))))
            kind, written = "DELETED", config_map(name)
        self.log.append((kind, written.metadata.name, written.data.get("b") if kind != "DELETED" else None))

    async def disturb(self, *, restarts, compacts):
        roll = self.rng.random()
        if roll < 0.03:
            self.cluster.faults.break_watches(times=1, optional=True)
        elif roll < 0.05:
            self.cluster.faults.fail(verb="watch", status=self.rng.choice([408, 503]), times=1, optional=True)
        elif roll < 0.06 and restarts:
            await self.cluster.stop()
            self.cluster = Cluster(**self.settings)
            await self.cluster.start()
        elif roll < 0.07 and compacts:
            await compact(self.cluster)


@pytest.mark.long
@pytest.mark.usefixtures("short_cache_history")
@pytest.mark.parametrize("seed", range(sample(4, of=12)))
async def test_a_reader_with_random_pauses_gets_each_event_once_and_in_order_or_410(
    seed, tmp_path, monkeypatch
):
    monkeypatch.setattr(watch, "DEFAULT_BUFFER", 5)
    monkeypatch.setattr(history, "PAGE_BYTES", 50_000)
    monkeypatch.setattr(watch_endpoint, "MAX_BACKLOG_BYTES", 50_000)
    is_remote, compacts = seed % 2 == 0, seed % 3 == 0
    settings = {**BARE, "listen": ("127.0.0.1", free_port()), "data_dir": tmp_path, "test_bench": True}
    world, seen, written = World(random.Random(seed), settings), [], asyncio.Event()

    async def read(events):
        pauses = random.Random(-seed)
        async for event in events:
            value = event.object.data.get("b") if event.type != "DELETED" else None
            seen.append((*summarize(event), value))
            if event.object.metadata.name == "last":
                return
            if pauses.random() < 0.03:
                resume_at = len(world.log) + pauses.randrange(60)
                while len(world.log) < resume_at and world.log[-1][1] != "last":
                    await written.wait()
                    written.clear()

    async with AsyncExitStack() as stack:
        await world.cluster.start()
        stack.push_async_callback(lambda: world.cluster.stop())  # noqa: PLW0108  # a restart replaces the cluster
        client = world.cluster.client
        if is_remote:
            client = await stack.enter_async_context(Client.from_kubeconfig(world.cluster.kubeconfig()))
        events = await stack.enter_async_context(client.watch(ConfigMap, label_selector="app=web"))
        reader = asyncio.create_task(read(events))
        for _ in range(250):
            await world.write()
            written.set()
            await world.disturb(restarts=is_remote, compacts=compacts)
        await world.cluster.client.create(config_map("last"))
        world.log.append(("ADDED", "last", None))
        written.set()
        [error] = await asyncio.gather(reader, return_exceptions=True)
    if error is None:
        assert seen == world.log
    else:
        assert (compacts, getattr(error, "code", error)) == (True, 410)
        assert seen == world.log[: len(seen)]
