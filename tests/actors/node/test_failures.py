"""Simulated nodes fail and return: what users see of them."""

from collections.abc import Callable, Coroutine
from functools import wraps

import pytest

from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.api.resources.extension import NODE_METRICS
from kube.api.types.core_v1 import Container, Node, Pod, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.cluster.cluster import Cluster
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_failures import NodeFailure
from kube.kubelet.simulated.node_groups import NodeGroup
from kube.simulation.loop import run
from tests.cri.programs.workloads import build_deployment


def virtual(test: Callable[..., Coroutine[None, None, None]]) -> Callable[..., None]:
    """Runs a test in virtual time."""

    @wraps(test)
    def wrapped() -> None:
        run(test())

    return wrapped


def cluster(*failures: NodeFailure, nodes: int = 2) -> Cluster:
    simulation = ClusterScript(nodes=(NodeGroup(count=nodes),), failures=failures)
    return Cluster(simulation=simulation, seed=1, clock=LoopClock(1_700_000_000.0))


def unready(node: Node) -> bool:
    return not is_node_ready(node)


async def started_pod(cluster: Cluster, name: str = "web", node: str = "node-0") -> Pod:
    spec = PodSpec(containers=(Container(name="main", image="nginx"),), node_name=node)
    await cluster.client.create(Pod(metadata=ObjectMeta(name=name, namespace="default"), spec=spec))
    return await cluster.client.wait_for(Pod, name, is_pod_ready, timeout=60)


async def measured(cluster: Cluster) -> list[str]:
    return [each.metadata.name for each in (await cluster.reader.list(NODE_METRICS)).items]


@virtual
async def test_a_node_partition_follows_its_schedule():
    plan = NodeFailure(kind="partition", node="node-0", at="1m", duration="3m")
    async with cluster(plan) as whole:
        client, clock = whole.client, whole.system.clock
        began, pod = clock.monotonic(), await started_pod(whole)
        lost = await client.wait_for(Node, "node-0", unready, timeout=300)
        assert 100 < clock.monotonic() - began < 130
        assert next(each for each in lost.status.conditions if each.type == "Ready").status == "Unknown"
        assert await measured(whole) == ["node-1"]
        await client.wait_for(Node, "node-0", is_node_ready, timeout=300)
        assert 240 <= clock.monotonic() - began < 255
        again = await client.wait_for(Pod, "web", is_pod_ready, timeout=60)
        assert (
            again.status.container_statuses[0].container_id == pod.status.container_statuses[0].container_id
        )
        assert await measured(whole) == ["node-0", "node-1"]


@virtual
async def test_a_power_failure_ends_containers():
    async with cluster() as whole:
        client = whole.client
        await started_pod(whole)
        await whole.fail_node("node-0")
        await whole.fail_node("node-0")
        await client.wait_for(Node, "node-0", unready, timeout=300)
        await whole.repair_node("node-0", "power")
        assert await measured(whole) == ["node-1"]
        await whole.repair_node("node-0")
        await client.wait_for(Node, "node-0", is_node_ready, timeout=300)
        pod = await client.wait_for(Pod, "web", is_pod_ready, timeout=60)
        assert pod.status.container_statuses[0].restart_count == 1
        await whole.repair_node("node-0")
        with pytest.raises(KeyError):
            await whole.fail_node("node-7")


@virtual
async def test_a_slow_node_is_still_slow_after_a_power_failure():
    async with cluster() as whole:
        await whole.fail_node("node-0", "slow", delay=5)
        await whole.fail_node("node-0")
        await whole.repair_node("node-0", "power")
        began = whole.system.clock.monotonic()
        await started_pod(whole)
        assert whole.system.clock.monotonic() - began > 5


@virtual
async def test_a_repair_without_a_kind_ends_failures_of_every_kind():
    async with cluster() as whole:
        for kind in ("partition", "partition", "heartbeats"):
            await whole.fail_node("node-0", kind)
        await whole.repair_node("node-0", "power")
        await whole.client.wait_for(Node, "node-0", unready, timeout=300)
        await whole.repair_node("node-0")
        await whole.client.wait_for(Node, "node-0", is_node_ready, timeout=300)


@virtual
async def test_a_repair_also_ends_the_failures_beside_a_power_failure():
    async with cluster() as whole:
        for kind in ("partition", "power", "power"):
            await whole.fail_node("node-0", kind)
        await whole.repair_node("node-0")
        assert await measured(whole) == ["node-0", "node-1"]


@virtual
async def test_failures_end_with_their_machine():
    async with cluster() as whole:
        config = whole.nodes["node-0"].config
        await whole.fail_node("node-0")
        await whole.kill_node("node-0")
        await whole.add_node(config)
        await whole.repair_node("node-0")  # this machine has not failed
        await whole.fail_node("node-0")
        await whole.client.wait_for(Node, "node-0", unready, timeout=300)


@virtual
async def test_without_heartbeats_pods_still_start():
    async with cluster() as whole:
        await whole.fail_node("node-0", "heartbeats")
        await whole.client.wait_for(Node, "node-0", unready, timeout=300)
        spec = PodSpec(containers=(Container(name="main", image="nginx"),), node_name="node-0")
        await whole.client.create(Pod(metadata=ObjectMeta(name="late", namespace="default"), spec=spec))
        await whole.client.wait_for(Pod, "late", lambda pod: pod.status.phase == "Running", timeout=60)
        await whole.repair_node("node-0", "heartbeats")
        await whole.client.wait_for(Node, "node-0", is_node_ready, timeout=60)


@virtual
async def test_a_slow_node_starts_pods_late():
    async with cluster() as whole:
        clock = whole.system.clock
        await whole.fail_node("node-0", "slow", delay=5)
        began = clock.monotonic()
        await started_pod(whole, "here", "node-1")
        assert clock.monotonic() - began < 1
        await started_pod(whole, "there")
        assert clock.monotonic() - began >= 10


@virtual
async def test_a_killed_node_can_not_be_asked():
    async with cluster() as whole:
        await started_pod(whole)
        await whole.kill_node("node-0")
        assert await measured(whole) == ["node-1"]


@virtual
async def test_a_deleted_node_that_returns_does_not_take_the_pod_cidr_of_another():
    async with cluster() as whole:
        client = whole.client
        before = (await client.get(Node, "node-0")).spec.pod_cidr
        assert before == "10.244.0.0/24"
        await whole.fail_node("node-0")
        await client.delete(Node, "node-0")
        await client.create(Node(metadata=ObjectMeta(name="new")))
        found = await client.wait_for(Node, "new", lambda node: bool(node.spec.pod_cidr), timeout=30)
        assert found.spec.pod_cidr == before
        await whole.repair_node("node-0")
        returned = await client.wait_for(Node, "node-0", is_node_ready, timeout=60)
        assert returned.spec.pod_cidr not in ("", before)


@virtual
async def test_the_pods_of_a_killed_node_can_be_evicted_at_once_and_the_node_repaired():
    async with cluster() as whole:
        client, labels = whole.client, {"app": "db"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": "db"}]}}
        spec = {"selector": {"matchLabels": labels}, "template": template}
        await client.apply(
            {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
        )
        first = (await client.wait_for(Pod, "db-0", "Ready")).spec.node_name
        await whole.kill_node(first, evict=True)
        await client.wait_for(Pod, "db-0", lambda pod: pod.spec.node_name not in ("", first), timeout=5)
        await client.wait_for(Node, first, unready, timeout=300)
        await whole.repair_node(first)
        await client.wait_for(Node, first, lambda node: is_node_ready(node) and not node.spec.taints)
        await started_pod(whole, "again", first)


async def test_a_deployment_is_no_longer_ready_when_its_only_node_has_been_evicted():
    async with Cluster(nodes=1, manifests=build_deployment(1)) as whole:
        await whole.client.wait_for("deployment/web")
        await whole.kill_node("node-0", evict=True)
        assert not (await whole.client.get("deployment/web")).status.ready_replicas


@virtual
async def test_the_health_check_names_a_failure_only_until_it_ends():
    async with cluster(nodes=1) as whole:
        await whole.fail_node("node-0", "heartbeats")
        assert "injected failure" in str(await whole.health())
        await whole.repair_node("node-0", "heartbeats")
        assert "injected failure" not in str(await whole.health())
