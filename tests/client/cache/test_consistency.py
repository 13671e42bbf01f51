"""A key waits for the caches that do not show its writes yet, and only for those."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from memory_api import MemoryApi
from msgspec.structs import replace

from kube.api.types.core_v1 import ConfigMap, Pod, Secret
from kube.apimachinery.errors import ApiError, forbidden, service_unavailable
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.consistency import CacheConsistentReconciler, ConsistencyStore, WriteRecordingTransport
from kube.client.cache.store import Indexer
from kube.client.errors import ConnectionFailedError
from kube.client.typed import TypedClient
from kube.client.workqueue import Result


def pod(name: str = "a") -> Pod:
    return Pod(metadata=ObjectMeta(name=name, namespace="default"))


class World:
    """A reconciler that calls ``work``, with caches of pods and config maps that the test advances."""

    def __init__(self) -> None:
        self.api = MemoryApi()
        self.stopped = False
        self.client = TypedClient(WriteRecordingTransport(self.api.transport(), lambda: self.stopped))
        self.pods: Indexer[Pod] = Indexer()
        self.maps: Indexer[ConfigMap] = Indexer()
        self.woken: list[str] = []
        self.skipped: list[str] = []
        self.calls = 0
        self.work = None
        caches = {"pods": self.pods, "configmaps": self.maps}
        store = ConsistencyStore(self.api.transport(), caches, self.woken.append, self.skipped.append)
        self.reconciler = CacheConsistentReconciler(store, self)
        for cache in caches.values():
            cache.advance_version("100")

    async def reconcile(self, key: str) -> Result:
        self.calls += 1
        if self.work is not None:
            await self.work()
        return Result()

    async def run(self) -> bool:
        """Whether the key was reconciled and not deferred."""
        self.work = None
        return not (await self.reconciler.reconcile("x")).deferred


@pytest.fixture
def world() -> World:
    return World()


async def test_a_key_waits_until_all_of_its_writes_are_in_the_caches(world):
    async def work():
        await asyncio.gather(*(world.client.create(pod(name)) for name in "ab"))
        await world.client.create(ConfigMap(metadata=ObjectMeta(name="c")))

    world.work = work
    await world.reconciler.reconcile("x")
    assert not await world.run()
    assert not (await world.reconciler.reconcile("y")).deferred
    world.pods.advance_version("101")
    world.maps.advance_version("103")
    assert not await world.run()
    assert world.woken == []
    world.pods.advance_version("102")
    assert world.woken == ["x"]
    assert await world.run()
    assert world.calls == 3
    assert world.skipped == ["pods", "pods"]


async def test_only_waiting_keys_are_woken(world):
    world.work = lambda: world.client.create(pod())
    await world.reconciler.reconcile("x")
    world.pods.advance_version("101")
    assert world.woken == []
    assert await world.run()


async def test_reads_and_other_resources_cause_no_wait(world):
    world.api.put(pod())

    async def work():
        await world.client.get(Pod, "a")
        await world.client.list(Pod)
        await world.client.create(pod("b"), dry_run=True)

    world.pods.advance_version("102")
    world.work = work
    await world.reconciler.reconcile("x")
    assert await world.run()


class Lossy:
    """Sends the requests but loses their answers."""

    def __init__(self, inner, error):
        self.inner = inner
        self.error = error

    async def call(self, request):
        await self.inner.call(request)
        raise self.error


@pytest.mark.parametrize("name", [pytest.param("a", id="named"), pytest.param("", id="named by the server")])
@pytest.mark.parametrize(
    "error",
    [
        pytest.param(ApiError(504, "Timeout", "no answer"), id="time-out"),
        pytest.param(ConnectionFailedError("reset"), id="broken connection"),
        pytest.param(ConnectionResetError("reset"), id="broken socket"),
        pytest.param(asyncio.CancelledError(), id="cancelled"),
    ],
)
async def test_a_write_whose_response_is_lost_is_waited_for(world, name, error):
    lossy = TypedClient(WriteRecordingTransport(Lossy(world.api.transport(), error), lambda: False))
    world.work = lambda: lossy.create(Pod(metadata=ObjectMeta(name=name, generate_name="web-")))
    with pytest.raises(type(error)):
        await world.reconciler.reconcile("x")
    world.api.fail("list", service_unavailable("no leader"))
    with pytest.raises(ApiError, match="no leader"):  # the outcome is still unknown
        await world.run()
    assert not await world.run()
    world.pods.advance_version("101")
    assert world.woken == ["x"]
    assert await world.run()


async def test_a_write_that_no_cache_shows_causes_no_lookup(world):
    """Reviews of rights can't be read, so a question about one would fail for ever."""
    lossy = TypedClient(
        WriteRecordingTransport(Lossy(world.api.transport(), ConnectionFailedError("reset")), lambda: False)
    )
    world.work = lambda: lossy.create(Secret(metadata=ObjectMeta(name="a", namespace="default")))
    with pytest.raises(ConnectionFailedError):
        await world.reconciler.reconcile("x")
    world.api.fail("list", service_unavailable("no leader"))
    assert await world.run()


async def test_a_conflict_waits_for_the_cache_to_catch_up(world):
    old = world.api.put(pod())
    world.api.put(pod())
    world.work = lambda: world.client.update(old)
    with pytest.raises(ApiError, match="modified"):
        await world.reconciler.reconcile("x")
    assert not await world.run()
    world.pods.advance_version("102")
    assert await world.run()


def with_metadata(obj: Pod, **changes: object) -> Pod:
    return replace(obj, metadata=replace(obj.metadata, **changes))


GOING = "2026-01-01T00:00:00Z"


def free(world: World) -> Callable[[], Awaitable[Pod]]:
    """Remove the finalizers of pod a, as the job controller does after counting it."""
    return lambda: world.client.patch(Pod, "a", {"metadata": {"finalizers": None}})


async def test_a_write_to_a_deleted_object_waits_for_the_cache_to_see_the_deletion(world):
    """Otherwise the finalizer would be removed again and again, and the pod counted each time."""
    held = world.api.put(pod())
    world.pods.put(held)
    world.api.remove(held)
    world.work = free(world)
    with pytest.raises(ApiError, match="not found"):
        await world.reconciler.reconcile("x")
    going = with_metadata(held, deletion_timestamp=GOING)
    world.pods.put(going)
    world.pods.advance_version("102")
    assert not await world.run()
    world.pods.remove(going)
    world.pods.advance_version("103")
    assert world.woken == ["x"]
    assert await world.run()


async def test_an_object_is_not_gone_because_something_else_was_not_found(world):
    world.pods.put(world.api.put(pod()))
    world.pods.advance_version("101")
    world.api.fail("patch", ApiError(404, "NotFound", "the server could not find the requested resource"))
    world.work = free(world)
    with pytest.raises(ApiError, match="requested resource"):
        await world.reconciler.reconcile("x")
    assert await world.run()


async def test_removing_the_last_finalizer_of_a_terminating_object_counts_as_its_deletion(world):
    """The answer is the object with the version that the cache already has."""
    held = world.api.put(with_metadata(pod(), finalizers=("a.example/b",), deletion_timestamp=GOING))
    world.pods.put(held)
    world.pods.advance_version("101")
    world.work = free(world)
    await world.reconciler.reconcile("x")
    assert world.api.objects == {}
    assert not await world.run()
    world.pods.remove(held)
    world.pods.advance_version("102")
    assert await world.run()


async def test_an_object_of_the_same_name_that_came_meanwhile_is_not_waited_for(world):
    async def work():
        with pytest.raises(ApiError, match="not found"):
            await free(world)()
        world.pods.put(await world.client.create(pod()))
        world.pods.advance_version("103")

    held = world.api.put(pod())
    world.pods.put(held)
    world.api.remove(held)
    world.work = work
    await world.reconciler.reconcile("x")
    assert await world.run()


async def test_a_deletion_without_a_version_is_seen_when_the_object_goes(world):
    held = world.api.put(pod())
    world.pods.put(held)
    world.work = lambda: world.client.delete(Pod, "a")
    await world.reconciler.reconcile("x")
    world.pods.advance_version("102")  # somebody else's change
    assert not await world.run()
    world.pods.put(with_metadata(held, deletion_timestamp=GOING))
    world.pods.advance_version("103")
    assert world.woken == ["x"]
    assert await world.run()


async def test_a_deletion_whose_response_is_lost_is_waited_for(world):
    held = world.api.put(pod())
    world.pods.put(held)
    lossy = TypedClient(
        WriteRecordingTransport(Lossy(world.api.transport(), ConnectionResetError()), lambda: False)
    )
    world.work = lambda: lossy.delete(Pod, "a")
    with pytest.raises(ConnectionResetError):
        await world.reconciler.reconcile("x")
    assert not await world.run()
    world.pods.remove(held)
    world.pods.advance_version("102")
    assert world.woken == ["x"]
    assert await world.run()


async def test_a_collection_write_causes_no_lookup(world):
    world.api.fail("deletecollection", service_unavailable("no leader"))
    world.work = lambda: world.client.delete_collection(Pod)
    with pytest.raises(ApiError):
        await world.reconciler.reconcile("x")
    assert await world.run()


async def test_a_rejected_write_causes_no_wait(world):
    world.api.fail("create", forbidden("pods", "a", "quota"))
    world.work = lambda: world.client.create(pod())
    with pytest.raises(ApiError):
        await world.reconciler.reconcile("x")
    assert await world.run()
    assert [each.verb for each in world.api.requests] == ["create"]


async def test_a_stopped_client_writes_nothing_more(world):
    world.stopped = True
    await world.client.list(Pod)
    writing = asyncio.get_running_loop().create_task(world.client.create(pod()))
    for _ in range(20):
        await asyncio.sleep(0)
    assert not writing.done()
    writing.cancel()
    with pytest.raises(asyncio.CancelledError):
        await writing
    assert world.api.objects == {}
