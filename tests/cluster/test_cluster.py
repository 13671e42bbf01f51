"""A cluster inside a program: it starts, works, and leaves nothing behind."""

import asyncio
import gc
import inspect
import logging
import os
import signal
import socket
import threading
import time
import warnings
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.core_v1 import (
    ConfigMap,
    Container,
    Event,
    Namespace,
    Node,
    Pod,
    PodSpec,
    PodTemplateSpec,
    Toleration,
)
from kube.api.types.rbac_v1 import ClusterRole
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apiserver.server import ListenError
from kube.base.clock import LoopClock
from kube.cluster.config import ClusterConfig
from kube.store.kv import prefix_end
from tests.store.waiting import slept


def deployment(name: str, replicas: int) -> Deployment:
    labels = {"app": name}
    pod = PodSpec(containers=(Container(name="web", image="nginx"),))
    template = PodTemplateSpec(metadata=ObjectMeta(labels=labels), spec=pod)
    spec = DeploymentSpec(replicas=replicas, selector=LabelSelector(match_labels=labels), template=template)
    return Deployment(metadata=ObjectMeta(name=name), spec=spec)


def impatient(name: str, replicas: int) -> Deployment:
    """Like ``deployment``, but its pods do not tolerate a lost node at all."""
    made = deployment(name, replicas)
    at_once = tuple(
        Toleration(
            key=f"node.kubernetes.io/{why}", operator="Exists", effect="NoExecute", toleration_seconds=0
        )
        for why in ("not-ready", "unreachable")
    )
    template = made.spec.template
    template = replace(template, spec=replace(template.spec, tolerations=at_once))
    return replace(made, spec=replace(made.spec, template=template))


async def test_after_the_start_everything_is_ready() -> None:
    async with Cluster(nodes=3) as cluster:
        nodes = (await cluster.client.list(Node)).items
        assert [node.metadata.name for node in nodes] == ["node-0", "node-1", "node-2"]
        assert all(
            any(c.type == "Ready" and c.status == "True" for c in node.status.conditions) for node in nodes
        )


async def test_the_first_nodes_are_usable_with_their_first_write() -> None:
    """So a start with thousands of nodes takes seconds."""
    async with Cluster(nodes=3) as cluster:
        prefix = b"/registry/minions/"
        found = await cluster.store.range(prefix, prefix_end(prefix))
        assert [each.version for each in found.kvs] == [1, 1, 1]


async def test_after_the_start_pods_can_be_created_and_bound() -> None:
    async with Cluster(nodes=2) as cluster:
        assert not any(node.spec.taints for node in (await cluster.client.list(Node)).items)
        for number in range(3):
            pod = Pod(
                metadata=ObjectMeta(name=f"pod-{number}", namespace=("default", "kube-system")[number % 2]),
                spec=PodSpec(containers=(Container(name="web", image="nginx"),)),
            )
            await cluster.client.create(pod)
        for number in range(3):
            await cluster.client.wait_for(
                Pod,
                f"pod-{number}",
                lambda pod: pod.status.phase == "Running",
                namespace=("default", "kube-system")[number % 2],
            )
        events = (await cluster.client.list(Event)).items
        assert not [event.message for event in events if event.type == "Warning"]


async def test_after_the_start_the_default_roles_exist() -> None:
    async with Cluster(nodes=0) as cluster:
        roles = (await cluster.client.list(ClusterRole)).items
        assert {"cluster-admin", "view", "system:kube-scheduler"} <= {role.metadata.name for role in roles}


@pytest.mark.parametrize("replicas", [1, 3, 5])
async def test_a_deployment_runs(replicas: int) -> None:
    async with Cluster(nodes=2, replicas=replicas, detect_mutations=True) as cluster:
        await cluster.client.create(deployment("web", 4))
        await cluster.client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 4)
        pods = (await cluster.client.list(Pod)).items
        assert {pod.status.phase for pod in pods} == {"Running"}
        assert len({pod.status.pod_ip for pod in pods}) == 4


async def test_stopping_the_leader_loses_nothing() -> None:
    async with Cluster(nodes=1, replicas=3) as cluster:
        client = cluster.client
        await client.create(ConfigMap(metadata=ObjectMeta(name="before")))
        leader = (await cluster.store.status()).leader
        ref = cluster.system.lookup(f"/store-{leader}")
        assert ref is not None
        stopped = slept()
        await cluster.system.stop_actor(ref)
        await client.create(ConfigMap(metadata=ObjectMeta(name="after")))
        assert slept() - stopped < 1.0
        names = [found.metadata.name for found in (await client.list(ConfigMap, namespace="default")).items]
        assert "before" in names
        assert "after" in names
        assert (await cluster.store.status()).leader not in (0, leader)


async def test_the_pods_of_a_dead_node_are_replaced_on_others() -> None:
    async with Cluster(nodes=3, node_monitor_period=0.1, node_monitor_grace_period=1.0) as cluster:
        client = cluster.client
        await client.create(impatient("web", 6))
        await client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 6)
        killed = (await client.list(Pod)).items[0].spec.node_name
        await cluster.kill_node(killed)
        await client.wait_for(
            Node,
            killed,
            lambda node: any(taint.key == "node.kubernetes.io/unreachable" for taint in node.spec.taints),
        )
        elsewhere: dict[str, bool] = {}
        async with asyncio.timeout(30), client.watch(Pod, namespace="default") as events:
            async for event in events:
                pod = event.object
                elsewhere[pod.metadata.name] = is_pod_ready(pod) and pod.spec.node_name != killed
                if sum(elsewhere.values()) == 6:
                    break
        await client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 6)


async def test_two_clusters_in_one_process_are_independent() -> None:
    async with Cluster() as one, Cluster() as other:
        await one.client.create(ConfigMap(metadata=ObjectMeta(name="mine")))
        names = [
            found.metadata.name for found in (await other.client.list(ConfigMap, namespace="default")).items
        ]
        assert "mine" not in names


def open_files() -> int:
    folder = Path("/proc/self/fd")
    return len(list(folder.iterdir())) if folder.exists() else 0


@pytest.mark.long
async def test_many_clusters_in_sequence_leak_nothing() -> None:
    """No task, thread, file or socket is left, and the number of objects does not grow."""

    async def one(listen: bool) -> None:
        async with Cluster(nodes=1, listen=("127.0.0.1", 0) if listen else None):
            pass

    async def settle() -> None:
        for _ in range(3):
            await asyncio.sleep(0)

    await one(listen=True)
    await settle()
    gc.collect()
    tasks, threads, files, objects = (
        len(asyncio.all_tasks()),
        threading.active_count(),
        open_files(),
        len(gc.get_objects()),
    )
    for number in range(int(os.environ.get("KUBE_TEST_CLUSTERS", "12"))):
        await one(listen=number % 4 == 0)
    await settle()
    gc.collect()
    assert len(asyncio.all_tasks()) == tasks
    assert threading.active_count() == threads
    assert open_files() == files
    assert len(gc.get_objects()) - objects < 1000


async def test_a_cluster_does_not_change_its_host_process() -> None:
    before = (
        signal.getsignal(signal.SIGINT),
        signal.getsignal(signal.SIGTERM),
        gc.get_threshold(),
        logging.getLogger().handlers[:],
        warnings.filters[:],
    )
    async with Cluster() as cluster:
        await cluster.client.create(ConfigMap(metadata=ObjectMeta(name="any")))
        within = (
            signal.getsignal(signal.SIGINT),
            signal.getsignal(signal.SIGTERM),
            gc.get_threshold(),
            logging.getLogger().handlers[:],
            warnings.filters[:],
        )
    assert within == before


async def test_a_cancelled_cluster_stops_within_two_seconds() -> None:
    entered = asyncio.Event()

    async def host() -> None:
        async with Cluster(nodes=3) as cluster:
            await cluster.client.create(deployment("web", 20))
            entered.set()
            await asyncio.Event().wait()

    task = asyncio.create_task(host())
    await entered.wait()
    started = slept()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert slept() - started < 2.0


async def test_a_port_in_use_is_an_error_and_nothing_is_left() -> None:
    with socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        with pytest.raises(ListenError, match="in use"):
            await Cluster(nodes=0, listen=("127.0.0.1", port)).start()
    assert asyncio.all_tasks() == {asyncio.current_task()}


@pytest.mark.parametrize(
    ("settings", "seconds"),
    [
        ({}, 0),
        pytest.param({"listen": ("127.0.0.1", 0)}, 5, marks=pytest.mark.long),
        ({"namespace_deletion_delay": 0.7}, 0.7),
    ],
    ids=["alone", "listens", "given"],
)
async def test_a_namespace_is_emptied_some_time_after_its_deletion(settings: dict, seconds: float) -> None:
    """``kubectl delete -f`` of a file with a namespace and its content must find both."""
    async with Cluster(nodes=0, **settings) as cluster:
        client = cluster.client
        await client.create(Namespace(metadata=ObjectMeta(name="mine")))
        await client.create(ConfigMap(metadata=ObjectMeta(name="inside", namespace="mine")))
        began, asleep = time.monotonic(), slept()
        await client.delete(Namespace, "mine")
        await client.wait_for_deletion(ConfigMap, "inside", namespace="mine")
        assert time.monotonic() - began >= seconds
        assert slept() - asleep < seconds + 3


def test_settings_are_checked() -> None:
    with pytest.raises(ValueError, match="nodes"):
        ClusterConfig(nodes=-1).node_configs()
    with pytest.raises(ValueError, match="namespace_deletion_delay is 0 or more seconds, not -1"):
        Cluster(namespace_deletion_delay=-1)
    with pytest.raises(TypeError):
        Cluster(knobs=3)
    with pytest.raises(TypeError, match=r"a store is an etcd's URL, .*, not 5"):
        Cluster(store=5)
    with pytest.raises(TypeError, match=r'listen=\("127.0.0.1", 0\), not 8443'):
        Cluster(listen=8443)


def test_arguments_are_shown() -> None:
    assert list(inspect.signature(Cluster).parameters) == list(ClusterConfig.__struct_fields__)


async def test_a_cluster_in_virtual_time_refuses_what_is_outside_of_it(tmp_path: Path) -> None:
    clock = LoopClock(0)
    with pytest.raises(ValueError, match=r"no disk, network or processes: leave out data_dir and listen$"):
        Cluster(clock=clock, data_dir=tmp_path, listen=("127.0.0.1", 0))
    with pytest.raises(ValueError, match=r"leave out store and runtime$"):
        Cluster(clock=clock, store="etcd://127.0.0.1:1", runtime="process")


async def test_a_cluster_with_leader_election_stops_on_a_loop_that_lags(monkeypatch):
    def lag():
        nonlocal offset, pending
        offset += 0.5
        pending = loop.call_soon(lag)

    loop, offset, pending = asyncio.get_running_loop(), 0, None
    before = asyncio.all_tasks()
    monkeypatch.setattr(loop, "time", lambda: time.monotonic() + offset)
    async with Cluster(leader_election=True):
        lag()
    pending.cancel()
    assert asyncio.all_tasks() == before
