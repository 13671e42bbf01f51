"""What every mode does for a Service, by real connections between namespaces."""

import asyncio
import json
import socket
import subprocess
from random import Random

import pytest

from kube.base.clock import SystemClock
from kube.proxy.modes import remove_proxy_rules, select_proxier_factory
from kube.proxy.proxier import ProxierError
from tests.cri.gate import refuse
from tests.proxy.driver import IP, Proxy, here
from tests.proxy.objects import endpoint, endpoint_slice, service, terminating
from tests.proxy.traffic import ask, connect, say


@pytest.fixture(params=["nftables", "userspace"])
async def proxy(node, request):
    try:
        mode, make = await select_proxier_factory(node, SystemClock(), Random(1), request.param)
    except ProxierError as error:
        refuse(f"no {request.param}: {error}")
    assert mode == request.param
    proxier = make("IPv4")
    yield Proxy(node, proxier)
    if request.param == "nftables":
        await remove_proxy_rules(node)
    await proxier.aclose()
    assert node.run("ip", "route", "show", "type", "local", "10.96.0.0/12") == ""


async def test_connections_are_balanced_over_all_endpoints(proxy, pods, node) -> None:
    await proxy.set(
        service(ports=(("", "TCP", 80, 30080),)),
        endpoint_slice(*map(here, pods[:2])),
        endpoint_slice(here(pods[2]), name="2"),
    )
    ways = (
        (node.pods[0], IP, 80),
        (node, IP, 80),
        (node.outside, IP, 80),
        (node.outside, "192.0.2.1", 30080),
    )
    for space, ip, port in ways:
        assert {(await ask(space, ip, port))[0] for _ in range(30)} == set(pods), (ip, port)


async def test_no_request_is_lost_when_an_endpoint_leaves_gracefully(proxy, pods, node) -> None:
    await proxy.set(service(), endpoint_slice(*map(here, pods)))
    kept = [await connect(node.pods[0], IP, 80) for _ in range(12)]
    before = [(await say(*each))[0] for each in kept]
    answers, underway = [], asyncio.Event()

    async def load():
        for _ in range(50):
            answers.append((await ask(node.pods[1], IP))[0])
            if len(answers) == 50:
                underway.set()

    async with asyncio.TaskGroup() as tasks:
        for _ in range(4):
            tasks.create_task(load())
        await underway.wait()
        await proxy.set(endpoint_slice(here(pods[0]), here(pods[1]), terminating(pods[2])))
        left = len(answers) + 4  # those on their way
    assert pods[2] in answers[:left]
    assert set(answers[left:]) == {pods[0], pods[1]}
    assert [(await say(*each))[0] for each in kept] == before
    for _, writer in kept:
        writer.close()


async def test_a_service_without_endpoints_refuses_connections(proxy, node) -> None:
    await proxy.set(
        service(ports=(("", "TCP", 80, 30080),)), endpoint_slice(endpoint("10.244.0.2", ready=False))
    )
    ways = (
        (node.pods[0], IP, 80),
        (node, IP, 80),
        (node.outside, "192.0.2.1", 30080),
        (node.pods[0], IP, 81),
    )
    for space, ip, port in ways:
        with pytest.raises(ConnectionRefusedError):
            await connect(space, ip, port)


async def test_a_client_stays_with_its_endpoint_as_long_as_that_is_there(proxy, pods, node) -> None:
    await proxy.set(service(affinity=100), endpoint_slice(*map(here, pods)))
    clients = (*node.pods, node, node.outside)
    chosen = [(await ask(client, IP))[0] for client in clients]
    assert [{(await ask(client, IP))[0] for _ in range(9)} for client in clients] == [
        {each} for each in chosen
    ]
    rest = [pod for pod in pods if pod != chosen[0]]
    await proxy.set(endpoint_slice(*map(here, rest)))
    moved = [(await ask(client, IP))[0] for client in clients]
    assert moved[0] in rest
    assert [now for now, then in zip(moved, chosen, strict=True) if then in rest] == [
        then for then in chosen if then in rest
    ]
    await proxy.set(service(affinity=200))
    assert (await ask(node, IP))[0] in rest


async def test_udp_clients_leave_an_endpoint_that_is_gone(proxy, pods, node) -> None:
    """TCP has the same port."""
    loop = asyncio.get_running_loop()
    servers = {}
    for pod, ip in zip(node.pods[:2], pods, strict=False):
        servers[ip] = await pod.open_socket(kind=socket.SOCK_DGRAM)
        servers[ip].bind((ip, 8080))
    client = await node.pods[2].open_socket(kind=socket.SOCK_DGRAM)
    ports = {"ports": (("dns", "UDP", 8080), ("dns-tcp", "TCP", 8080))}
    both = (("dns", "UDP", 53, 0), ("dns-tcp", "TCP", 53, 0))
    client.connect((IP, 53))
    await proxy.set(service(ports=both), endpoint_slice(here(pods[0]), **ports))
    for ip in pods[:2]:
        await proxy.set(endpoint_slice(here(ip), **ports))
        client.send(b"question")
        async with asyncio.timeout(5):
            data, address = await loop.sock_recvfrom(servers[ip], 100)
            assert data == b"question"
            await loop.sock_sendto(servers[ip], b"answer", address)
            assert await loop.sock_recv(client, 100) == b"answer"
    assert (await ask(node.pods[0], IP, 53))[0] == pods[1]
    for each in (client, *servers.values()):
        each.close()


async def test_load_balancers_can_ask_whether_the_node_has_endpoints(proxy, node) -> None:
    def answer():
        command = ("curl", "-s", "-w", " %{http_code}", "http://192.0.2.1:32000/healthz")
        return asyncio.to_thread(node.outside.run, *command)

    def made(port):
        return service(external_traffic_policy="Local", health_check_node_port=port)

    await proxy.set(made(32000), endpoint_slice(here("10.244.0.2"), endpoint("10.244.0.3", "there")))
    body, status = (await answer()).rsplit(" ", 1)
    assert (status, json.loads(body)) == (
        "200",
        {
            "service": {"namespace": "default", "name": "web"},
            "localEndpoints": 1,
            "serviceProxyHealthy": True,
        },
    )
    await proxy.set(endpoint_slice(endpoint("10.244.0.3", "there")))
    assert (await answer()).endswith(" 503")
    await proxy.set(made(32001))
    with pytest.raises(subprocess.CalledProcessError):
        await answer()


async def test_an_endpoint_that_does_not_answer_harms_no_other_service(proxy, pods, node) -> None:
    await proxy.set(service(), endpoint_slice(here(pods[0]), ports=(("", "TCP", 9),)))
    await proxy.set(service("other", "10.96.0.11"), endpoint_slice(here(pods[1]), of="other"))
    assert (await ask(node, "10.96.0.11"))[0] == pods[1]
