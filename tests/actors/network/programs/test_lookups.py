"""Which address a name has, how long a lookup waits for it, and how long its listener lives."""

import asyncio

import pytest
from msgspec.structs import replace

from kube.actors.network.programs import network
from kube.actors.network.programs.view import KINDS, ClusterView
from kube.actors.object_changes import ObjectChanged
from kube.api.types.core_v1 import Service
from tests.actors.network.programs.world import (
    ALIAS,
    ENDPOINTS,
    WEB_IP,
    is_bound,
    is_waiting,
    node,
    pod,
    service,
)
from tests.store.waiting import until


@pytest.mark.parametrize(
    ("name", "port", "expected"),
    [
        ("alias", 80, ("db.example.com", 80)),
        ("kubernetes", 443, ("127.0.0.1", 6443)),
        ("db.eu.example.com", 80, ("db.eu.example.com", 80)),
        ("192.0.2.1", 80, ("192.0.2.1", 80)),
        ("localhost", 81, ("localhost", 81)),
    ],
)
async def test_a_name_that_needs_no_listener_resolves_at_once(world, name, port, expected):
    world.put(ALIAS, service(443, name="kubernetes"))
    lookup = world.look_up(world.start_pod("a", ports=[80]), name, port)
    assert not await is_waiting(lookup)
    assert await lookup == expected


@pytest.mark.parametrize(
    ("name", "is_inside"),
    [
        ("10.96.0.10", True),
        ("later", True),
        ("later.default", True),
        ("later.default.svc", True),
        ("one.web", True),
        ("one.db", False),
        ("public.default", False),
    ],
)
async def test_a_pod_gets_a_listener_only_for_what_may_be_in_the_cluster(world, no_waits, name, is_inside):
    world.put(service(ip="None"), service(name="db"))
    host, _ = await world.look_up(world.start_pod("a"), name)
    assert host == ("127.0.0.1" if is_inside else name)


async def test_a_pod_waits_for_endpoints_once_and_the_host_each_time(world):
    client = world.start_pod("a")
    world.put(service())
    for each, waits in ((client, True), (client, False), (None, True)):
        lookup = world.look_up(each)
        assert await is_waiting(lookup) == waits
        world.put(ENDPOINTS)
        await lookup
        world.delete(ENDPOINTS)


@pytest.mark.parametrize("name", ["web", "one.web"])
async def test_only_the_host_and_new_pods_wait_for_a_missing_service(world, name):
    old = world.start_pod("old")
    old.added_at -= 1e7
    lookups = [world.look_up(None), world.look_up(world.start_pod("new"), name), world.look_up(old)]
    assert [await is_waiting(each) for each in lookups] == [True, True, False]
    world.put(
        service(ip="None"), replace(ENDPOINTS, endpoints=(replace(ENDPOINTS.endpoints[0], hostname="one"),))
    )
    assert len({await each for each in lookups}) == 3
    assert await world.network.wait_for_any_name(old, ["absent", "web"]) == "web"


async def test_the_host_learns_that_a_name_has_no_record(world, no_waits):
    with pytest.raises(LookupError, match="cluster DNS has no name"):
        await world.look_up(None, "web.cluster.local")
    with pytest.raises(LookupError, match="not a name in the cluster"):
        await world.look_up(None, "example.com")


async def test_a_listener_closes_with_its_target_or_its_last_client(world, monkeypatch):
    monkeypatch.setattr(network, "SHARING_THRESHOLD", 1)
    a, b, c = world.start_pod("a"), world.start_pod("b"), world.start_pod("c", "10.244.0.9")
    headless = service(ip="None")
    world.put(headless, ENDPOINTS)
    own, shared, *again = (world.network.link_service(each, headless, 80) for each in (a, b, a, c))
    assert again == [own, shared]
    to_service, to_pod = await world.look_up(None), await world.look_up(None, "10.244.0.9")
    world.delete(ENDPOINTS)
    world.network.remove_pod(b)
    assert all(map(is_bound, (own, shared, to_service, to_pod)))
    world.network.remove_pod(c)
    await until(lambda: not is_bound(shared) and not is_bound(to_pod))
    assert world.network.find_host_port(headless, 80) == to_service[1]
    world.delete(headless)
    assert world.network.find_host_port(headless, 80) is None
    assert is_bound(own)


async def test_a_listener_for_a_pod_survives_while_its_endpoint_is_missing(world):
    world.put(service(), ENDPOINTS)
    address = await world.look_up(None, WEB_IP)
    world.delete(ENDPOINTS)
    world.put(service(81), ENDPOINTS)
    assert await world.look_up(None, WEB_IP) == address


async def test_after_a_restart_old_objects_count_until_all_lists_are_complete(world):
    world.put(service(), ENDPOINTS)
    _, port = await world.look_up(None)
    world.network.begin_sync()
    late = ObjectChanged(object(), Service, None, service())
    network.ServiceListenerActor(None, world.network).receive(late)
    world.complete_lists(KINDS[:-1])
    assert world.network.find_host_port(service(), 80) == port
    world.complete_lists(KINDS[-1:])
    assert world.network.find_host_port(service(), 80) is None


async def test_a_removed_pod_and_a_stopped_cluster_open_no_port(world):
    removed, running = world.start_pod("a", ports=[80]), world.start_pod("b")
    world.put(service(), ENDPOINTS)
    directory = await world.network.open_peer_directory(running)
    world.network.remove_pod(removed)
    for name in ("web", "localhost"):
        with pytest.raises(OSError, match="has been removed"):
            await world.look_up(removed, name)
    await world.network.aclose()
    for call in (world.network.ensure_watching, lambda: directory.link_port("web", 80)):
        with pytest.raises(RuntimeError, match="the cluster is not running"):
            call()


@pytest.mark.parametrize("url", ["", "https://127.0.0.1", "https://:6443"])
async def test_the_api_server_has_an_address_only_with_a_host_and_a_port(world, url):
    world.api_url = url
    world.put(service(443, name="kubernetes"))
    with pytest.raises(LookupError, match="the API server has no address"):
        await world.look_up(None, "kubernetes", 443)


async def test_a_pods_own_port_does_not_lead_to_another_clients_listener_with_that_number(world):
    port = world.network.publish_node_port(30080, 0)
    _, own = await world.look_up(world.start_pod("a", ports=[port]), "127.0.0.1", port)
    assert own != port


async def test_changes_of_pods_and_nodes_wake_no_lookup():
    view, answers = ClusterView({}), [True, False]
    waiting = asyncio.create_task(view.changes.wait_until(answers.pop))
    for each in (pod("a"), node("a"), service()):
        assert await is_waiting(waiting)
        view.apply(type(each), None, each)
    await waiting
