"""The actor that enforces NetworkPolicies, with a real API server and a kernel that records what it gets."""

import asyncio
from contextlib import asynccontextmanager
from functools import partial
from math import inf
from types import SimpleNamespace

import pytest

from kube import Cluster
from kube.actors.network.policies import NOT_ENFORCED, ApplyPodPolicyRequest, NetworkPolicyEnforcer
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Event
from kube.api.types.networking_v1 import NetworkPolicy
from kube.base.clock import LoopClock
from kube.cri.interface import RuntimeServiceError
from tests.cri.network.objects import pod, policy
from tests.cri.programs.workloads import build_pod
from tests.logs import list_problems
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


async def test_unenforced_policies_are_reported_and_their_pods_do_not_start(world):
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


on_virtual_time = pytest.mark.kube_simulation(seeds=1, patch=False, nodes=0)


@asynccontextmanager
async def enforce(client, load, recorder=None):
    async with ActorSystem(clock=LoopClock(0)) as system:
        make = partial(NetworkPolicyEnforcer, client.transport, "node-1", load, recorder=recorder)
        yield await system.start(make, name="network-policies")


@on_virtual_time
async def test_a_pod_is_isolated_from_its_start_until_its_deletion(kube_cluster):
    client, kernel = kube_cluster.client, Kernel()

    async def load_slowly(commands):
        await asyncio.sleep(1)
        await kernel.load(commands)

    await client.create(policy("all"))
    web = await client.create(build_pod(spec={"nodeName": "node-1"}))
    async with enforce(client, load_slowly) as actor:
        await actor.ask(ApplyPodPolicyRequest(web, ("10.0.0.3",)), timeout=5)
        assert "10.0.0.3 : goto" in kernel.commands.pop()
        await client.patch("pod", "web", {"metadata": {"annotations": {"changed": "yes"}}})
        await asyncio.sleep(2)
        assert kernel.commands == []

        kube_cluster.faults.fail(verb="list", optional=True)
        for name in ("second", "third"):
            await client.create(policy(name))
            await asyncio.sleep(0.1)
        await client.delete("pod/web", grace_period_seconds=0)
        await asyncio.sleep(3)
        assert "delete element inet kube-network-policies ingress-ip { 10.0.0.3 }" in kernel.commands[-1]
        assert "delete table" not in "".join(kernel.commands)


@on_virtual_time
async def test_a_failure_is_logged_once_and_retried_until_stale_rules_are_gone(kube_cluster, caplog):
    client, kernel = kube_cluster.client, Kernel()
    kernel.refusals = inf
    await client.create(policy("all"))
    async with enforce(client, kernel.load):
        await asyncio.sleep(5)
        kernel.refusals = 0
        await asyncio.sleep(10)
        assert "ingress/default/all" in kernel.commands[-1]
        (message,) = list_problems(caplog.records)
        assert "NetworkPolicies are not enforced" in message
        kernel.refusals = 1
        await client.delete(NetworkPolicy, "all")
        await asyncio.sleep(5)
        assert "ingress/default/all" not in kernel.commands[-1]


@on_virtual_time
async def test_a_policy_gets_one_warning_for_each_retry_however_many_pods_start(kube_cluster):
    kernel, events = Kernel(), []
    kernel.refusals = inf
    await kube_cluster.client.create(policy("web", {"app": "web"}))
    async with enforce(
        kube_cluster.client, kernel.load, SimpleNamespace(event=lambda *each: events.append(each))
    ) as actor:
        for name in "abc":
            await actor.ask(ApplyPodPolicyRequest(pod(name), ()), timeout=0.1)
        await asyncio.sleep(2.5)
        assert len(events) == 2


@on_virtual_time
async def test_a_pod_that_was_replaced_while_the_watch_was_down_loses_its_rules(kube_cluster):
    client, kernel, manifest = kube_cluster.client, Kernel(), build_pod(spec={"nodeName": "node-1"})
    await client.create(policy("all"))
    async with enforce(client, kernel.load) as actor:
        await actor.ask(ApplyPodPolicyRequest(await client.create(manifest), ("10.0.0.3",)), timeout=5)
        await asyncio.sleep(1)
        with kube_cluster.faults.fail(verb="list"), kube_cluster.faults.expire_watches(resource="pods"):
            await asyncio.sleep(1)
            await client.delete("pod/web", grace_period_seconds=0)
            await client.create(manifest)
        await asyncio.sleep(10)
        assert "delete element inet kube-network-policies ingress-ip { 10.0.0.3 }" in kernel.commands[-1]
