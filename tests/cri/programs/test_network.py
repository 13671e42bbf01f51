"""The ports of the host that pods get, and the programs that they lead to."""

import os
import socket
from contextlib import aclosing, closing
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from kube.cri.interface import ContainerConfig
from kube.cri.programs import listeners, running
from kube.cri.programs.listeners import is_session_listening
from kube.cri.programs.network import LoopbackNetwork, check_address, find_target_ports
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.ports import LOOPBACK, PortPool, has_listener
from kube.cri.programs.processes.hook_session import HookSession
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod
from tests.actors.network.programs import world as objects
from tests.platforms import needs


@pytest.fixture
async def network():
    async with aclosing(LoopbackNetwork()) as network:
        yield network


@pytest.fixture
def pod():
    return ProgramPod("web", "default")


def add_program(pod, name, *ports):
    config = ContainerConfig(name, "web", "", ports=tuple(("", each) for each in ports))
    pod.programs[name] = ContainerProcessOrTask(config, None, None)
    return pod.programs[name]


async def test_a_rewritten_port_is_not_moved_again_unless_a_container_declares_it(network, pod):
    main = add_program(pod, "main")
    moved = network.allocate_port(pod, main, 80)
    assert network.allocate_port(pod, main, moved) == moved != network.allocate_port(pod, main, 81)
    again = network.allocate_port(pod, add_program(pod, "side", moved), moved)
    assert network.allocate_port(pod, main, moved) == again != moved


async def test_a_port_leads_to_the_living_program_that_asked_for_it(network, pod):
    _, exited, main = (add_program(pod, name) for name in ("side", "exited", "main"))
    (port,) = {network.allocate_port(pod, each, 80) for each in (exited, main)}
    exited.exit_code = 0
    assert await network.find_backend(pod, 80) == ((LOOPBACK, port), main)
    network.remove_pod(pod)
    assert await network.find_backend(pod, 80) is None


async def test_a_restart_keeps_its_port_unless_a_server_was_left_on_it(network, pod):
    port = network.allocate_port(pod, main := add_program(pod, "main"), 80)
    pod.programs.clear()
    network.abandon_leaked_ports(pod, main)
    assert network.allocate_port(pod, main, 80) == port
    with socket.create_server((LOOPBACK, port)):
        network.abandon_leaked_ports(pod, main)
        assert network.allocate_port(pod, main, 80) != port


async def test_a_fixed_port_belongs_to_one_pod_at_a_time(network, pod):
    with closing(PortPool()) as pool:
        port, other = pool.allocate(), ProgramPod("other", "default")
        assert [network.reserve_fixed_port(each, port) for each in (pod, other)] == [True, False]
        network.remove_pod(pod)
        assert network.reserve_fixed_port(other, port)


@needs.proc
async def test_only_a_listening_socket_of_a_running_program_counts(pod, monkeypatch):
    program = add_program(pod, "main")
    with (
        socket.create_server((LOOPBACK, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        listening, connected = server.getsockname()[1], client.getsockname()[1]
        assert [is_session_listening(os.getsid(0), each) for each in (listening, connected)] == [True, False]
        program.fixed_ports.add(connected)
        program.adopt_process_session(1 << 30)
        assert not await program.is_listening(connected)
        monkeypatch.setattr(running, "can_list_listeners", lambda: False)
        assert [await program.is_listening(each) for each in (listening, connected)] == [False, True]
        for session, program.exit_code in ((0, None), (1 << 30, 0)):
            program.adopt_process_session(session)
            assert not await program.is_listening(connected)


@pytest.mark.parametrize(
    ("name", "port", "message"),
    [
        ("web", 80.0, "a port is a number, such as 80"),
        ("web", True, "a port is a number, such as 80"),
        ("web", 65536, "up to 65535"),
        (None, 80, "the name is a string"),
        ("web:80", 80, "not a host name"),
    ],
)
def test_an_address_is_a_name_or_an_ip_and_a_port_number(name, port, message):
    check_address("fd00::1", 80)
    with pytest.raises((TypeError, ValueError), match=message):
        check_address(name, port)


def test_target_ports_are_the_known_tcp_ports_of_a_service_that_selects_the_pod():
    web = objects.pod("web")
    service = objects.service(1, {"port": 2, "protocol": "UDP"}, {"port": 3, "targetPort": "unknown"})
    assert find_target_ports(service, web) == {1: 1}
    elsewhere = replace(service, metadata=replace(service.metadata, namespace="other"))
    for other in (elsewhere, objects.service(selector={}), objects.service(name="db")):
        assert find_target_ports(other, web) == {}


@needs.proc
@pytest.mark.parametrize(("owner", "user", "expected"), [(7, 7, [1, 3]), (7, 8, [1]), (0, 0, [1])])
def test_a_process_with_hidden_files_counts_as_listening_if_its_user_owns_the_socket(
    tmp_path, monkeypatch, owner, user, expected
):
    for each in ("net", "1/fd", "2/fd", "3"):
        (tmp_path / each).mkdir(parents=True)
    (tmp_path / "net/tcp").write_text(f"header\n0: 0100007F:0050 0:0 0A 0 0 0 {owner} 0 42")
    (tmp_path / "1/fd/0").symlink_to("socket:[42]")
    (tmp_path / "2/fd/0").symlink_to("socket:[43]")
    status = SimpleNamespace(st_uid=user, st_mode=tmp_path.stat().st_mode)
    with monkeypatch.context() as patch:
        patch.setattr(listeners, "_PROC", tmp_path)
        patch.setattr(Path, "stat", lambda *_, **__: status)
        assert sorted(listeners.find_listening_processes(80)) == expected


@pytest.mark.parametrize("successes", [1, 2], ids=["a server on 0.0.0.0 of Windows", "a faster cluster"])
def test_a_block_of_ports_is_skipped_if_its_first_port_is_taken(monkeypatch, successes):
    def allocate(*outcomes):
        monkeypatch.setattr(socket.socket, "bind", Mock(side_effect=[*outcomes, *[None] * 10]))
        with closing(PortPool()) as pool:
            return pool.allocate()

    assert allocate() == allocate() != allocate(*[None] * successes, OSError())


def test_on_windows_a_server_is_found_although_its_address_could_be_reused(monkeypatch):
    def bind(probe, _):
        if not probe.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR):
            raise OSError("the address is in use")

    monkeypatch.setattr("kube.cri.programs.ports.os", SimpleNamespace(name="nt"))
    monkeypatch.setattr(socket.socket, "bind", bind)
    assert has_listener(8080)


@pytest.mark.parametrize(("host", "is_exposed"), [("0.0.0.0", True), (LOOPBACK, False), ("::1", False)])
async def test_without_a_list_of_listeners_a_port_on_loopback_stays_private(
    network, pod, monkeypatch, host, is_exposed
):
    monkeypatch.setattr(running, "can_list_listeners", lambda: False)
    program = add_program(pod, "main")
    program.adopt_process_session(1 << 30)
    await HookSession(network, pod, program, ProgramOutput(), tuple).add_port(40000, host)
    assert await program.is_listening(40000) == is_exposed
