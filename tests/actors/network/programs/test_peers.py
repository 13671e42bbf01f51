"""A bare name in a process's variables leads to an IP address at which the Service has its own ports."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from kube.actors.network.programs import peers
from kube.cri.programs.running import ProgramPod
from tests.actors.network.programs.world import (
    ALIAS,
    ENDPOINTS,
    WEB_IP,
    is_bound,
    service,
)
from tests.platforms import needs
from tests.proxy.objects import endpoint, endpoint_slice
from tests.store.waiting import until
from tests.work import record_calls


def two_ports(ports):
    return service(*({"name": f"p{each}", "port": each, "targetPort": each} for each in ports))


async def test_only_tcp_ports_of_services_are_linked(world, ports):
    udp = service({"port": ports[0], "protocol": "UDP"})
    world.put(ALIAS, udp, service(ports[0], name="kubernetes", ip="10.96.0.1"))
    directory = await world.network.open_peer_directory(world.start_pod("a"))
    assert directory.link_host("alias") == "db.example.com"
    assert directory.link_port("alias", 5432) == ("db.example.com", 5432)
    for name in ("web", "kubernetes"):
        with pytest.raises(LookupError, match="no TCP port that leads to pods"):
            directory.link_host(name)
    for name, message in (("web", "no such TCP port"), ("absent", "no such name")):
        with pytest.raises(LookupError, match=message):
            directory.link_port(name, ports[0])


@needs.proc
async def test_each_client_keeps_the_first_ip_at_which_all_ports_are_free(world, ports):
    world.put(service(ports[0]), service(ports[1], name="db", ip="10.96.0.11"))
    a, b = world.start_pod("a"), world.start_pod("b")
    world.network.link_service(a, service(), ports[0])
    assert [await world.link_host(each) for each in (a, b, a)] == ["127.0.0.2", "127.0.0.3", "127.0.0.2"]
    assert await world.link_host(b, "db") == "127.0.0.2"
    world.put(two_ports(ports))
    assert await world.link_host(a) == "127.0.0.4"
    assert is_bound(("127.0.0.2", ports[0]))


@needs.proc
async def test_without_proc_clients_share_a_port_that_the_server_may_take(world, ports, monkeypatch):
    monkeypatch.setattr(peers, "can_list_listeners", lambda: False)
    world.put(service(ports[0]), ENDPOINTS, service({"port": ports[1]}, name="db", ip="10.96.0.11"))
    a, b, web = world.start_pod("a"), world.start_pod("b"), world.start_pod("web", WEB_IP)
    assert await world.link_host(a, "db") == "127.0.0.2"
    assert await world.link_host(a) == await world.link_host(b) == "127.0.0.1"
    with pytest.raises(RuntimeError, match="share an address"), world.fault("pod/a"):
        pass
    assert world.network.reserve_fixed_port(web, ports[0])
    assert not is_bound(("127.0.0.1", ports[0]))


@needs.proc
async def test_a_listener_yields_its_port_until_the_services_own_pod_has_bound_it(world, ports):
    port, other = ports
    world.put(two_ports(ports))
    client, web = world.start_pod("a"), world.start_pod("web")
    ip, variable = await world.link_host(client), world.network.link_service(client, service(), port)
    for stranger in (client, ProgramPod("without-spec", "default")):
        assert not world.network.reserve_fixed_port(stranger, port)
    with socket.create_server(("127.0.0.1", port)):
        assert not world.network.reserve_fixed_port(web, port)
    assert is_bound((ip, port))

    assert world.network.reserve_fixed_port(web, port)
    world.network.remove_pod(world.start_pod("unrelated"))
    assert not world.network.reserve_fixed_port(world.start_pod("web"), port)
    await asyncio.sleep(0)
    assert [is_bound(each) for each in ((ip, port), (ip, other), variable)] == [False, True, True]
    await world.serve(web, port)
    await until(lambda: is_bound((ip, port)), pause=0.01)

    world.delete(service())
    assert not world.network.reserve_fixed_port(web, other)


@needs.proc
async def test_direct_clients_get_a_listener_when_their_server_leaves(world, ports):
    a, b, db, web = map(world.start_pod, ("a", "b", "db", "web"))
    for server, port in zip((db, web), ports, strict=True):
        world.put(service(port, name=server.uid, ip="None"))
        assert world.network.reserve_fixed_port(server, port)
        assert {await world.link_host(each, server.uid) for each in (a, b)} == {"127.0.0.1"}
    world.network.remove_pod(a)
    world.network.remove_pod(web)
    assert [is_bound(("127.0.0.1", each)) for each in ports] == [False, True]
    with pytest.raises(RuntimeError, match="the pod b connects directly to db"), world.fault("pod/db"):
        pass
    with socket.create_server(("127.0.0.1", ports[0])):
        world.network.remove_pod(db)
    assert await world.link_host(world.start_pod("c")) == "127.0.0.2"


async def test_a_held_port_serves_only_the_names_of_its_pod(world, ports):
    world.put(service(ports[0], ip="None"))
    client, web = world.start_pod("a"), world.start_pod("web", hostname="one")
    assert world.network.reserve_fixed_port(web, ports[0])
    assert await world.link_host(client, "one.web") == "127.0.0.1"
    with pytest.raises(LookupError, match="is in use"):
        await world.link_host(client, "two.web")
    await world.network.aclose()
    world.network.remove_pod(web)
    assert not is_bound(("127.0.0.1", ports[0]))


async def test_a_held_port_without_clients_is_not_polled(world, ports):
    before = asyncio.all_tasks()
    assert world.network.reserve_fixed_port(world.start_pod("web"), ports[0])
    assert asyncio.all_tasks() <= before


@needs.proc
async def test_a_new_client_does_not_try_to_bind_the_addresses_of_earlier_ones(world, ports, monkeypatch):
    monkeypatch.setattr(socket, "create_server", bind := Mock(wraps=socket.create_server))
    world.put(service(ports[0]))
    addresses = [(await world.link_host(world.start_pod(name)), ports[0]) for name in "abc"]
    assert [each.args[0] for each in bind.call_args_list] == addresses


@needs.proc
async def test_a_services_host_variable_gets_the_held_port_only_after_the_server_has_bound_it(world, ports):
    port = ports[0]
    world.put(service(port))
    client, web = world.start_pod("a"), world.start_pod("web", WEB_IP)
    address = world.network.link_service(client, service(), port)[0], port
    assert world.network.reserve_fixed_port(web, port)

    await world.serve(web)  # the pod counts as started, but does not listen on the held port yet
    world.put(endpoint_slice(endpoint(WEB_IP), ports=(("", "TCP", port),)))
    world.network.prepare_for_process(client, is_exec=False)
    assert not is_bound(address)
    await world.serve(web, port)
    world.network.prepare_for_process(client, is_exec=False)
    assert is_bound(address)

    with record_calls() as calls:
        world.network.prepare_for_process(client, is_exec=False)
    assert "_list_sockets" not in calls  # it reads all listening sockets of the host
