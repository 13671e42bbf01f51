"""A containerd that the test starts, in the namespaces of a node."""

import asyncio
import inspect
from pathlib import Path

import pytest

from kube.base.clock import SystemClock
from kube.cri.host.finding import is_root
from kube.cri.interface import ContainerConfig, ImageSpec, PodSandboxConfig
from kube.cri.linux import LinuxPodSandboxConfig
from kube.cri.node_runtime import NodeRuntimeOptions
from tests.cri.gate import refuse

PAUSE_SECONDS = 0.01
BUSYBOX = "localhost/pause:1"
"""The image of the sandboxes, which has a busybox."""


async def until(condition, seconds=60):
    """Wait until a function returns something true, and return that. The function may be a coroutine."""
    async with asyncio.timeout(seconds):
        while True:
            found = condition()
            if inspect.isawaitable(found):
                found = await found
            if found:
                return found
            await asyncio.sleep(PAUSE_SECONDS)


class Terminal:
    """A client that types a text, once or, if it ``insists``, until it sees an answer.

    containerd loses data that arrives while it connects a client: output for an attached client, and the size of a
    terminal.
    """

    def __init__(self, typed: bytes | None = None, *, is_tty: bool = False, insists: bool = False) -> None:
        self.is_tty = is_tty
        self.has_stdin = typed is not None
        self.insists = insists
        self.typed = typed or b""
        self.out = self.error = b""

    async def read(self):
        if self.is_tty:
            await asyncio.Event().wait()
        if self.insists:
            await asyncio.sleep(PAUSE_SECONDS)
            return self.typed
        typed, self.typed = self.typed, b""
        return typed

    async def write(self, data, *, error=False):
        if error:
            self.error += data
        else:
            self.out += data

    async def wait_for_resize(self):
        await asyncio.sleep(PAUSE_SECONDS)
        return 132, 50


class Pod:
    """A pod with one container, which runs a shell script or another command."""

    def __init__(self, node, folder: Path) -> None:
        self.node, self.runtime, self.streams = node, node.runtime, node.streams
        self.config = PodSandboxConfig(
            "web",
            "uid-1",
            "default",
            log_directory=str(folder),
            linux=LinuxPodSandboxConfig(cgroup_parent=f"{node.cgroup_root}/pods"),
        )
        self.sandbox = ""

    async def run(self, script: str = "", command: tuple[str, ...] = (), **options) -> str:
        if not self.sandbox:
            self.sandbox = await self.runtime.run_pod_sandbox(self.config)
        image = await self.node.images.image_status(ImageSpec(BUSYBOX))
        config = ContainerConfig(
            "main",
            BUSYBOX,
            image.id,
            command=command or ("/bin/busybox", "sh", "-c", script),
            log_path="main.log",
            **options,
        )
        container = await self.runtime.create_container(self.sandbox, config, self.config)
        await self.runtime.start_container(container)
        return container

    async def status(self):
        return await self.runtime.pod_status("uid-1")


@pytest.fixture
async def node(real_node, tmp_path):
    pytest.importorskip("grpc")
    from kube.cri.containerd.engine import find_missing_executables
    from kube.cri.containerd.node import ContainerdNode
    from kube.cri.machine import NodeCommandError
    from kube.cri.network.node_network import NodeNetwork

    if not is_root():
        refuse("containerd needs root")
    if missing := find_missing_executables():
        refuse(f"this host lacks {', '.join(missing)}")
    root = tmp_path / "node"
    network = NodeNetwork(tmp_path / "network")
    node = ContainerdNode(
        NodeRuntimeOptions(
            name="node-1", root=root, clock=SystemClock(), images=tmp_path / "images", network=network
        )
    )
    try:
        await network.start()
        await node.start()
    except NodeCommandError as error:
        await network.close()
        refuse(error)
    try:
        node.runtime.set_pod_cidr("10.9.0.0/24")
        yield node
    finally:
        await node.aclose()
        await network.close()
    assert str(root) not in await asyncio.to_thread(Path("/proc/self/mountinfo").read_text)
    await until(lambda: not [*Path("/sys/fs/cgroup").glob(f"*{node.cgroup_root}")])


@pytest.fixture
def pod(node, tmp_path):
    return Pod(node, tmp_path)
