"""The controller manager with the core of the real API server."""

import asyncio
import contextlib

import pytest

from kube.actors.controller import AddAfter
from kube.actors.controller_manager import (
    RATE_LIMITERS,
    CheckControllerStateRequest,
    ControllerManager,
    WaitSynced,
    gather_api_calls,
)
from kube.actors.runtime.supervision import Supervision
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.resources import BUILTIN, build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap, Event
from kube.apimachinery.errors import not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.table import install_all_resources
from kube.apiserver.storage.factory import StorageFactory
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import Result, Watch, own_key
from kube.controllers.names import select_enabled_controllers
from kube.store.local import LocalStore, StoreConfig

REVIEWS = {
    (row.group, row.plural): object()
    for row in BUILTIN
    if not row.stored and row.group in ("authentication.k8s.io", "authorization.k8s.io")
}


@pytest.mark.parametrize(
    ("selection", "names"),
    [
        pytest.param(["*"], ("a", "b", "c"), id="all"),
        pytest.param(["*", "-b-controller"], ("a", "c"), id="long-name"),
        pytest.param(["*", "-b"], ("a", "c"), id="all-but-one"),
        pytest.param(["b"], ("b",), id="one"),
        pytest.param(["b", "-b"], (), id="off-wins"),
        pytest.param([], (), id="none"),
    ],
)
def test_the_controller_list_decides_which_controllers_are_enabled(selection, names):
    assert select_enabled_controllers(["a", "b", "c"], selection) == names


@pytest.mark.parametrize("item", ["x", "-x"])
def test_an_unknown_controller_is_an_error(item):
    with pytest.raises(ValueError, match='"x" is not in the list of known controllers'):
        select_enabled_controllers(["a"], [item])


@pytest.mark.parametrize(
    ("name", "first", "longest"),
    [("namespace", 0.005, 60.0), ("job", 1.0, 60.0), ("endpointslice", 1.0, 1000.0)],
)
def test_a_key_that_fails_repeatedly_backs_off(name, first, longest):
    limiter = RATE_LIMITERS[name]()
    waits = [limiter.when("key", attempt * 1000.0) for attempt in range(20)]
    assert (waits[0], waits[-1]) == (first, longest)


def answering(value):
    async def call():
        await asyncio.sleep(0)
        if isinstance(value, BaseException):
            raise value
        return value

    return call


@pytest.mark.parametrize("count", [1, 3])
async def test_gather_returns_api_errors_in_order_with_the_results(count):
    gone = not_found("pods", "p")
    assert await gather_api_calls([answering(gone)] * count) == [gone] * count
    assert await gather_api_calls([answering(1), answering(gone), answering(3)]) == [1, gone, 3]
    assert await gather_api_calls([]) == []


async def test_gather_raises_an_exception_when_all_calls_have_ended():
    done = []

    async def slow():
        for _ in range(5):
            await asyncio.sleep(0)
        done.append(True)

    with pytest.raises(ZeroDivisionError):
        await gather_api_calls([answering(ZeroDivisionError()), slow])
    assert done == [True]


@pytest.fixture
async def system():
    plan = Supervision(backoff=Backoff(initial=0, cap=0))
    async with ActorSystem(clock=SystemClock(), rng=SeededRandom(1), supervision=plan) as system:
        yield system


@pytest.fixture
async def transport(system):
    store = LocalStore(StoreConfig(), system.clock, SeededRandom(2))
    await start_store_member_actors(system, store)
    factory = StorageFactory(store, system.clock)
    registry = Registry(build_builtin_resource_table())
    install_all_resources(registry, factory.storage, reviews=REVIEWS)
    verbs = VerbDispatcher(registry, ALLOW_ALL, AdmissionChain(), clock=system.clock, chance=SeededRandom(3))
    transport = LocalTransport(verbs, UserInfo(username="admin", groups=("system:masters",)))
    yield transport
    await transport.aclose()
    await verbs.aclose()
    await factory.aclose()
    await store.aclose()


class Labeller:
    """Records one event about each ConfigMap, and raises an exception for the first key."""

    name = "labeller"
    workers = 2

    def __init__(self, environment, seen):
        self.environment = environment
        self.seen = seen
        self.lister = environment.listers.lister(ConfigMap)

    def watches(self):
        return (Watch(ConfigMap, own_key),)

    async def reconcile(self, key):
        self.seen.append(key)
        if len(self.seen) == 1:
            raise RuntimeError("the first time")
        found = self.lister.get_by_key(key)
        if found is not None:
            self.environment.recorder.event(found, "Normal", "Seen", f"seen {key}")
        return Result()


async def until(condition):
    for _ in range(5000):
        answer = condition()
        answer = await answer if asyncio.iscoroutine(answer) else answer
        if answer:
            return answer
        await asyncio.sleep(0.001)
    raise AssertionError("never came")


async def test_controllers_handle_existing_and_new_objects_retry_and_record_events(system, transport):
    client = TypedClient(transport)
    await client.create(ConfigMap(metadata=ObjectMeta(name="before")))
    seen = []
    manager = await system.start(
        lambda: ControllerManager(transport, {"labeller": lambda environment: Labeller(environment, seen)}),
        name="manager",
    )
    await manager.ask(WaitSynced(), timeout=5)
    await client.create(ConfigMap(metadata=ObjectMeta(name="after")))
    await until(lambda: sorted(set(seen)) == ["default/after", "default/before"] and len(seen) >= 3)

    async def events():
        found = (await client.list(Event, namespace="default")).items
        return {(event.source.component, event.message) for event in found}

    async def both():
        return len(await events()) == 2

    await until(both)
    assert await events() == {
        ("labeller-controller", "seen default/before"),
        ("labeller-controller", "seen default/after"),
    }
    await system.stop_actor(manager)


async def test_a_change_that_a_controller_fails_to_handle_is_repeated_without_delaying_others(
    system, transport, caplog
):
    client = TypedClient(transport)
    heard, seen = [], []

    class Clumsy(Labeller):
        """Fails twice at events about ``odd``."""

        def watches(self):
            return (Watch(ConfigMap, self.keys),)

        def keys(self, old, new):
            heard.append((old and old.metadata.name, new and new.metadata.name))
            if "odd" in heard[-1] and heard.count(heard[-1]) < 3:
                raise RuntimeError("a bug")
            return own_key(old, new)

    manager = await system.start(
        lambda: ControllerManager(transport, {"clumsy": lambda environment: Clumsy(environment, seen)}),
        name="manager",
    )
    for name in ("odd", "even"):
        await client.create(ConfigMap(metadata=ObjectMeta(name=name)))
    await until(lambda: {"default/odd", "default/even"} <= set(seen))
    assert heard.count((None, "odd")) == 3
    await client.delete(ConfigMap, "odd")
    await until(lambda: heard.count(("odd", None)) == 3)
    assert [info.restarts for info in system.describe() if info.kind == "ControllerActor"] == [0]
    assert {record.exc_info[0] for record in caplog.records if record.exc_info} == {RuntimeError}
    await system.stop_actor(manager)


async def test_controllers_that_are_stopped_write_nothing_more(system, transport):
    """Another process may already have taken over."""
    client = TypedClient(transport)
    begun = []

    class Busy(Labeller):
        """Writes until it is stopped."""

        async def reconcile(self, key):
            while True:
                begun.append(key)
                with contextlib.suppress(Exception):
                    await self.environment.client.patch(ConfigMap, "a", {"data": {"n": str(len(begun))}})

    table = {name: lambda environment: Busy(environment, []) for name in ("one", "other")}
    manager = await system.start(lambda: ControllerManager(transport, table), name="manager")
    await client.create(ConfigMap(metadata=ObjectMeta(name="a")))
    await until(lambda: len(begun) > 20)
    stopping = asyncio.get_running_loop().create_task(system.stop_actor(manager))
    await asyncio.sleep(0)
    at_stop = len(begun)
    held = (await client.get(ConfigMap, "a")).data["n"]
    await asyncio.sleep(0.05)
    assert int((await client.get(ConfigMap, "a")).data["n"]) <= at_stop
    assert int(held) <= at_stop
    await stopping


async def test_a_restarted_controller_knows_the_purpose_of_its_last_writes(system, transport):
    """This also holds if the object is gone by then, because it would otherwise be remembered forever."""
    client = TypedClient(transport)
    begun, seen = asyncio.Event(), []

    class Slow:
        """A controller whose first write gets no answer."""

        async def call(self, request):
            if request.verb == "patch" and not begun.is_set():
                begun.set()
                await asyncio.get_running_loop().create_future()
            return await transport.call(request)

        watch = transport.watch

    class Writer(Labeller):
        async def reconcile(self, key):
            seen.append(key)
            if self.lister.get_by_key(key) is not None:
                await self.environment.client.patch(ConfigMap, "a", {"data": {"b": "c"}})
            return Result()

    manager = await system.start(
        lambda: ControllerManager(Slow(), {"writer": lambda environment: Writer(environment, seen)}),
        name="manager",
    )
    await client.create(ConfigMap(metadata=ObjectMeta(name="a")))
    await begun.wait()
    await client.delete(ConfigMap, "a")
    system.lookup("/manager/writer").tell(AddAfter("default/a", "soon"))  # this makes the actor fail
    await until(lambda: len(seen) == 2)
    assert await manager.ask(CheckControllerStateRequest(), timeout=5) == {}
    await system.stop_actor(manager)


async def test_a_disabled_controller_is_not_created(system, transport):
    def never(_environment):
        raise AssertionError

    seen = []
    table = {"off": never, "labeller": lambda environment: Labeller(environment, seen)}
    manager = await system.start(
        lambda: ControllerManager(transport, table, controllers=["*", "-off"]), name="manager"
    )
    await manager.ask(WaitSynced(), timeout=5)
    await TypedClient(transport).create(ConfigMap(metadata=ObjectMeta(name="a")))
    await until(lambda: seen)
    await system.stop_actor(manager)
