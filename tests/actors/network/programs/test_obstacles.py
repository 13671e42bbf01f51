"""A fault that would miss traffic raises an error, and no other fault does."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kube.actors.network.programs import network
from kube.actors.network.programs.faults import TrafficFlow
from kube.actors.network.programs.view import HOST_PROGRAM
from kube.cri.programs.running import ProgramPod
from tests.actors.network.programs.world import ENDPOINTS, WEB_IP, World, node, pod, service
from tests.cri.programs.workloads import ask_name
from tests.work import count_calls


@pytest.mark.parametrize(
    ("side", "kind", "message"),
    [
        (["pod/web"], TypeError, "is a string, not a list"),
        ("app in (db)", ValueError, "only simulated pods"),
        ("app=absent", ValueError, "no pod has the labels"),
        ("pod/far", RuntimeError, "the pod far is on joined"),
        ("pod/gone", ValueError, "there is no pod"),
        ("node/gone", ValueError, "there is no node 'gone'"),
    ],
)
async def test_a_side_needs_programs_in_this_process(world, side, kind, message):
    world.start_pod("web")
    world.network.add_pod(ProgramPod("without-spec", "default"))
    world.put(pod("db", "simulated"), pod("far", nodeName="joined"), node("joined"), node("gone"))
    world.delete(node("gone"))
    world.put(pod("gone"))
    world.delete(pod("gone"))
    with world.fault("pod/web", "test"), pytest.raises(kind, match=message), world.fault(side):
        pass


async def test_a_fault_needs_a_started_network_without_real_nodes():
    async with World() as world:
        with pytest.raises(RuntimeError, match="no pod runs a program yet"), world.fault("test"):
            pass
        world.complete_lists()
        world.real_nodes.append(SimpleNamespace(node_ip="192.0.2.1"))
        with pytest.raises(RuntimeError, match="real nodes"), world.fault("test"):
            pass


async def test_the_first_later_obstacle_is_raised_when_the_fault_ends(world):
    world.put(node("joined"))
    with pytest.raises(RuntimeError, match="not applied exactly: the pod first"), world.fault("node/joined"):
        world.put(pod("near"), pod("first", nodeName="joined"), pod("second", nodeName="joined"))


async def test_a_shared_listener_is_an_obstacle_once_its_clients_use_it(world, monkeypatch):
    monkeypatch.setattr(network, "SHARING_THRESHOLD", 0)
    world.put(service(), ENDPOINTS)
    await world.serve(world.start_pod("web", WEB_IP))
    (shared,) = {world.network.link_service(world.start_pod(name), service(), 80) for name in "ab"}
    assert await world.look_up(world.start_pod("c"), *shared) == shared
    with pytest.raises(RuntimeError, match="not applied exactly"), world.fault("pod/a", seconds=0.001):
        await ask_name(shared)
    with pytest.raises(RuntimeError, match="can't be applied: the pods a and b share"), world.fault("pod/a"):
        pass
    with world.fault("pod/c", seconds=0.001) as beside, world.fault("pod/web", seconds=0.001) as between:
        assert await ask_name(shared) == "web"
    assert between.hits > beside.hits == 0


async def test_a_connection_is_delayed_only_from_a_fault_until_it_leaves_its_endpoint(world):
    faults, delays = world.network.faults, []
    connection = Mock(delay_by=delays.append)
    faults.track(connection, TrafficFlow(frozenset({HOST_PROGRAM}), world.start_pod("web")))
    assert delays == []
    with world.fault("pod/web", seconds=3):
        (get_delay,) = delays
        assert get_delay() == 3
        faults.forget(connection)
        assert get_delay() == 0


async def test_without_a_fault_direct_clients_add_no_work_to_a_pods_change(world, ports):
    world.put(service(ports[0]), pod("other"))
    before = count_calls(world.put, pod("other"))
    assert world.network.reserve_fixed_port(world.start_pod("web"), ports[0])
    await world.link_host(world.start_pod("a"))
    assert count_calls(world.put, pod("other")) <= before
