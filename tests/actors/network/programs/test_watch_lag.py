"""Kubelets and the host read Services from the API server, so they can be ahead of the listeners' watch."""

import asyncio

from kube.actors.network import route_waits
from tests.actors.network.programs.world import ENDPOINTS, is_waiting, service


async def test_a_process_starts_when_the_services_in_its_variables_have_names(world):
    client = world.start_pod("a")
    world.network.link_service(client, service(), 80)
    opening = asyncio.create_task(world.network.open_peer_directory(client))
    assert await is_waiting(opening)
    world.put(service())
    assert (await opening).has_name("web")


async def test_a_service_that_never_arrives_delays_only_one_start(world, monkeypatch):
    client = world.start_pod("a")
    world.network.link_service(client, service(), 80)
    with monkeypatch.context() as patch:
        patch.setattr(route_waits, "PROPAGATION_SECONDS", 0.01)
        assert not (await world.network.open_peer_directory(client)).has_name("web")
    assert not await is_waiting(asyncio.create_task(world.network.open_peer_directory(client)))


async def test_a_deleted_service_delays_no_start(world):
    client = world.start_pod("a")
    for _ in range(2):
        world.network.link_service(client, service(), 80)
        world.put(service())
    world.delete(service())
    assert not await is_waiting(asyncio.create_task(world.network.open_peer_directory(client)))


async def test_the_host_waits_for_the_ip_of_a_new_service(world):
    lookup = world.look_up(None, "10.96.0.10")
    assert await is_waiting(lookup)
    world.put(service(), ENDPOINTS)
    assert (await lookup)[0] == "127.0.0.1"
