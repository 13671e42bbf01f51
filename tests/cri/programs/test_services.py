"""Pods with programs, and their host, reach Services on 127.0.0.1."""

import asyncio
import socket
from contextlib import closing
from functools import partial

import pytest

from kube import Cluster
from kube.base.process.descriptors import raise_open_file_limit
from kube.cri.programs.ports import PortPool
from kube.testing import KubeServer
from tests.cri.programs.workloads import (
    ask_name,
    build_deployment,
    build_pod,
    build_service,
    connect,
    greet_and_echo,
    idle,
)
from tests.store.waiting import until

PROGRAMS = {"web": greet_and_echo}


@pytest.fixture
async def cluster():
    async with Cluster(programs=PROGRAMS, manifests=[build_service(), build_pod()]) as cluster:
        await cluster.client.wait_for("pod/web")
        yield cluster


def has_ready_pods(names, endpoint_slice):
    return names == {each.target_ref.name for each in endpoint_slice.endpoints or () if each.conditions.ready}


async def test_one_address_spreads_connections_before_and_after_a_rollout():
    async with Cluster(nodes=2, programs=PROGRAMS, manifests=build_service()) as cluster:
        addresses = set()
        for image in ("web:1", "web:2"):
            await cluster.client.apply(build_deployment(3, image=image))
            await cluster.client.wait_for("deployment/web")
            pods = await cluster.client.list("pods")
            names = {pod.metadata.name for pod in pods if pod.spec.containers[0].image == image}
            await cluster.client.wait_for(
                "endpointslices",
                partial(has_ready_pods, names),
                label_selector="kubernetes.io/service-name=web",
            )
            addresses.add(address := await cluster.address("web", 80))
            assert {await ask_name(address) for _ in range(80)} >= names
        assert len(addresses) == 1


async def test_a_pod_that_is_not_ready_gets_no_connection(cluster):
    other = build_pod("other", readinessProbe={"exec": {"command": ["false"]}})
    other["metadata"]["labels"] = {"app": "web"}
    await cluster.client.apply(other)
    await cluster.client.wait_for("pod/other", "Running")
    address = await cluster.address("web", 80)
    assert {await ask_name(address) for _ in range(40)} == {"web"}


async def test_addresses_and_pod_records_work_as_names(cluster):
    pod_ip = (await cluster.client.get("pod/web")).status.pod_ip
    cluster_ip = (await cluster.client.get("service/web")).spec.cluster_ip
    for target in ((cluster_ip, 80), (pod_ip, 8080), (f"{pod_ip.replace('.', '-')}.default.pod", 8080)):
        assert await ask_name(await cluster.address(*target)) == "web"


async def test_a_reader_that_stalls_slows_the_writer_and_loses_nothing(cluster):
    chunk, sent = bytes(range(256)) * 4096, 0
    async with connect(await cluster.address("web", 80)) as (reader, writer):
        with pytest.raises(TimeoutError):  # noqa: PT012  # the buffers' size is unknown
            for sent in range(1, 500):  # noqa: B007  # used below
                writer.write(chunk)
                await asyncio.wait_for(writer.drain(), 0.2)
        writer.write_eof()
        assert await reader.read() == b"web\n" + chunk * sent


async def test_connections_are_reset_when_the_node_dies(cluster):
    async with connect(await cluster.address("web", 80)) as (reader, _):
        await reader.readline()
        await cluster.kill_node("node-0")
        with pytest.raises(ConnectionResetError):
            await reader.read()


async def test_connections_end_when_the_pod_exits(cluster):
    async with connect(await cluster.address("web", 80)) as (reader, _):
        await reader.readline()
        await cluster.client.delete("pod/web")
        assert await reader.read() == b""


def is_listening(address):
    with socket.socket() as probe:
        return probe.connect_ex(address) == 0


async def test_the_hosts_listener_closes_with_its_service_and_a_pods_with_the_pod():
    found = asyncio.Future()

    async def call(pod):
        found.set_result(await pod.address("web", 80))
        await idle(pod)

    manifests = [build_service(), build_pod(), build_pod("caller", image="caller")]
    async with Cluster(programs={**PROGRAMS, "caller": call}, manifests=manifests) as cluster:
        of_pod, of_host = await found, await cluster.address("web", 80)
        await cluster.client.delete("service/web")
        await until(lambda: not is_listening(of_host), pause=0.01)
        await cluster.client.apply(build_service())
        of_host = await cluster.address("web", 80)
        assert await ask_name(of_pod) == "web"
        await cluster.client.delete("pod/caller")
        await until(lambda: not is_listening(of_pod), pause=0.01)
        assert await ask_name(of_host) == "web"


@pytest.mark.long
async def test_a_pod_gets_an_address_before_the_service_exists(caplog):
    addresses = asyncio.Queue()

    async def call(pod):
        addresses.put_nowait([await pod.address("web", 80), await pod.address("db.eu.example.com", 5432)])
        await idle(pod)

    pods = [build_pod(), build_pod("caller", image="caller")]
    async with Cluster(programs={**PROGRAMS, "caller": call}, manifests=pods) as cluster:
        address, outside = await addresses.get()
        assert outside == ("db.eu.example.com", 5432)
        with pytest.raises(OSError):
            await ask_name(address)
        assert "there is no Service web in the namespace default" in caplog.text
        await cluster.client.apply(build_service())
        assert await ask_name(await cluster.address("web", 80)) == "web"
        assert await ask_name(address) == "web"


async def test_the_host_learns_why_there_is_no_address(cluster):
    async def check(name, port, kind, message):
        with pytest.raises(kind, match=message):
            await cluster.address(name, port)

    await asyncio.gather(
        check("wbe", 80, LookupError, "no Service wbe in the namespace default"),
        check("web", 8080, LookupError, "no TCP port 8080, only 80/TCP"),
        check("web.absent", 80, LookupError, "not a name in the cluster"),
        check("kubernetes", 443, LookupError, "pass listen="),
        check("service/web", 80, ValueError, "not a host name"),
        check("web", "http", TypeError, "port: pass int"),
    )


def test_blocking_code_reaches_a_service_and_its_published_node_port():
    service = build_service(type="NodePort", ports=[{"port": 80, "targetPort": 8080, "nodePort": 30080}])
    with KubeServer(programs=PROGRAMS, manifests=[service, build_pod()], publish=["0:30080"]) as server:
        server.client.wait_for("pod/web")
        for address in (server.address("web", 80), ("127.0.0.1", server.published["30080/tcp"])):
            with socket.create_connection(address) as connection:
                assert connection.recv(4) == b"web\n"


async def test_the_first_connection_to_a_published_port_waits_for_an_endpoint():
    service = build_service(type="NodePort", ports=[{"port": 80, "targetPort": 8080, "nodePort": 30080}])
    async with (
        Cluster(programs=PROGRAMS, manifests=service, publish=["0:30080"]) as cluster,
        connect(("127.0.0.1", cluster.published["30080/tcp"])) as (reader, _),
    ):
        await cluster.client.apply(build_pod())
        assert await reader.readline() == b"web\n"


def test_clusters_never_allocate_the_same_port():
    with closing(PortPool()) as first, closing(PortPool()) as second:
        ports = [pool.allocate() for _ in range(500) for pool in (first, second)]
    assert len(set(ports)) == 1000


@pytest.mark.long
async def test_a_thousand_pods_listen_without_a_clash():
    raise_open_file_limit()
    all_have_ports = asyncio.Barrier(1000)

    async def warm_up_and_listen(pod):
        pod.port(8080)
        await all_have_ports.wait()
        await greet_and_echo(pod)

    async with Cluster(
        nodes=10, programs={"web": warm_up_and_listen}, manifests=build_deployment(1000)
    ) as cluster:
        await cluster.client.wait_for("deployment/web", timeout=400)
        for pod in await cluster.client.list("pods"):
            assert await ask_name(await cluster.address(pod.status.pod_ip, 8080)) == pod.metadata.name
