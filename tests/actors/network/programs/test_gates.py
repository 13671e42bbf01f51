"""For a process without the Python hook, ``connect`` itself fails while no pod listens."""

import asyncio
import socket

import pytest
from msgspec.structs import replace

from kube.actors.network.programs import gates
from kube.api.types.core_v1 import PodCondition, PodStatus
from kube.health.ledger import START_SECONDS
from tests.actors.network.programs.world import WEB_IP, is_bound, service
from tests.cri.programs.workloads import ask_name
from tests.platforms import needs
from tests.proxy.objects import endpoint, endpoint_slice
from tests.store.waiting import until

pytestmark = needs.proc


@pytest.fixture(autouse=True)
def no_hold(request, no_waits, monkeypatch):
    monkeypatch.setattr(gates, "PROPAGATION_SECONDS", 0)
    if "first_connection" not in request.node.name:
        monkeypatch.setattr(gates, "_awaits_first_connection", lambda *_: False)


@pytest.fixture
async def web(world, ports):
    world.put(service({"port": ports[0], "targetPort": ports[1]}))
    return world.start_pod("web", WEB_IP)


def build_endpoints(port):
    return endpoint_slice(endpoint(WEB_IP), ports=(("", "TCP", port),))


async def start_process(world, client, port):
    """Returns the Service's address in each form that a process can get."""
    variable = world.network.link_service(client, service(), port)
    peers = await world.network.open_peer_directory(client)
    addresses = [
        variable,
        ("127.0.0.1", variable[1]),
        peers.link_port("web", port),
        (peers.link_host("web"), port),
    ]
    world.network.prepare_for_process(client, is_exec=False)
    return addresses


def accepts(address):
    try:
        socket.create_connection(address).close()
    except ConnectionRefusedError:
        return False
    return True


async def test_addresses_follow_the_endpoints_and_stay_reserved(world, web, ports):
    addresses = [
        each for name in "ab" for each in await start_process(world, world.start_pod(name), ports[0])
    ]
    await world.serve(web)
    for _ in range(2):
        assert not any(map(accepts, addresses))
        assert all(map(is_bound, addresses))
        world.put(build_endpoints(ports[1]))
        await until(lambda: accepts(addresses[0]), pause=0.01)
        assert {await ask_name(each) for each in addresses} == {"web"}
        world.delete(build_endpoints(ports[1]))
        await until(lambda: not accepts(addresses[0]), pause=0.01)


async def test_a_late_first_connection_waits_for_a_starting_server(world, web, ports, monkeypatch):
    address, *_ = await start_process(world, world.start_pod("a"), ports[0])
    listener = world.network._listeners.by_address[address]
    monkeypatch.setattr(gates, "PROPAGATION_SECONDS", 1e6)
    asking = asyncio.create_task(ask_name(address))
    await until(lambda: listener.has_held_connection or asking.done(), pause=0.01)
    await world.serve(web)
    world.put(build_endpoints(ports[1]))
    assert await asking == "web"


async def test_a_first_connection_is_refused_if_the_server_stays_unready(world, web, ports):
    address, *_ = await start_process(world, world.start_pod("a"), ports[0])
    for _ in range(2):
        with pytest.raises(ConnectionRefusedError):
            await ask_name(address)


async def test_a_ready_pod_must_listen_except_for_its_own_connections(world, web, ports):
    world.put(build_endpoints(ports[1]))
    addresses = await start_process(world, world.start_pod("a"), ports[0])
    assert not any(map(accepts, addresses))
    with socket.create_server(("127.0.0.1", ports[1])):
        await until(lambda: all(map(accepts, addresses)), pause=0.01)
    assert all(map(accepts, await start_process(world, web, ports[0])))


async def test_an_exec_does_not_wait_for_the_next_poll_or_for_lagging_endpoints(world, web, ports):
    client = world.start_pod("a")
    addresses = await start_process(world, client, ports[0])
    ready = PodStatus(pod_ip=WEB_IP, conditions=(PodCondition(type="Ready", status="True"),))
    with socket.create_server(("127.0.0.1", ports[1])):
        world.put(replace(web.spec, status=ready))
        world.network.prepare_for_process(client, is_exec=True)
        assert all(map(accepts, addresses))


async def test_polling_ends_for_a_port_that_is_never_opened(world, web, ports):
    world.put(build_endpoints(ports[1]))
    addresses = await start_process(world, world.start_pod("a"), ports[0])
    web.added_at -= gates.STARTUP_SECONDS
    await until(lambda: all(map(accepts, addresses)), pause=0.01)


async def test_a_wait_for_a_simulated_pod_ends_when_it_is_ready(world, ports):
    world.put(service({"port": ports[0]}), build_endpoints(ports[1]))
    assert all(map(accepts, await start_process(world, world.start_pod("a"), ports[0])))


async def test_the_services_own_port_leads_to_a_pod_that_holds_it_on_localhost(world, web, ports):
    port = ports[0]
    world.put(service(port), build_endpoints(port))
    assert world.network.reserve_fixed_port(web, port)
    (ip, _), *_ = await start_process(world, world.start_pod("a"), port)
    assert not is_bound((ip, port))
    await world.serve(web, port)
    await until(lambda: accepts((ip, port)), pause=0.01)
    assert await ask_name((ip, port)) == "web"
    world.network.remove_pod(web)
    assert not accepts((ip, port))


@pytest.mark.long
async def test_a_client_that_starts_just_before_its_server_needs_no_retry(world, web, ports, monkeypatch):
    monkeypatch.setattr(gates, "PROPAGATION_SECONDS", 1e6)
    address, *_ = await start_process(world, world.start_pod("a"), ports[0])
    with socket.socket() as client:
        client.setblocking(False)
        client.connect_ex(address)
        with pytest.raises(OSError, match="not connected"):
            client.getpeername()
        await world.serve(web)
        world.put(build_endpoints(ports[1]))
        assert await asyncio.get_running_loop().sock_recv(client, 9) == b"web"


async def test_a_wait_with_the_hook_is_logged_only_if_the_server_is_overdue(world, web, ports, caplog):
    world.put(build_endpoints(ports[1]))
    address, *_ = await start_process(world, world.start_pod("a"), ports[0])
    for age, is_logged in ((-1e6, False), (START_SECONDS, True)):
        web.added_at = asyncio.get_running_loop().time() - age
        assert await world.network.would_reset(address)
        assert ("a connection was refused" in caplog.text) == is_logged
