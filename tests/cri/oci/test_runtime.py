"""Containers that crun or runc starts under conmon."""

import asyncio
import re
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.cri.interface import (
    ContainerEventType,
    ContainerState,
    ExecTimeoutError,
    Mount,
    RuntimeNotFoundError,
    RuntimeServiceError,
    SandboxState,
)
from kube.cri.linux import (
    HOST_NETWORK,
    Capability,
    LinuxContainerConfig,
    LinuxContainerResources,
    LinuxContainerSecurityContext,
    LinuxPodSandboxConfig,
    LinuxSandboxSecurityContext,
    NamespaceMode,
    NamespaceOption,
    ProfileType,
    SecurityProfile,
)
from kube.cri.oci.rootfs import HOST
from tests.store.waiting import until

SHARED = NamespaceOption(pid=NamespaceMode.POD)


async def test_a_container_sees_its_pod_and_its_image(rig):
    sandbox = await rig.sandbox()
    container = await rig.container(sandbox, envs=(("SIZE", "4"),))
    assert rig.status(container).state is ContainerState.RUNNING
    assert await rig.run(container, "hostname") == "web-0\n"
    assert await rig.run(container, "cat", "/etc/hostname", "/etc/resolv.conf") == (
        "web-0\nsearch default.svc\nnameserver 10.0.0.10\noptions ndots:5\n"
    )
    assert {"SIZE=4", "COLOR=blue", "HOSTNAME=web-0"} <= set((await rig.run(container, "env")).split())
    assert len((await rig.run(container, "cat", "/proc/net/dev")).splitlines()) == 4
    assert re.search(r"\b1 root +sleep 100\n", await rig.run(container, "ps"))
    assert await rig.run(container, "sh", "-c", "echo new >/etc/passwd; cat /etc/passwd") == "new\n"
    status = await rig.runtime.pod_status("u")
    assert (status.sandbox.state, status.sandbox.ips) == (SandboxState.READY, ("10.0.0.2",))
    assert [each.id for each in status.containers] == [container]


async def test_the_exit_code_the_log_and_an_event_tell_how_a_container_has_ended(rig):
    sandbox = await rig.sandbox()
    container = await rig.container(sandbox, "sh", "-c", "echo out; echo err >&2; printf part; exit 3")
    status = await rig.ended(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 3, "Error")
    assert status.created_at <= status.started_at
    lines = sorted(line.split(" ", 1)[1] for line in rig.log(container).splitlines())
    assert lines == ["stderr F err", "stdout F out", "stdout P part"]
    assert [(event.type, event.container_id, event.pod_uid) for event in rig.events] == [
        (ContainerEventType.STOPPED, container, "u")
    ]
    assert (await rig.ended(await rig.container(sandbox, "true"))).reason == "Completed"


async def test_a_program_that_the_image_lacks_is_a_start_error(rig):
    container = await rig.container(await rig.sandbox(), "absent", start=False)
    with pytest.raises(RuntimeServiceError, match=r"^failed to create task: .*absent.* not found in \$PATH"):
        await rig.runtime.start_container(container)
    status = rig.status(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 128, "StartError")


async def test_a_folder_that_the_host_lacks_is_made(rig, tmp_path):
    mounts = (Mount("/data", str(tmp_path / "new/folder")),)
    container = await rig.container(await rig.sandbox(), "touch", "/data/file", mounts=mounts)
    assert (await rig.ended(container)).reason == "Completed"
    assert (tmp_path / "new/folder/file").exists()


async def test_an_image_may_have_a_hundred_layers(rig, tmp_path):
    for number in range(98):
        (tmp_path / f"layers/{number}/deep/{number}").mkdir(parents=True)
        rig.images.layers.append(tmp_path / f"layers/{number}")
    container = await rig.container(await rig.sandbox())
    assert len((await rig.run(container, "ls", "/deep")).split()) == 98


async def test_each_container_with_the_files_of_the_host_costs_its_node_the_same(rig):
    rig.images.layers = [HOST]
    sandbox, mounts = await rig.sandbox(), []
    for number in range(4):
        container = await rig.container(sandbox, name=f"c{number}")
        assert "sh" in await rig.run(container, "ls", "/bin")
        mounts.append((await rig.machine.run("cat", "/proc/self/mountinfo")).count(b"\n"))
    assert mounts[3] - mounts[2] == mounts[2] - mounts[1]


async def test_a_container_stops_with_its_signal_or_is_killed_after_the_grace_period(rig):
    sandbox = await rig.sandbox()
    script = "trap 'exit 5' USR1; echo ready; while :; do sleep 0.01; done"
    polite = await rig.container(sandbox, "sh", "-c", script, stop_signal="SIGUSR1")
    deaf = await rig.container(sandbox, "sleep", "100", log_path="d/0.log")
    await until(lambda: "ready" in rig.log(polite))
    await asyncio.gather(rig.runtime.stop_container(polite, 20), rig.runtime.stop_container(deaf, 0.1))
    assert rig.status(polite).exit_code == 5
    assert rig.status(deaf).exit_code == 137
    await rig.runtime.stop_container(deaf, 1)
    await rig.runtime.stop_container("absent", 1)


async def test_limits_hold_and_their_breach_is_reported(rig):
    if not rig.machine.is_root:
        pytest.skip("only root can limit containers")
    sandbox = await rig.sandbox()
    limit = LinuxContainerResources(memory_limit_in_bytes=20 << 20)
    greedy = await rig.container(
        sandbox, "sh", "-c", "head -c 100m /dev/zero | tail", linux=LinuxContainerConfig(limit)
    )
    slow = LinuxContainerConfig(replace(limit, cpu_quota=5000, cpu_period=100_000))
    busy = await rig.container(sandbox, "sh", "-c", "while :; do :; done", linux=slow, log_path="b/0.log")
    status = await rig.ended(greedy)
    assert (status.exit_code, status.reason) == (137, "OOMKilled")
    (stats,) = await rig.runtime.list_pod_sandbox_stats()
    assert [each.id for each in stats.containers] == [busy]
    assert 0 < stats.containers[0].memory.working_set_bytes <= 20 << 20
    assert stats.containers[0].cpu.usage_core_nano_seconds > 0
    assert stats.network.default_interface.name == "eth0"
    less = LinuxContainerResources(memory_limit_in_bytes=10 << 20)
    await rig.runtime.update_container_resources(busy, less)
    assert rig.status(busy).resources == less
    (stats,) = await rig.runtime.list_pod_sandbox_stats()
    memory = stats.containers[0].memory
    assert memory.available_bytes + memory.working_set_bytes == 10 << 20


async def test_conmon_keeps_its_files_out_of_the_root_directory_of_the_host(rig):
    # After an OOM kill, older versions of conmon create the file ``oom`` in their working directory.
    sandbox = await rig.sandbox()
    containers = {await rig.container(sandbox), await rig.container(sandbox, log_path="b/0.log")}
    listing = await rig.machine.run("sh", "-c", "for p in $(pgrep -x conmon); do readlink /proc/$p/cwd; done")
    directories = [Path(line) for line in listing.decode().splitlines()]
    assert all(each.is_relative_to(rig.machine.folder) for each in directories)
    assert containers <= {each.name for each in directories}


async def test_what_a_container_writes_is_measured(rig):
    container = await rig.container(await rig.sandbox())
    await rig.run(container, "sh", "-c", "head -c 1m /dev/zero >/file")
    (stats,) = await rig.runtime.list_pod_sandbox_stats()
    written = stats.containers[0].writable_layer
    assert 1 << 20 <= written.used_bytes < 2 << 20
    assert written.inodes_used >= 2


async def test_exec_runs_commands_in_a_container(rig):
    container = await rig.container(await rig.sandbox())
    response = await rig.runtime.exec_sync(container, ("sh", "-c", "echo a; echo b >&2; exit 4"), 20)
    assert (response.stdout, response.stderr, response.exit_code) == (b"a\n", b"b\n", 4)
    with pytest.raises(ExecTimeoutError):
        await rig.runtime.exec_sync(container, ("sleep", "50"), 0.2)
    assert "sleep 50" not in await rig.run(container, "ps")
    with pytest.raises(RuntimeServiceError, match="absent"):
        await rig.runtime.exec_sync(container, ("absent",), 20)
    with pytest.raises(RuntimeNotFoundError):
        await rig.runtime.exec_sync("nothing", ("true",), 20)
    await rig.runtime.stop_container(container, 0)
    with pytest.raises(RuntimeServiceError, match="CONTAINER_EXITED"):
        await rig.runtime.exec_sync(container, ("true",), 20)


async def test_the_security_context_is_that_of_commands_too(rig):
    context = LinuxContainerSecurityContext(
        run_as_user=1000,
        readonly_rootfs=True,
        no_new_privs=True,
        capabilities=Capability(drop_capabilities=("ALL",), add_capabilities=("NET_ADMIN",)),
        seccomp=SecurityProfile(ProfileType.RUNTIME_DEFAULT),
        masked_paths=("/proc/kcore",),
        readonly_paths=("/proc/sys",),
        supplemental_groups=(7,),
    )
    linux = LinuxContainerConfig(security_context=context)
    container = await rig.container(await rig.sandbox(), linux=linux)
    assert await rig.run(container, "id") == "uid=1000(web) gid=1001 groups=7,50(more),1001\n"
    lines = (await rig.run(container, "cat", "/proc/self/status")).splitlines()
    fields = dict(line.split(":\t") for line in lines if ":\t" in line)
    assert (fields["CapBnd"], fields["NoNewPrivs"], fields["Seccomp"]) == ("0000000000001000", "1", "2")
    with pytest.raises(AssertionError, match="Read-only file system"):
        await rig.run(container, "touch", "/file")


async def test_containers_share_what_the_pod_says(rig):
    pod = LinuxPodSandboxConfig(
        security_context=LinuxSandboxSecurityContext(namespace_options=SHARED),
        sysctls={"kernel.shm_rmid_forced": "1"},
    )
    sandbox = await rig.sandbox(linux=pod)
    linux = LinuxContainerConfig(security_context=LinuxContainerSecurityContext(namespace_options=SHARED))
    first = await rig.container(sandbox, "sleep", "101", linux=linux)
    second = await rig.container(sandbox, "sleep", "102", linux=linux, log_path="d/0.log")
    assert {"sleep 101", "sleep 102"} <= set(re.findall(r"sleep \d+", await rig.run(first, "ps")))
    await rig.run(first, "touch", "/dev/shm/common")
    await rig.run(second, "cat", "/dev/shm/common")
    assert await rig.run(second, "cat", "/proc/sys/kernel/shm_rmid_forced") == "1\n"
    await rig.runtime.stop_container(first, 0)
    assert "sleep 101" not in await rig.run(second, "ps")


async def test_an_ephemeral_container_sees_the_processes_of_its_target(rig):
    sandbox = await rig.sandbox()
    target = await rig.container(sandbox, "sleep", "101")
    options = NamespaceOption(pid=NamespaceMode.TARGET, target_id=target)
    linux = LinuxContainerConfig(security_context=LinuxContainerSecurityContext(namespace_options=options))
    ephemeral = await rig.container(sandbox, linux=linux, log_path="d/0.log")
    assert "sleep 101" in await rig.run(ephemeral, "ps")


async def test_a_pod_in_the_network_of_its_node(rig):
    container = await rig.container(await rig.sandbox(linux=HOST_NETWORK))
    node = (await rig.machine.run("readlink", "/proc/self/ns/net")).decode()
    assert (await rig.run(container, "sh", "-c", "ls -l /proc/self/ns/net")).endswith(f"-> {node}")
    assert (await rig.runtime.pod_status("u")).sandbox.ips == ()


async def test_volumes_are_mounted(rig, tmp_path):
    (tmp_path / "data").mkdir()
    (tmp_path / "data/file").write_text("words")
    folder = Mount("/data", str(tmp_path / "data"), readonly=True)
    file = Mount("/etc/hostname", str(tmp_path / "data/file"))
    container = await rig.container(await rig.sandbox(), mounts=(folder, file))
    assert await rig.run(container, "cat", "/data/file", "/etc/hostname") == "wordswords"
    with pytest.raises(AssertionError, match="Read-only file system"):
        await rig.run(container, "touch", "/data/new")


async def test_the_log_continues_in_a_new_file(rig):
    script = "while :; do echo line; sleep 0.01; done"
    container = await rig.container(await rig.sandbox(), "sh", "-c", script)
    (rig.logs / "u/c/0.log").rename(rig.logs / "old")
    await rig.runtime.reopen_container_log(container)
    await until(lambda: "line" in rig.log(container))


async def test_the_next_process_finds_the_containers(rig):
    sandbox = await rig.sandbox()
    lasting = await rig.container(sandbox)
    script = "until [ -e /end ]; do sleep 0.01; done; exit 6"
    short = await rig.container(sandbox, "sh", "-c", script, log_path="d/0.log")
    await rig.runtime.aclose()
    await rig.machine.run("touch", f"{rig.bundle(short)}/rootfs/end")
    await until((rig.bundle(short) / "exit").exists)
    await rig.start(is_new=False)
    assert (await rig.ended(short)).exit_code == 6
    assert rig.status(lasting).state is ContainerState.RUNNING
    assert await rig.run(lasting, "hostname") == "web-0\n"
    assert await rig.runtime.list_pod_sandboxes() == {"u": sandbox}


async def test_without_its_conmon_a_container_is_killed(rig):
    """Nobody would read its log and its exit code."""
    lost, other = [await rig.container(await rig.sandbox(uid)) for uid in ("u", "v")]
    await rig.machine.run(
        "sh", "-c", f"kill -KILL $(ps -wweo pid,args | awk '/[c]onmon.*{lost}/ {{ print $1 }}')"
    )
    status = await rig.ended(lost)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 137, "Error")
    assert len(re.findall("sleep 100", (await rig.machine.run("ps", "-eo", "args")).decode())) == 1
    assert rig.status(other).state is ContainerState.RUNNING


@pytest.mark.parametrize("handler", ["crun", "runc"])
async def test_a_runtime_class_chooses_the_engine(rig, handler):
    """Both engines do all that containers need."""
    sandbox = await rig.sandbox(handler=handler)
    container = await rig.container(
        sandbox, "sh", "-c", "trap 'exit 5' TERM; echo up; while :; do sleep 0.01; done"
    )
    await until(lambda: "up" in rig.log(container))
    assert container in (await rig.machine.run("ls", f"/run/oci/{handler}")).decode().split()
    assert await rig.run(container, "hostname") == "web-0\n"
    if rig.machine.is_root:
        await rig.runtime.update_container_resources(container, LinuxContainerResources(cpu_shares=100))
    await rig.runtime.stop_container(container, 20)
    assert rig.status(container).exit_code == 5


async def test_an_unknown_runtime_class_is_refused(rig):
    with pytest.raises(RuntimeServiceError, match=r'^no runtime for "gvisor" is configured$'):
        await rig.sandbox(handler="gvisor")


async def test_after_the_end_of_the_machine_containers_have_exited_and_can_be_removed(rig):
    container = await rig.container(await rig.sandbox())
    (rig.bundle("half-made")).mkdir()
    await rig.runtime.aclose()
    await rig.machine.close()
    await rig.start(is_new=await rig.machine.start())
    status = rig.status(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 255, "Unknown")
    assert (await rig.runtime.pod_status("u")).sandbox.state is SandboxState.NOT_READY
    assert not rig.bundle("half-made").exists()
