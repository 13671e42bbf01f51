"""A node is not given up because the controller's cache of leases is behind. Minutes pass in virtual time."""

import asyncio

from kube import Cluster
from kube.api.types.core_v1 import Event, Node
from kube.apimachinery.meta.accessor import find_condition
from kube.base.clock import LoopClock
from kube.cluster.plan import ClusterExtensions
from kube.simulation.loop import run


class Deaf:
    """A sink that gets no events after the first seconds."""

    def __init__(self, sink):
        self._sink, self._until = sink, asyncio.get_running_loop().time() + 5
        self.closed = sink.closed

    def deliver(self, events):
        return asyncio.get_running_loop().time() > self._until or self._sink.deliver(events)


class WithoutLeases:
    def __init__(self, inner):
        self._inner = inner

    async def watch(self, request, sink):
        return await self._inner.watch(request, Deaf(sink) if request.resource.plural == "leases" else sink)

    def __getattr__(self, name):
        return getattr(self._inner, name)


STALE = ClusterExtensions(wrap_transport=lambda _component, _user, transport: WithoutLeases(transport))


def test_the_server_is_asked_before_a_node_is_given_up():
    async def main():
        async with Cluster(extensions=STALE, nodes=1, replicas=1, seed=1, clock=LoopClock(1.7e9)) as cluster:
            client = cluster.client
            await asyncio.sleep(200)
            assert "NodeNotReady" not in [event.reason for event in (await client.list(Event)).items]
            (node,) = (await client.list(Node)).items
            await cluster.kill_node(node.metadata.name)
            await client.wait_for(
                Node,
                node.metadata.name,
                lambda found: find_condition(found.status.conditions, "Ready").status == "Unknown",
                timeout=200,
            )

    run(main())
