"""Faults of the host: kubectl shows their cause, and other containers go on."""

import os
import signal
import subprocess
import sys

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.cri.interface import ContainerState, RuntimeServiceError
from kube.cri.oci import container as life
from tests.store.waiting import until


@pytest.fixture
def disk(tmp_path):
    """The node's folder lies on a disk of 1 MB."""
    if os.geteuid() != 0:
        pytest.skip("only root can mount a disk")
    place = tmp_path / "node"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "disk", place], check=True)
    yield place
    subprocess.run(["umount", "-l", place], check=True)


async def test_the_runtime_recovers_from_a_full_disk(disk, rig):
    sandbox = await rig.sandbox()
    container = await rig.container(sandbox)
    full = disk / "full"
    with full.open("wb", buffering=0) as file:
        while file.write(bytes(1 << 20)) == 1 << 20:
            pass
    with pytest.raises(RuntimeServiceError, match="no space left on device"):
        await rig.container(sandbox, name="d", log_path="d/0.log")
    with pytest.raises(RuntimeServiceError, match="no space left on device"):
        await rig.sandbox("v")
    assert await rig.runtime.list_pod_sandboxes() == {"u": sandbox}
    await rig.runtime.stop_container(container, 0)
    assert rig.status(container).state is ContainerState.EXITED
    full.unlink()
    await rig.container(sandbox, name="d", log_path="d/0.log")


async def test_a_container_that_cannot_be_killed_is_reported(rig, monkeypatch):
    """A frozen process stands for one that waits for a lost disk."""
    if not rig.machine.is_root:
        pytest.skip("only root can freeze a container")
    stuck, other = [await rig.container(await rig.sandbox(uid)) for uid in ("u", "v")]
    cgroup = rig.runtime.containers.get_container(stuck).record.cgroup
    state = f"/sys/fs/cgroup/freezer{cgroup}/freezer.state"
    await rig.machine.run("sh", "-c", f"echo FROZEN >{state}")
    try:
        with monkeypatch.context() as patch:
            patch.setattr(life, "_KILL_SECONDS", 0.2)  # too short for the other container on a busy machine
            with pytest.raises(
                RuntimeServiceError, match=r'^failed to kill container ".*": context deadline exceeded$'
            ):
                await rig.runtime.stop_container(stuck, 0)
        assert rig.status(stuck).state is ContainerState.RUNNING
        await rig.runtime.stop_container(other, 0)
        assert rig.status(other).state is ContainerState.EXITED
    finally:
        await rig.machine.run("sh", "-c", f"echo THAWED >{state}")
    assert (await rig.ended(stuck)).exit_code == 137


async def test_the_runtime_recovers_after_its_node_was_killed(rig):
    container = await rig.container(await rig.sandbox())
    assert await rig.runtime.status() == ""
    os.kill(rig.machine.pid, signal.SIGKILL)
    assert (await rig.ended(container)).exit_code == 137
    await until(lambda: not rig.machine.is_running)
    assert "the node's init process has exited" in await rig.runtime.status()
    await rig.runtime.aclose()
    await rig.machine.close()
    await rig.start(is_new=await rig.machine.start())
    assert await rig.runtime.status() == ""


async def test_a_missing_engine_is_reported(rig, monkeypatch):
    monkeypatch.setattr("kube.cri.oci.engine.SEARCH", "/nowhere")
    assert await rig.runtime.status() == "real containers need the program conmon"
