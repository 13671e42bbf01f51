"""The actor that enforces NetworkPolicies, with a real API server and a kernel that records what it gets."""

import asyncio
from functools import partial
from math import inf

import pytest

from kube import Cluster
from kube.actors.network.policies import NOT_ENFORCED, ApplyPodPolicyRequest, NetworkPolicyEnforcer
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Event
from kube.api.types.networking_v1 import NetworkPolicy
from kube.cri.interface import RuntimeServiceError
from tests.cri.network.objects import pod, policy
from tests.store.waiting import until


class Kernel:
    def __init__(self):
        self.commands = []
        self.refusals = 0

    async def load(self, commands):
        if self.refusals:
            self.refusals -= 1
            raise RuntimeServiceError("the kernel is busy")
        self.commands.append(commands)


@pytest.fixture
async def world():
    kernel = Kernel()
    async with Cluster(nodes=1) as cluster, ActorSystem() as system:
        recorder = cluster.nodes["node-0"].nodes.broadcaster.recorder("network-policies", "node-1")
        make = partial(
            NetworkPolicyEnforcer, cluster.client.transport, "node-1", kernel.load, recorder=recorder
        )
        yield cluster.client, kernel, await system.start(make, name="network-policies")


async def test_a_pod_waits_for_its_rules(world):
    client, kernel, actor = world
    await until(lambda: kernel.commands)
    (first,) = kernel.commands
    assert first.startswith("add table inet kube-network-policies\ndelete table")
    await actor.ask(ApplyPodPolicyRequest(pod("free"), ("10.0.0.2",)), timeout=10)
    assert kernel.commands == [first]
    await client.create(policy("all"))
    await until(lambda: "add chain inet kube-network-policies ingress/default/all" in kernel.commands[-1])
    await actor.ask(ApplyPodPolicyRequest(pod("web"), ("10.0.0.3",)), timeout=10)
    assert "{ 10.0.0.3 : goto ingress-pod/default/web }" in kernel.commands[-1]
    assert "10.0.0.2" not in "".join(kernel.commands)
    await client.delete(NetworkPolicy, "all", namespace="default")
    await until(
        lambda: "delete element inet kube-network-policies ingress-ip { 10.0.0.3 }" in kernel.commands[-1]
    )


@pytest.mark.long
async def test_rules_that_the_kernel_refuses_are_loaded_again(world):
    client, kernel, _ = world
    await until(lambda: kernel.commands)
    kernel.refusals = 1
    await client.create(policy("all"))
    await until(lambda: len(kernel.commands) > 1)
    assert kernel.commands[-1].startswith("add table")
    assert "ingress/default/all" in kernel.commands[-1]


async def test_policies_that_are_not_enforced_say_so_and_their_pods_do_not_start(world):
    client, kernel, actor = world
    kernel.refusals = inf
    await client.create(policy("web", {"app": "web"}))
    await client.create(policy("db", {"app": "db"}))
    async with asyncio.timeout(30):
        while len(events := (await client.list(Event, field_selector=f"reason={NOT_ENFORCED}")).items) < 2:  # noqa: ASYNC110  # their names are unknown
            await asyncio.sleep(0.01)
    text = "The node node-1 can't enforce network policies: the kernel is busy"
    found = {
        (each.involved_object.kind, each.involved_object.name, each.type, each.message) for each in events
    }
    assert found == {("NetworkPolicy", name, "Warning", text) for name in ("web", "db")}
    with pytest.raises(RuntimeServiceError, match="the kernel is busy"):
        await actor.ask(ApplyPodPolicyRequest(pod("web", app="web"), ("10.0.0.2",)), timeout=10)
    await actor.ask(ApplyPodPolicyRequest(pod("free"), ("10.0.0.3",)), timeout=10)
