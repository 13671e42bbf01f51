"""The runtime ``oci`` with an image that consists of busybox, in the private namespaces of a node."""

import shutil
from pathlib import Path

import pytest

from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.cri.images.image_root import ImageConfig, ImageRoot
from kube.cri.interface import ContainerConfig, DNSConfig, PodSandboxConfig, RuntimeServiceError
from kube.cri.linux import LinuxContainerConfig, LinuxPodSandboxConfig
from tests.cri.gate import refuse

COMMANDS = [
    "cat",
    "echo",
    "env",
    "head",
    "hostname",
    "id",
    "kill",
    "ls",
    "nc",
    "printf",
    "ps",
    "sh",
    "sleep",
    "sort",
    "stty",
    "tail",
    "touch",
    "true",
    "wc",
]


class BusyboxImages:
    """An image store with one image, which has two layers."""

    def __init__(self, folder: Path):
        self.layers = [folder / "upper", folder / "lower"]
        self.holders: set[str] = set()
        for layer, names in zip(self.layers, (("etc",), ("bin", "tmp", "etc")), strict=True):
            for name in names:
                (layer / name).mkdir(parents=True)
            layer.chmod(0o755)
        upper, lower = self.layers
        busybox = shutil.which("busybox") or refuse("busybox is not installed")
        shutil.copy(busybox, lower / "bin/busybox")
        for name in COMMANDS:
            (lower / "bin" / name).symlink_to("busybox")
        (lower / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
        (upper / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\nweb:x:1000:1001::/:/bin/sh\n")
        (upper / "etc/group").write_text("root:x:0:\nmore:x:50:web\n")

    async def acquire_rootfs(self, image_id, holder=""):
        self.holders.add(holder)
        return ImageRoot(ImageConfig(cmd=("sleep", "100"), env=("COLOR=blue",)), tuple(self.layers))

    async def release_container_rootfs(self, holder):
        self.holders.discard(holder)


class Rig:
    def __init__(self, machine, images, folder):
        self.machine = machine
        self.images = images
        self.logs = folder / "logs"
        self.events = []
        self.runtime = None

    async def start(self, *, is_new=True):
        """Start the runtime as a new process would."""
        from kube.cri.network.pod_network import PodNetwork
        from kube.cri.oci.runtime import OciRuntime

        network = PodNetwork(self.machine)
        self.runtime = OciRuntime(self.machine, self.images, network, SystemClock(), SeededRandom.system())
        self.runtime.set_pod_cidr("10.0.0.0/24")
        await self.runtime.start(is_new=is_new)
        self.runtime.listen(self.events.append)

    async def sandbox(self, uid="u", linux=None, handler="", **fields):
        config = PodSandboxConfig(
            name="web",
            uid=uid,
            namespace="default",
            hostname="web-0",
            log_directory=str(self.logs / uid),
            dns_config=DNSConfig(("10.0.0.10",), ("default.svc",), ("ndots:5",)),
            linux=linux or LinuxPodSandboxConfig(),
            **fields,
        )
        return await self.runtime.run_pod_sandbox(config, handler)

    async def container(self, sandbox, *command, linux=None, start=True, **fields):
        fields = {"name": "c", "log_path": "c/0.log"} | fields
        config = ContainerConfig(
            image="busybox", image_ref="id", command=command, linux=linux or LinuxContainerConfig(), **fields
        )
        container = await self.runtime.create_container(sandbox, config)
        if start:
            await self.runtime.start_container(container)
        return container

    async def run(self, container, *command):
        """The output of a command in a container."""
        response = await self.runtime.exec_sync(container, command, 20)
        assert response.exit_code == 0, response
        return response.stdout.decode()

    def bundle(self, container):
        return self.runtime.containers.folder / container

    def status(self, container):
        return self.runtime.containers.get_container(container).record.status

    async def ended(self, container):
        await self.runtime.containers.get_container(container).exited.wait()
        return self.status(container)

    def log(self, container):
        path = Path(self.status(container).log_path)
        return path.read_text() if path.exists() else ""


@pytest.fixture
async def rig(machine, tmp_path):
    rig = Rig(machine, BusyboxImages(tmp_path / "image"), tmp_path)
    try:
        await rig.start()
    except RuntimeServiceError as error:
        refuse(error)
    yield rig
    for sandbox in tuple((await rig.runtime.list_pod_sandboxes()).values()):
        await rig.runtime.remove_pod_sandbox(sandbox)
    await rig.runtime.aclose()
    assert rig.images.holders == set()
    look = "ls /run/sandboxes /run/netns /run/oci/* | grep -v :; ps -e | grep conmon; true"
    assert (await machine.run("sh", "-c", look)).split() == []
