"""What a node gives a process before it starts."""

import asyncio
import socket
import sys
from contextlib import aclosing, closing
from types import SimpleNamespace

import pytest

from kube import ImageRule
from kube.cri.interface import RESTART_POLICY, ContainerConfig, Mount, PodSandboxConfig, RuntimeServiceError
from kube.cri.programs.context import MountedPaths
from kube.cri.programs.control import ControlClient, ControlServer
from kube.cri.programs.file_names import symlink_renamed_file_mounts
from kube.cri.programs.network import LoopbackNetwork
from kube.cri.programs.ports import PortPool
from kube.cri.programs.processes import admission, api_access
from kube.cri.programs.processes.launcher import ACCOUNT_PATH
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.programs.running import ProgramPod
from tests.actors.network.programs import world as objects
from tests.clock import FakeClock
from tests.cri.programs.workloads import idle

SHOW = "import os; print(os.environ.get('HOME') == 'own', 'KUBE_PROGRAM_CONTROL' in os.environ)"


async def run_process(pod, *, name="main", host_image=False, network=None, **container):
    rule = ImageRule(
        image="web", command=[sys.executable, "-S", "-c", SHOW], host_image=host_image, python_hook=False
    )
    async with aclosing(HostProgramRunner((), FakeClock(), lambda: None, network=network)) as runner:
        runner.add_pod(pod)
        config = ContainerConfig(name, "web", "", **container)
        program = await runner.start(rule, PodSandboxConfig("web", pod.uid, "default"), config, id)
        await program.task
        if host_image:
            with pytest.raises(RuntimeServiceError, match="not running"):
                await program.execute(rule.argv, None, None)
    return program


@pytest.mark.parametrize("host_image", [True, False])
async def test_only_a_host_image_has_its_own_ports_and_runs_further_commands(host_image):
    with closing(PortPool()) as pool:
        ports, envs = (("", pool.allocate()),), (("HOME", "own"),)
        program = await run_process(
            ProgramPod("web", "default"), host_image=host_image, ports=ports, envs=envs
        )
    assert program.log.read_line(0).text.decode().split() == ["True", str(host_image)]
    assert bool(program.fixed_ports) == bool(program.execute) == host_image


@pytest.mark.parametrize(
    ("container", "reasons"),
    [({}, ["PortInUse"]), ({"name": "init"}, []), ({"args": ("kube", "program", "a:b")}, [])],
)
async def test_a_used_target_port_is_a_conflict_only_for_a_process_that_may_need_it(container, reasons):
    events = []
    pod = ProgramPod(
        "web", "default", objects.pod("web"), record_event=lambda *event: events.append(event[1])
    )
    with socket.create_server(("127.0.0.1", 0)) as server:
        pod.target_ports = frozenset(server.getsockname()[1:])
        await run_process(pod, **container)
    assert events == reasons


@pytest.mark.parametrize(
    ("path", "platform", "is_launched"),
    [(ACCOUNT_PATH, "linux", True), (ACCOUNT_PATH, "darwin", False), ("/data", "linux", True)],
)
def test_the_launcher_needs_linux_but_no_service_account(tmp_path, monkeypatch, path, platform, is_launched):
    monkeypatch.setattr(api_access, "sys", SimpleNamespace(platform=platform, executable="python"))
    container = ContainerConfig("main", "web", "", mounts=(Mount(path, "/host"),))
    assert bool(api_access.build_launcher_prefix(container, tmp_path)) == is_launched


async def test_a_request_on_the_control_channel_fails_when_the_cluster_stops():
    async def hang():
        received.set()
        await asyncio.Event().wait()

    received = asyncio.Event()
    async with aclosing(ControlServer()) as server:
        request = asyncio.create_task(ControlClient(await server.register({"hang": hang})).call("hang"))
        await received.wait()
    with pytest.raises(ConnectionError):
        await request


def test_a_host_path_keeps_its_place_although_a_mount_covers_it_in_the_container(tmp_path):
    mounts = Mount("/data", str(tmp_path / "outer")), Mount("/data/inner", str(tmp_path / "inner"))
    container = ContainerConfig("main", "web", "", mounts=mounts)
    assert symlink_renamed_file_mounts(container, tmp_path) == container
    assert MountedPaths(container).resolve(str(tmp_path / "outer/inner")) == tmp_path / "outer/inner"


@pytest.mark.parametrize(
    ("spec", "policy", "is_stopping", "warnings"),
    [
        (objects.pod("web"), "Never", False, [True]),
        (objects.pod("web"), "Always", True, []),
        (None, "Always", False, []),
    ],
)
async def test_a_later_service_restarts_neither_a_job_nor_a_container_that_stops(
    spec, policy, is_stopping, warnings
):
    events, rule = (
        [],
        ImageRule(
            image="web",
            command=[sys.executable, "-S", "-c", "import time; time.sleep(600)"],
            python_hook=False,
        ),
    )
    config = ContainerConfig(
        "main", "web", "", envs=(("DB_HOST", "db"),), annotations={RESTART_POLICY: policy}
    )
    world = objects.World()
    world.complete_lists()
    async with aclosing(HostProgramRunner((), FakeClock(), lambda: None, network=world.network)) as runner:
        runner.add_pod(
            pod := ProgramPod("web", "default", spec, record_event=lambda *event: events.append(event[-1]))
        )
        pod.added_at -= 60
        program = await runner.start(rule, PodSandboxConfig("web", "web", "default"), config, id)
        program.is_stopping = is_stopping
        world.put(objects.service(name="db"))
        assert await objects.is_waiting(program.task)
        assert (events, program.is_interrupted) == (warnings, False)


async def test_a_process_without_unknown_hosts_waits_for_no_service():
    class Network(LoopbackNetwork):
        async def wait_for_new_names(self, _, names):
            waits.append(names)

        wait_for_any_name = wait_for_new_names

    waits = []
    await run_process(ProgramPod("web", "default"), network=Network())
    assert waits == []


async def test_an_exec_does_not_count_as_a_start_for_which_services_hold_connections():
    class RecordingNetwork(LoopbackNetwork):
        def prepare_for_process(self, pod, *, is_exec):
            calls.append(is_exec)

    calls = []
    rule = ImageRule(
        image="web", host_image=True, command=[sys.executable, "-S", "-c", "import time; time.sleep(600)"]
    )
    async with aclosing(
        HostProgramRunner((), FakeClock(), lambda: None, network=RecordingNetwork())
    ) as runner:
        program = await runner.start(rule, PodSandboxConfig("a", "a", "a"), ContainerConfig("a", "a", ""), id)
        await program.execute([sys.executable, "-S", "-c", ""], None, None)
    assert calls == [False, True]


async def test_no_file_descriptors_are_reserved_for_a_coroutine(monkeypatch):
    monkeypatch.setattr(admission, "count_free_descriptors", lambda: admission._PER_START)
    async with aclosing(HostProgramRunner((), FakeClock(), lambda: None)) as runner:
        rule = ImageRule(image="web", run=idle)
        await runner.start(rule, PodSandboxConfig("a", "a", "a"), ContainerConfig("a", "a", ""), id)
        assert runner.admission.admit("b", lambda: None)
