"""The core of an API server with one store member, and nodes whose time moves only when a test advances
it.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from msgspec.structs import replace

from kube.actors.node.kubelet import CompareState, Kubelet
from kube.actors.node.machine import SimulatedNode, SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import (
    Binding,
    Container,
    Event,
    Node,
    ObjectReference,
    Pod,
    PodSpec,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.table import install_resource
from kube.apiserver.storage.factory import StorageFactory
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, SystemClock
from kube.client.event_broadcaster import EventBroadcaster
from kube.kubelet.config import KubeletConfig
from kube.sdk.client import Client
from kube.store.local import LocalStore, StoreConfig
from tests.apiserver.strategies import strategy_of
from tests.clock import FakeClock
from tests.counts import restoring_counts
from tests.leftovers import assert_store_released, leaving_nothing
from tests.simulation.cluster.connection import Connection
from tests.simulation.trace import Trace

RESOURCES = (
    ("", "pods"),
    ("", "nodes"),
    ("", "events"),
    ("", "configmaps"),
    ("", "secrets"),
    ("", "persistentvolumeclaims"),
    ("coordination.k8s.io", "leases"),
)
ADMIN = UserInfo(username="admin", groups=("system:masters",))


class World:
    """``clock`` is the nodes' clock. The API server uses the host's time."""

    def __init__(
        self, client: Client, system: ActorSystem, clock: Clock, broadcaster: EventBroadcaster
    ) -> None:
        self.client = client
        self.system = system
        self.clock = clock
        self.broadcaster = broadcaster
        self.nodes = SimulatedNodes(client, broadcaster, SeededRandom(6))

    def node(self, name: str = "node-0", **changes: Any) -> SimulatedNode:
        config = KubeletConfig(node_name=name, node_ip="10.0.0.1", pod_cidr="10.244.0.0/20", **changes)
        return self.nodes.create_node(config)

    def connect(self) -> Connection:
        """Nodes that are created from now on get a connection that can have faults."""
        trace = Trace(asyncio.get_running_loop().time)
        line = Connection(self.client.transport, "nodes", SeededRandom(9), trace)
        self.nodes = SimulatedNodes(
            Client(line, resources=build_builtin_resource_table()), self.broadcaster, SeededRandom(6)
        )
        return line

    async def create(
        self, name: str, *containers: Container, node: str = "node-0", annotations: Any = None, **spec: Any
    ) -> Pod:
        """Creates a pod and binds it like a scheduler."""
        pod = Pod(
            metadata=ObjectMeta(
                name=name,
                namespace="default",
                annotations={f"sim.kube-actors.dev/{k}": v for k, v in (annotations or {}).items()},
            ),
            spec=PodSpec(containers=containers or (Container(name="web", image="web:1"),), **spec),
        )
        created = await self.client.create(pod)
        target = ObjectReference(kind="Node", name=node)
        await self.client.bind(Binding(metadata=ObjectMeta(name=name, namespace="default"), target=target))
        return created

    async def until(self, name: str, predicate: Callable[[Pod], bool]) -> Pod:
        return await self.client.wait_for(Pod, name, predicate, timeout=10.0)

    async def running(self, name: str) -> Pod:
        return await self.until(name, lambda pod: pod.status.phase == "Running")

    async def pod(self, name: str) -> Pod:
        return await self.client.get(Pod, name)

    async def advance(self, seconds: float) -> None:
        """Advance the time, and wait for everything that is then due."""
        await self.settle()
        assert isinstance(self.clock, FakeClock)
        self.clock.advance(seconds)
        await self.settle()

    async def settle(self) -> None:
        for _ in range(100):
            await asyncio.sleep(0)

    async def events(self, name: str) -> list[tuple[str, str]]:
        """The reasons and messages of the events, in their order."""
        await self.broadcaster.flush()
        found = await self.client.list(Event, field_selector=f"involvedObject.name={name}")
        ordered = sorted(found.items, key=lambda event: event.metadata.name)
        return [(event.reason, event.message) for event in ordered]

    def kubelet(self, node: SimulatedNode) -> Kubelet:
        """The actor itself, for states that only a bug can cause."""
        return next(cell.actor for cell in self.system.walk_cells() if cell.ref is node.ref)

    async def crash(self, node: SimulatedNode) -> None:
        """Make the kubelet crash, and wait for its restart."""

        async def fail() -> None:
            raise RuntimeError("a bug of the kubelet itself")

        self.kubelet(node).start(fail(), "crash")
        for _ in range(3):
            await self.advance(1)

    async def differences(self, node: SimulatedNode, *pods: Pod) -> list[str]:
        """The differences between the kubelet's records and these pods, by default the API server's."""
        assert node.ref is not None
        return await node.ref.ask(CompareState(pods or (await self.client.list(Pod)).items), timeout=5)

    async def get_node(self, name: str = "node-0") -> Node:
        return await self.client.get(Node, name)

    async def label_node(self, **labels: str) -> None:
        node = await self.get_node()
        metadata = replace(node.metadata, labels={**node.metadata.labels, **labels})
        await self.client.update(replace(node, metadata=metadata))


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    clock, table = SystemClock(), build_builtin_resource_table()
    async with leaving_nothing(), ActorSystem(clock=clock, rng=SeededRandom(7)) as system:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        factory = StorageFactory(store, clock)
        registry = Registry(table)
        for group, plural in RESOURCES:
            row = table.get(group, "v1", plural)
            assert row is not None
            install_resource(registry, row, factory.storage, strategy_of(row))
        verbs = VerbDispatcher(registry, ALLOW_ALL, AdmissionChain(), clock=clock, chance=SeededRandom(3))
        client = Client(LocalTransport(verbs, ADMIN), resources=table)
        async with restoring_counts(), client:
            yield client
        await verbs.aclose()
        await factory.aclose()
        assert_store_released(store)
        await store.aclose()


@pytest.fixture
def clock() -> Clock:
    return FakeClock()


@pytest.fixture
async def world(client: Client, clock: Clock) -> AsyncIterator[World]:
    broadcaster = EventBroadcaster(client, clock, SeededRandom(4))
    async with ActorSystem(clock=clock, rng=SeededRandom(5)) as system:
        yield World(client, system, clock, broadcaster)
    await broadcaster.aclose()
