"""Assembles a node with real containers from its namespaces, images, pod network and runtime (see
``kube.cri.node_runtime``).
"""

from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec

from kube.base.chance import SeededRandom
from kube.base.unpatched import asyncio
from kube.cri.host import programs
from kube.cri.host.cgroups import is_cgroup_v2
from kube.cri.images.image_root import ImageConfig
from kube.cri.images.store import ImageStore
from kube.cri.interface import ContainerConfig, ImageService, Mount, RuntimeService, RuntimeServiceError
from kube.cri.linux import LinuxContainerUser
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.network.pod_network import PodNetwork
from kube.cri.node_runtime import TEST_CONTAINER_LIMITS, NodeRuntime, NodeRuntimeOptions
from kube.cri.oci.bundle import get_process_privileges
from kube.cri.oci.conmon import SEARCH, ConmonExitWatcher
from kube.cri.oci.containers import OciContainerManager
from kube.cri.oci.engine import OciRuntimeCli, find_installed_oci_runtimes
from kube.cri.oci.host_images import HostImageService, MountableImageService
from kube.cri.oci.rootfs import overlay_options_suffix
from kube.cri.oci.runtime import OciRuntime
from kube.cri.oci.spec import OciSpecNodeInputs, build_runtime_spec, compute_container_capabilities
from kube.cri.oci.streams import OciStreams
from kube.cri.programs.rules import ImageRule
from kube.cri.streaming import StreamingService

_HOST_TEST_SCRIPT: Final = """
ip link add trial0 type veth peer name trial1
mkdir lower written rootfs
[ -z "$1" ] || mount -t tmpfs written written
mkdir written/upper written/work
mount -t overlay overlay -o "lowerdir=lower,upperdir=written/upper,workdir=written/work$0" rootfs
cat >config.json
"""


_HOST_BINARY_DIRS: Final = ("/bin", "/lib", "/lib64", "/usr")
"""The host directories that ``run_test_container`` mounts into its container, to provide binaries and libraries."""


class OciNode:
    """The NodeRuntime that runs containers with crun or runc. Other runtimes reuse it by passing their own
    ``images`` and ``make_containers``.
    """

    def __init__(
        self,
        options: NodeRuntimeOptions,
        images: MountableImageService,
        name: str = "oci",
        make_containers: Callable[..., OciContainerManager] = OciContainerManager,
    ) -> None:
        self._network = options.network
        self._number = options.number
        self._is_lasting = options.lasting
        self.machine = NodeLinuxNamespaces(
            options.name, options.root / "machine", lasting=options.lasting, within=options.network.router
        )
        pods = PodNetwork(self.machine, self._route_pod_cidrs)
        self._runtime = OciRuntime(
            self.machine,
            images,
            pods,
            options.clock,
            SeededRandom.system(),
            name=name,
            make_containers=make_containers,
        )
        self._streams = OciStreams(self._runtime, options.clock)
        self.runtime: RuntimeService = self._runtime
        self.images: ImageService = images
        self.streams: StreamingService = self._streams
        self.cgroup_root = self.machine.cgroup if self.machine.is_root else ""
        self.node_ip = ""
        self.build_resolv_conf = options.network.resolv_conf
        self._ips: tuple[str, ...] = ()

    def _route_pod_cidrs(self, pod_cidrs: tuple[str, ...]) -> Awaitable[None]:
        return self._network.route_pod_cidrs(pod_cidrs, self._ips)

    async def start(self) -> None:
        is_new = await self.machine.start()
        try:
            self._ips = await self._network.connect_node(self.machine, self._number)
            self.node_ip = self._ips[0]
            await self._runtime.start(is_new=is_new)
        except BaseException:
            await self.aclose()
            raise

    async def aclose(self) -> None:
        await self._streams.aclose()
        await self._runtime.aclose()
        if self._is_lasting:
            self.machine.disconnect_from_init_process()
        else:
            try:
                if self.machine.is_running:
                    await self._runtime.remove_all()
            finally:
                await self.machine.close()


def make(options: NodeRuntimeOptions) -> NodeRuntime:
    store = ImageStore(options.images, options.registries, options.clock)
    return OciNode(options, HostImageService(lambda: list_host_images(options), store, can_pull=True))


def list_host_images(options: NodeRuntimeOptions) -> list[ImageRule]:
    rules = () if options.programs is None else options.programs.rules
    return [*(each for each in rules if each.host_image), *options.host_images]


async def run_test_container(folder: Path, *, in_memory: bool = False) -> str:
    """Runs a test container and returns the engine's name and version. With ``in_memory``, the writable layer
    is on a tmpfs instead of in ``folder``.
    """
    programs.require_host_executables(
        programs.find_missing_programs("conmon", programs.OCI_RUNTIME_PROGRAMS, path=SEARCH)
    )
    name, path = next(iter(find_installed_oci_runtimes().items()))
    machine = NodeLinuxNamespaces("trial", folder)
    await machine.start()
    try:
        engine = OciRuntimeCli(machine, path, folder)
        await _run_test_container(machine, engine, in_memory=in_memory)
        return f"{name} {await engine.version()}"
    finally:
        await machine.close()


async def _run_test_container(
    machine: NodeLinuxNamespaces, engine: OciRuntimeCli, *, in_memory: bool
) -> None:
    """Runs the host's ``true`` program in a test container. The node's directory serves as the OCI bundle.
    Raises RuntimeServiceError.
    """
    capabilities, lowest_oom_score = get_process_privileges(machine)
    config = ContainerConfig(
        name="trial",
        image="",
        image_ref="",
        command=("true",),
        mounts=_host_binary_mounts(),
        linux=TEST_CONTAINER_LIMITS,
    )
    place = OciSpecNodeInputs(
        hostname="trial",
        rootfs="rootfs",
        namespaces={},
        cgroup=f"{machine.cgroup}/trial" if machine.is_root else "",
        capabilities=compute_container_capabilities(config, capabilities),
        lowest_oom_score=lowest_oom_score,
        is_unified=is_cgroup_v2(),
        has_other_users=not machine.lacks_other_users,
    )
    spec = msgspec.json.encode(build_runtime_spec(config, ImageConfig(), LinuxContainerUser(0, 0), place))
    bundle, ended = machine.folder, asyncio.Event()
    await machine.run(
        "sh",
        "-ec",
        _HOST_TEST_SCRIPT,
        overlay_options_suffix(machine),
        "yes" if in_memory else "",
        stdin=spec,
        cwd=bundle,
    )
    await engine.conmon.create_container("trial", bundle, "", has_input=False, has_terminal=False, once=False)
    with closing(ConmonExitWatcher(bundle, ended.set)):
        await engine.run("start", "trial")
        await ended.wait()
    if (code := (bundle / "exit").read_text()) != "0":
        raise RuntimeServiceError(f"the test container running `true` exited with code {code}")


def _host_binary_mounts() -> tuple[Mount, ...]:
    return tuple(Mount(path, path, readonly=True) for path in _HOST_BINARY_DIRS if Path(path).exists())
