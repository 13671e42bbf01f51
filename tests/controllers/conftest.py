"""A store, an API server core with every resource, and the controllers that a test asks for. There is no
kubelet and no scheduler: the test sets what they would.
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube.actors.controller_manager import CheckControllerStateRequest, ControllerManager
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.helpers.nodes import ATTACH_DETACH_ANNOTATION
from kube.api.resources import BUILTIN, build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import (
    Event,
    Namespace,
    Node,
    NodeCondition,
    NodeSpec,
    NodeStatus,
    Pod,
    PodCondition,
)
from kube.apimachinery.errors import ApiError, ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.table import install_all_resources
from kube.apiserver.storage.factory import StorageFactory
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.typed import TypedClient
from kube.controllers.initializers import INITIALIZERS
from kube.simulation.loop import run
from kube.store.local import LocalStore, StoreConfig
from tests import decoys
from tests.counts import restoring_counts
from tests.leftovers import assert_store_released, leaving_nothing

sys.path.append(str(Path(__file__).parent))

TURNS = 5_000
"""Of the loop, after which a condition that does not come is given up."""

REVIEWS = {
    (row.group, row.plural): object()
    for row in BUILTIN
    if not row.stored and row.group in ("authentication.k8s.io", "authorization.k8s.io")
}


class SteppedClock(SystemClock):
    """The host's clock, with a wall time that a test moves forward."""

    def __init__(self) -> None:
        super().__init__()
        self.ahead = 0.0

    def now(self) -> float:
        return super().now() + self.ahead


class Cluster:
    def __init__(
        self, system: ActorSystem, client: TypedClient, clock: SteppedClock, transport: LocalTransport
    ) -> None:
        """``client`` is the test's, which adds decoys. The controllers use ``transport``."""
        self.transport = transport
        self.system = system
        self.client = client
        self.clock = clock
        self.managers: list[Ref[Any]] = []

    def run(self, *names: str) -> None:
        """Start these controllers, in one manager."""
        make = partial(ControllerManager, self.transport, INITIALIZERS, controllers=names)
        self.managers.append(self.system.spawn(make, name="controller-manager"))

    async def aclose(self) -> None:
        """Stops the controllers before the server, so that they no longer call it."""
        for manager in self.managers:
            await self.system.stop_actor(manager)

    async def remembers_what_is_there(self) -> None:
        """Waits until all controllers are idle, and checks that each has the same state as a newly started
        one.
        """
        found: dict[str, list[str]] = {}

        async def nothing() -> bool:
            nonlocal found
            found = {}
            for manager in self.managers:
                found |= await manager.ask(CheckControllerStateRequest(), timeout=10)
            return not found

        try:
            await self.until(nothing)
        except AssertionError:
            raise AssertionError(f"left over: {found}") from None

    async def until(self, condition: Callable[[], Any], what: str = "") -> Any:
        """The result of the condition, which may be awaitable, as soon as it is true."""
        for turn in range(TURNS):
            answer = await condition()
            if answer:
                return answer
            await asyncio.sleep(0 if turn < 200 else 0.001)
        raise AssertionError(f"never came: {what or condition}")

    async def pods(self, selector: str = "") -> tuple[Pod, ...]:
        """Those that are not being deleted."""
        found = await self.client.list(Pod, namespace="default", label_selector=selector)
        return tuple(pod for pod in found.items if pod.metadata.deletion_timestamp is None)

    async def pods_become(self, count: int, selector: str = "") -> tuple[Pod, ...]:
        async def enough() -> tuple[Pod, ...] | bool:
            pods = await self.pods(selector)
            return len(pods) == count and (pods or True)

        found = await self.until(enough, f"{count} pods")
        return () if found is True else found

    async def set_pod(self, pod: Pod, **status: Any) -> Pod:
        while True:  # a controller may write between the two
            pod = await self.client.get(Pod, pod.metadata.name, namespace=pod.metadata.namespace)
            try:
                return await self.client.update_status(replace(pod, status=replace(pod.status, **status)))
            except ApiError as error:
                if not is_conflict(error):
                    raise

    async def ready(self, pod: Pod) -> Pod:
        now = time_from_unix_seconds(self.clock.now())
        condition = PodCondition(type="Ready", status="True", last_transition_time=now)
        return await self.set_pod(pod, phase="Running", conditions=(condition,))

    async def all_ready(self, selector: str = "") -> None:
        for pod in await self.pods(selector):
            if not pod.status.conditions:
                with ignoring_errors(is_not_found):  # a rollout may delete it meanwhile
                    await self.ready(pod)

    async def events(self) -> list[tuple[str, str, str]]:
        """Type, reason and message, of all that was said."""
        found = await self.client.list(Event, namespace="default")
        return [(event.type, event.reason, event.message) for event in found.items]

    async def said(self, reason: str, message: str) -> None:
        async def it() -> bool:
            return any(event[1:] == (reason, message) for event in await self.events())

        await self.until(it, f"{reason}: {message}, only {await self.events()}")

    async def node(self, name: str, **spec: Any) -> Node:
        status = NodeStatus(conditions=(NodeCondition(type="Ready", status="True"),))
        metadata = ObjectMeta(name=name, annotations={ATTACH_DETACH_ANNOTATION: "true"})
        node = Node(metadata=metadata, spec=NodeSpec(**spec))
        return await self.client.update_status(replace(await self.client.create(node), status=status))


@pytest.fixture
def clock() -> SteppedClock:
    return SteppedClock()


@pytest.fixture
async def cluster(request: pytest.FixtureRequest, clock: SteppedClock) -> AsyncIterator[Cluster]:
    async with _running(clock, has_decoys="no_decoys" not in request.keywords) as cluster:
        yield cluster


def virtual(test: Callable[[Cluster], Awaitable[None]]) -> Callable[[], None]:
    """Runs a test of ``cluster`` on virtual time, where a busy machine can't make a heartbeat late."""

    async def main() -> None:
        async with _running(SteppedClock()) as cluster:
            await test(cluster)

    def wrapped() -> None:
        run(main())

    return wrapped


@asynccontextmanager
async def _running(clock: SteppedClock, *, has_decoys: bool = True) -> AsyncIterator[Cluster]:
    chance = SeededRandom(7)
    async with leaving_nothing(), ActorSystem(clock=clock, rng=chance) as system:
        store = LocalStore(StoreConfig(), clock, chance.fork("store"))
        await start_store_member_actors(system, store)
        factory = StorageFactory(store, clock)
        table = build_builtin_resource_table()
        registry = Registry(table)
        stores = install_all_resources(registry, factory.storage, reviews=REVIEWS)
        verbs = VerbDispatcher(registry, ALLOW_ALL, AdmissionChain(), clock=clock, chance=chance.fork("api"))
        transport = LocalTransport(verbs, UserInfo(username="admin", groups=("system:masters",)))
        client = TypedClient(transport)
        await client.create(Namespace(metadata=ObjectMeta(name="default")))
        await client.create(Namespace(metadata=ObjectMeta(name=decoys.NAMESPACE)))
        if has_decoys:
            client = TypedClient(decoys.DecoyTransport(transport, stores))
        cluster = Cluster(system, client, clock, transport)
        async with restoring_counts():
            yield cluster
            await cluster.remembers_what_is_there()
            await cluster.aclose()
            await transport.aclose()
        await verbs.aclose()
        await factory.aclose()
        assert_store_released(store)
        await store.aclose()
