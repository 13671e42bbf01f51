"""Partitions and delays on real time."""

import asyncio
import socket
import sys
import time
from contextlib import asynccontextmanager, closing

import pytest

from kube import Cluster
from kube.actors.network.programs import network
from kube.cri.programs.ports import PortPool
from kube.testing import KubeServer
from tests.cri.programs.workloads import ask_name, build_pod, build_service, connect, greet_and_echo, idle
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = pytest.mark.long

PRINT_HOST = "import os, time; print(os.environ['DB_HOST'], flush=True); time.sleep(600)"
SERVE = """
import socket
server = socket.create_server(("127.0.0.1", {port}))
while True:
    with server.accept()[0] as connection:
        connection.send(b"web")
"""


@asynccontextmanager
async def start_cluster():
    """Also returns the ``PodProgram`` of the clients a and b, whose addresses the tests connect to."""
    pods = {}

    async def client(pod):
        pods[pod.name] = pod
        await idle(pod)

    async with Cluster(
        nodes=3, programs={"web": greet_and_echo, "client": client}, manifests=build_service()
    ) as cluster:
        for node, name, image in zip(
            cluster.nodes, ("web", "a", "b"), ("web", "client", "client"), strict=True
        ):
            await cluster.client.patch(
                "node", node, {"metadata": {"labels": {"topology.kubernetes.io/zone": name}}}
            )
            await cluster.client.apply(build_pod(name, image=image, spec={"nodeName": node}))
            await cluster.client.wait_for("pod", name)
        await cluster.address("web", 80)
        yield cluster, pods


def read_variables(pod):
    return pod.environment["WEB_SERVICE_HOST"], int(pod.environment["WEB_SERVICE_PORT"])


async def is_held(rule, task):
    """Each retry of a partitioned connection is a hit."""
    wanted = rule.hits + 4
    await until(lambda: task.done() or rule.hits >= wanted, pause=0.01)
    return not task.done()


async def is_cut(cluster, sides, address):
    rule = cluster.faults.partition(*sides, optional=True)
    async with connect(address) as (reader, _):
        greeting = asyncio.create_task(reader.readline())
        with rule:
            result = await is_held(rule, greeting)
        assert (await greeting).strip() == b"web"
    return result


async def test_a_partition_holds_only_new_connections_between_its_sides():
    async with start_cluster() as (cluster, pods):
        addresses = {
            "a": await pods["a"].address("web", 80),
            "b": read_variables(pods["b"]),
            "test": await cluster.address("web", 80),
        }
        for sides, expected in {
            ("app=web",): "a b test",
            ("pod/a", "app=web"): "a",
            ("zone/web", "zone/b"): "b",
            (f"node/{list(cluster.nodes)[1]}",): "a",
            ("test",): "test",
            ("pod/a", "pod/b"): "",
        }.items():
            assert [
                name for name, each in addresses.items() if await is_cut(cluster, sides, each)
            ] == expected.split()


async def test_an_open_connection_stalls_its_sender_and_loses_nothing():
    data = bytes(range(256)) * 200_000
    async with start_cluster() as (cluster, _), connect(await cluster.address("web", 80)) as (reader, writer):
        await reader.readline()
        with cluster.faults.partition("pod/web") as rule:
            writer.write(data)
            writer.write_eof()
            sending = asyncio.create_task(writer.drain())
            echo = asyncio.create_task(reader.read())
            assert not (await asyncio.wait([sending, echo], timeout=1))[0]
            assert rule.hits
        assert await echo == data


async def test_a_client_learns_only_after_the_partition_that_its_server_was_killed():
    async with start_cluster() as (cluster, _), connect(await cluster.address("web", 80)) as (reader, _):
        await reader.readline()
        with cluster.faults.partition("pod/web") as rule:
            await cluster.kill_node(next(iter(cluster.nodes)))
            reading = asyncio.create_task(reader.read())
            assert await is_held(rule, reading)
        with pytest.raises(ConnectionError):
            await reading


async def test_a_new_connection_that_gives_up_during_a_partition_is_dropped():
    async with start_cluster() as (cluster, _):
        address = await cluster.address("web", 80)
        cluster.faults.partition("test")
        async with asyncio.timeout(60), connect(address) as (reader, writer):
            writer.write(b"request")
            writer.write_eof()
            with pytest.raises(ConnectionError):
                await reader.read()


async def test_delays_add_up_and_apply_to_the_handshake_and_each_direction():
    async with start_cluster() as (cluster, _):
        address = await cluster.address("web", 80)
        cluster.faults.delay_traffic("100ms", "test")
        cluster.faults.delay_traffic("100ms", "app=web")
        start = time.monotonic()
        async with connect(address) as (reader, writer):
            writer.write(b"hello")
            writer.write_eof()
            assert await reader.read() == b"web\nhello"
        assert time.monotonic() - start > 0.75


async def test_a_fault_between_pods_that_share_a_listener_raises_once_it_is_used(monkeypatch):
    monkeypatch.setattr(network, "SHARING_THRESHOLD", 1)
    async with start_cluster() as (cluster, pods):
        shared = read_variables(pods["a"])
        assert shared == read_variables(pods["b"])
        assert await is_cut(cluster, ["pod/a"], await pods["a"].address("web", 80))
        cluster.faults.delay_traffic("1ms", "pod/a", optional=True)
        cluster.faults.partition("test", optional=True)
        assert await ask_name(shared) == "web"
        with pytest.raises(RuntimeError, match="not applied exactly: the pods a and b share an address"):
            cluster.faults.heal()
        with pytest.raises(RuntimeError, match="can't be applied: the pods a and b share an address"):
            cluster.faults.partition("pod/a")
        assert list(cluster.faults) == []
        assert await is_cut(cluster, ["pod/web"], shared)


async def test_a_fault_for_pods_without_a_program_in_this_process_is_refused():
    async with start_cluster() as (cluster, _):
        await cluster.client.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "joined"}})
        await cluster.client.apply(
            [build_pod("far", spec={"nodeName": "joined"}), build_pod("db", image="db")]
        )
        await cluster.client.wait_for("pod/db")
        for sides in (["app=db"], ["test", "pod/db"]):
            with pytest.raises(ValueError, match="only simulated pods"):
                cluster.faults.partition(*sides)
        with pytest.raises(RuntimeError, match="the pod far is on joined"):
            cluster.faults.partition("app=far")


@pytest.mark.usefixtures("real_node")
async def test_a_fault_is_refused_on_real_nodes():
    async with Cluster(nodes=1, runtime="process", programs={"web": idle}, dns_upstreams=()) as cluster:
        with pytest.raises(RuntimeError, match="real nodes"):
            cluster.faults.partition("test")


def test_faults_apply_to_a_blocking_server():
    with KubeServer(programs={"web": greet_and_echo}, manifests=[build_service(), build_pod()]) as server:
        server.client.wait_for("pod/web")
        with (
            server.faults.delay_traffic("1ms", "test"),
            server.faults.partition("app=web"),
            socket.create_connection(server.address("web", 80)) as connection,
        ):
            connection.settimeout(0.3)
            with pytest.raises(TimeoutError):
                connection.recv(9)
            connection.settimeout(60)
            server.faults.heal()
            assert connection.recv(9) == b"web\n"


# Bare names, which lead to a Service's own port


@pytest.fixture
def port():
    with closing(PortPool()) as pool:
        yield pool.allocate()


def build_cluster(port, **service):
    async def moved(pod):
        def greet(_, writer):
            with closing(writer):
                writer.write(b"web")

        with closing(await asyncio.start_server(greet, pod.host, pod.port(port))):
            await idle(pod)

    programs = {
        "client": {"command": [sys.executable, "-c", PRINT_HOST], "python_hook": False},
        "fixed": {"hostImage": True, "command": [sys.executable, "-c", SERVE.format(port=port)]},
        "moved": moved,
    }
    return Cluster(
        runtime="simulated", programs=programs, manifests=build_service(ports=[{"port": port}], **service)
    )


async def start_client(cluster, name, host="web"):
    await cluster.client.apply(build_pod(name, image="client", env=[{"name": "DB_HOST", "value": host}]))
    await cluster.client.wait_for("pod", name)
    while not (log := await cluster.client.logs(name)):  # noqa: ASYNC110  # simpler than a stream
        await asyncio.sleep(0.05)
    return log.strip()


async def start_server(cluster, image, port):
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 1}
    await cluster.client.apply(
        build_pod(image=image, readinessProbe=probe, spec={"hostname": "one", "subdomain": "web"})
    )
    await cluster.client.wait_for("pod/web", timeout=300)
    await cluster.address("web", port)


@needs.proc
async def test_each_process_has_its_own_address_for_a_bare_name(port):
    async with build_cluster(port) as cluster:
        hosts = [await start_client(cluster, name) for name in "ab"]
        await start_server(cluster, "moved", port)
        assert [await is_cut(cluster, ["pod/a"], (host, port)) for host in hosts] == [True, False]


async def test_a_fault_raises_while_a_client_connects_directly_to_its_server(port):
    async with build_cluster(port) as cluster:
        await start_server(cluster, "fixed", port)
        rule = cluster.faults.partition("pod/web")
        host = await start_client(cluster, "a")
        with pytest.raises(RuntimeError, match="not applied exactly: the pod a connects directly to web"):
            rule.remove()
        with pytest.raises(RuntimeError, match=f"POD_PORT_{port}"):
            cluster.faults.partition("pod/a")
        assert await is_cut(cluster, ["test"], await cluster.address("web", port))
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for("pod", "web", "delete")
        await start_server(cluster, "moved", port)
        assert await is_cut(cluster, ["pod/a"], (host, port))


async def test_the_name_of_one_pod_never_leads_to_another_that_holds_the_port(port):
    async with build_cluster(port, clusterIP="None") as cluster:
        await start_server(cluster, "fixed", port)
        assert await start_client(cluster, "a", "one.web") == "127.0.0.1"
        assert await start_client(cluster, "b", "two.web") == "two.web"
