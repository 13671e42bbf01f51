"""Images as builders write them. One table runs over the runtimes ``oci`` and ``containerd``, with the same results."""

import asyncio
import json
import shutil
import sys
import tarfile
from pathlib import Path
from typing import NamedTuple

import pytest

from kube.base.clock import SystemClock
from kube.cri import runtimes
from kube.cri.interface import (
    ContainerConfig,
    ContainerState,
    ImageSpec,
    Mount,
    PodSandboxConfig,
    RuntimeServiceError,
    RuntimeUnavailableError,
)
from kube.cri.linux import LinuxContainerConfig, LinuxContainerSecurityContext, LinuxPodSandboxConfig
from kube.cri.node_runtime import NodeRuntimeOptions
from tests.cri.containerd.conftest import until
from tests.cri.gate import refuse
from tests.cri.images.building import Built, digest, entry, folder, layer
from tests.cri.oci.test_user_namespaces import POD as OWN_USERS


class Case(NamedTuple):
    """``layers`` lie over one with a shell. With None the image has no layer at all, and the shell is in a volume.

    ``image`` is the image's configuration, ``context`` the container's security context,
    and ``mounts`` are paths at which the pod has an empty volume.
    """

    script: str
    output: str
    layers: tuple[bytes, ...] | None = ()
    image: dict | None = None
    context: dict | None = None
    mounts: tuple[str, ...] = ()


def link(name, target):
    return entry(name, type=tarfile.SYMTYPE, linkname=target)


EMPTY = bytes(1024)
OLD = layer(folder("app"), entry("app/old", b"old"), entry("app/version", b"1"))
OPAQUE = layer(folder("app"), entry("app/.wh..wh..opq"), entry("app/new"))
STORE = layer(
    folder("etc"),
    entry("store/passwd", b"shop:x:1200:1300::/srv/shop:/bin/sh\n"),
    entry("store/group", b"shop:x:1300:shop\naudit:x:1400:shop\n"),
    link("etc/passwd", "/store/passwd"),
    link("etc/group", "../../../store/group"),
)
DATA = layer(
    folder("srv", 0o700, uid=999),
    folder("srv/data", 0o750, uid=999, gid=7),
    entry("srv/data/seed", b"sown", uid=999),
    link("srv/linked", "/srv/data"),
)
READ_ONLY = {"readonly_rootfs": True}
IDS = "id -u; id -G"
TABLE = {
    "repeated-layer": Case(
        "cat /app/version", "1", (EMPTY, OLD, layer(entry("app/version", b"2")), EMPTY, OLD)
    ),
    "no-layer": Case("echo ran", "ran", None),
    "opaque-folder": Case("ls /app", "new", (OLD, OPAQUE)),
    "whiteout": Case("ls /app", "version", (OLD, layer(entry("app/.wh.old")))),
    "implied-folder": Case("stat -c '%a %u' /srv/data", "750 999", (DATA, layer(entry("srv/data/more")))),
    "linked-passwd": Case(IDS, "1200 1300 1400", (STORE,), {"User": "shop"}, {"run_as_username": "shop"}),
    "hidden-passwd": Case(IDS, "1200 0", (STORE, layer(entry("store/.wh..wh..opq"))), {"User": "1200"}),
    "other-group": Case(IDS, "1200 5 1400", (STORE,), context={"run_as_user": 1200, "run_as_group": 5}),
    "volume": Case(
        "cd /srv/data; cat seed >copy; cat copy; echo; stat -c '%a %u %g' .; touch ../file 2>/dev/null || echo refused",
        "sown 750 999 7 refused",
        (DATA,),
        {"User": "999", "Volumes": {"/srv/data/": {}}},
        READ_ONLY,
    ),
    "linked-volume": Case(
        "touch /srv/data/new; ls /srv/linked/", "new seed", (DATA,), {"Volumes": {"/srv/linked": {}}}, READ_ONLY
    ),
    "absent-volume": Case(
        "touch /cache/new; stat -c '%a %u' /cache", "755 0", (), {"Volumes": {"/cache": {}}}, READ_ONLY
    ),
    "replaced-volume": Case(
        "ls /srv/data; echo end", "end", (DATA,), {"Volumes": {"/srv/data/": {}}}, mounts=("/srv/data",)
    ),
    "empty-entrypoint": Case("echo ran", "ran", image={"Entrypoint": [""]}),
    "variables": Case("echo ${A-unset} $B", "unset 1=2", image={"Env": ["A", "B=0", "B=1=2"]}),
    "absent-working-dir": Case("pwd", "/not/there", image={"WorkingDir": "/not/there"}),
}  # fmt: skip


def write_archive(path, cases):
    """What ``docker save`` writes for the images of the cases."""
    busybox = Path(shutil.which("busybox") or refuse("busybox is not installed")).read_bytes()
    names = ("sh", "cat", "id", "ls", "stat", "touch", "wc")
    shell = layer(
        folder("bin"),
        entry("bin/busybox", busybox, mode=0o755),
        *(link(f"bin/{name}", "busybox") for name in names),
    )
    files, manifest = {}, []
    for name, case in cases.items():
        given = () if case.layers is None else (shell, *case.layers)
        image = Built(*given, compress=bytes, Cmd=["/bin/sh", "-ec", case.script], **case.image or {})
        files |= image.blobs
        layers = list(map(digest, image.layers))
        manifest.append({"Config": image.id, "RepoTags": [f"localhost/{name}:1"], "Layers": layers})
    files["manifest.json"] = json.dumps(manifest).encode()
    path.write_bytes(layer(*(entry(name, content) for name, content in files.items())))
    return path


class Node:
    def __init__(self, name, node, path):
        self.name, self.node, self.runtime, self.path = name, node, node.runtime, path

    async def add(self, cases):
        archive = write_archive(self.path / "images.tar", cases)
        if self.name == "oci":
            await self.node.images._others.import_archive(archive)
        else:
            await self.node._engine.import_image(archive)

    async def pod(self, uid="uid", linux=None):
        """Returns a function that runs a container to its end, and returns the words of its log."""
        parent = f"{self.node.cgroup_root}/pods" if self.node.cgroup_root else ""
        linux = linux or LinuxPodSandboxConfig(cgroup_parent=parent)
        (self.path / uid).mkdir()
        pod = PodSandboxConfig("web", uid, "default", log_directory=str(self.path / uid), linux=linux)
        sandbox = await self.runtime.run_pod_sandbox(pod)

        async def has_ended(name):
            status = await self.runtime.pod_status(uid)
            return any(
                each.name == name and each.state is ContainerState.EXITED for each in status.containers
            )

        async def run(name, image, **fields):
            spec = ImageSpec(f"localhost/{image}:1")
            found = await until(
                lambda: self.node.images.image_status(spec)
            )  # containerd lists it after an event
            config = ContainerConfig(name, spec.image, found.id, log_path=f"{name}.log", **fields)
            await self.runtime.start_container(await self.runtime.create_container(sandbox, config, pod))
            await until(lambda: has_ended(name))
            lines = (self.path / uid / f"{name}.log").read_text().splitlines()
            return " ".join(word for line in lines for word in line.split()[3:])

        return run

    async def check(self, run, cases):
        found = {}
        for name, case in cases.items():
            context = LinuxContainerSecurityContext(**case.context or {})
            mounts = tuple(Mount(path, str(self.path / "empty")) for path in case.mounts)
            if case.layers is None:
                mounts = (Mount("/bin/sh", shutil.which("busybox"), readonly=True),)
            try:
                found[name] = await run(
                    name, name, linux=LinuxContainerConfig(security_context=context), mounts=mounts
                )
            except RuntimeServiceError as error:
                found[name] = str(error)
        assert found == {name: case.output for name, case in cases.items()}


@pytest.fixture
async def node(request, real_node, tmp_path):
    if request.param == "containerd":
        pytest.importorskip("grpc")
    from kube.cri.network.node_network import NodeNetwork

    try:
        await runtimes.choose_runtime(request.param)
    except RuntimeUnavailableError as error:
        refuse(error)
    network = NodeNetwork(tmp_path / "network")
    options = NodeRuntimeOptions(
        name="node-1",
        root=tmp_path / "node",
        clock=SystemClock(),
        images=tmp_path / "images",
        network=network,
    )
    made = runtimes.create_node_runtime(request.param, options)
    try:
        await network.start()
        await made.start()
        made.runtime.set_pod_cidr("10.9.0.0/24")
        yield Node(request.param, made, tmp_path)
    finally:
        await made.aclose()
        await network.close()


@pytest.mark.parametrize("node", ["oci", "containerd"], indirect=True)
async def test_both_runtimes_make_the_same_of_an_image(node):
    await node.add(TABLE)
    await node.check(await node.pod(), TABLE)


@pytest.mark.slow
@pytest.mark.parametrize("node", ["oci", "containerd"], indirect=True)
async def test_both_runtimes_run_a_hundred_layers(node):
    """It is worth most with ``mount`` of util-linux 2.39 or later first on the PATH."""
    layers = tuple(layer(entry(f"deep/{number}")) for number in range(99))
    cases = {"deep": Case("ls /deep | wc -l", "99", layers)}
    await node.add(cases)
    await node.check(await node.pod(), cases)


@pytest.mark.parametrize("node", ["oci"], indirect=True)
async def test_images_are_the_same_in_a_user_namespace(node):
    """Root gives the pod one (``hostUsers: false``). An ordinary user's whole node is in one."""
    cases = {
        name: TABLE[name]
        for name in ("opaque-folder", "linked-passwd", "volume", "linked-volume", "absent-volume")
    }
    await node.add(cases)
    run = await node.pod(linux=OWN_USERS if node.node.machine.is_root else None)
    await node.check(run, cases)
    volume = Mount("/image", readonly=True, image=ImageSpec("localhost/opaque-folder:1"))
    assert await run("mounted", "absent-volume", command=("ls", "/image/app"), mounts=(volume,)) == "new"


AS_ROOT_OF_A_USER_NAMESPACE = """
import asyncio, os, subprocess
from pathlib import Path
from kube.cri.images.store import ImageStore
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci.rootfs import mount_rootfs

class Here(NodeLinuxNamespaces):
    async def run(self, *command, cwd):
        subprocess.run(command, cwd=cwd, check=True)

async def main():
    store = ImageStore(Path.cwd() / "images")
    (image,) = await store.import_archive(Path("images.tar"))
    await mount_rootfs(Here("here", Path()), Path.cwd(), (await store.acquire_rootfs(image.id)).layers)
    print(*os.listdir("rootfs/app"))

asyncio.run(main())
"""


async def test_an_opaque_folder_hides_files_from_root_of_a_user_namespace(real_node, tmp_path):
    """As in unprivileged LXC or rootless Docker. The namespaces of ``unshare`` serve as the node's."""
    write_archive(tmp_path / "images.tar", {"app": TABLE["opaque-folder"]})
    command = ("unshare", "--map-root-user", "--mount", sys.executable, "-c", AS_ROOT_OF_A_USER_NAMESPACE)
    process = await asyncio.create_subprocess_exec(*command, cwd=tmp_path, stdout=asyncio.subprocess.PIPE)
    assert (await process.communicate())[0] == b"new\n"
