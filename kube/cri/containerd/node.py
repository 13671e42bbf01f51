"""The ``containerd`` runtime of one node, which implements the kubelet's ``kube.cri.node_runtime`` interface."""

import os
import sys
from collections.abc import Awaitable
from pathlib import Path
from typing import Final

from kube.api.helpers.images import parse_image_name
from kube.base.clock import SystemClock
from kube.base.outgoing.proxy import proxy_url_from_environment
from kube.base.streams import open_connection
from kube.cri.containerd.client import ContainerdClient, CRICallError
from kube.cri.containerd.images import CRIImages
from kube.cri.containerd.pause_image import PAUSE
from kube.cri.containerd.runtime import CRIRuntime
from kube.cri.containerd.streams import CRIStreams
from kube.cri.host import programs
from kube.cri.interface import ContainerConfig, ImageSpec, PodSandboxConfig, RuntimeServiceError
from kube.cri.linux import LinuxPodSandboxConfig
from kube.cri.node_runtime import TEST_CONTAINER_LIMITS, NodeRuntimeOptions
from kube.cri.registries import RegistrySettings
from kube.cri.stream_client import Dial

assert sys.platform == "linux", "only Linux has namespaces"

from kube.cri.containerd.engine import ContainerdDaemon, find_missing_executables  # noqa: E402  # must follow the platform check
from kube.cri.containerd.loopback import LoopbackRegistryForwarder  # noqa: E402  # must follow the platform check
from kube.cri.machine import NodeLinuxNamespaces  # noqa: E402  # must follow the platform check
from kube.cri.network.node_network import NodeNetwork  # noqa: E402  # must follow the platform check

_RECOVERY_SECONDS: Final = 60.0


class ContainerdNode:
    """Implements NodeRuntime. Without ``options.endpoint``, the node gets its own Linux namespaces and containerd."""

    def __init__(self, options: NodeRuntimeOptions) -> None:
        self._endpoint = options.endpoint
        self._lasting = options.lasting
        self._clock = options.clock
        self._engine: ContainerdDaemon | None = None
        self.machine = NodeLinuxNamespaces(options.name, options.root, lasting=options.lasting)
        """The node's Linux namespaces. They are created only if the node runs its own containerd."""
        self.cgroup_root = self.node_ip = ""
        self._network = options.network
        self.build_resolv_conf = options.network.resolv_conf
        self._number = options.number
        self._settings = options.registries or RegistrySettings()
        self._registries = LoopbackRegistryForwarder(self.machine)
        self._ips: tuple[str, ...] = ()
        dial: Dial = open_connection
        if not self._endpoint:
            self._engine = ContainerdDaemon(self.machine, options.clock, options.volumes)
            self.cgroup_root = self.machine.cgroup
            dial = self._engine.dial
        self._client = ContainerdClient()
        self.runtime = CRIRuntime(
            self._client, options.clock, None if self._endpoint else self._route_pod_cidrs
        )
        self.images = CRIImages(self._client, None if self._endpoint else self._configure_registry_for_image)
        self.streams = CRIStreams(self._client, self.runtime, options.clock, dial)

    def _route_pod_cidrs(self, pod_cidrs: tuple[str, ...]) -> Awaitable[None]:
        return self._network.route_pod_cidrs(pod_cidrs, self._ips)

    async def _configure_registry_for_image(self, image: str) -> None:
        """Writes containerd's settings for the image's registry, and forwards any loopback ports that it needs."""
        name = parse_image_name(image)
        if name is None or self._engine is None:
            return
        registry = name.repository.partition("/")[0]
        try:
            self._engine.configure_registry(registry, self._settings)
            for root in self._settings.base_urls(registry):
                await self._registries.forward_port(proxy_url_from_environment(root, os.environ) or root)
        except (OSError, ValueError) as error:
            raise RuntimeServiceError(f'failed to pull image "{image}": {error}') from None

    async def start(self) -> None:
        if self._engine is not None:
            await self._engine.start()
            self._endpoint = self._engine.endpoint
            self._ips = await self._network.connect_node(self.machine, self._number)
            self.node_ip = self._ips[0]
            await self._engine.install_resolv_conf(self.build_resolv_conf())
        self._client.open(self._endpoint)
        if self._engine is None:
            await self.runtime.start()
            return
        await self._start_runtime_after_recovery(self._engine)
        if await self.images.image_status(ImageSpec(PAUSE)) is None:
            await self._engine.add_pause_image()

    async def _start_runtime_after_recovery(self, engine: ContainerdDaemon) -> None:
        """Retries, because containerd refuses CRI calls until it has recovered its containers."""
        deadline = self._clock.monotonic() + _RECOVERY_SECONDS
        while True:
            try:
                return await self.runtime.start()
            except CRICallError as error:
                if error.code not in ("Unknown", "Unavailable") or self._clock.monotonic() > deadline:
                    raise RuntimeServiceError(
                        f"containerd failed to start: {error}: see {engine.log}"
                    ) from None
            await self._clock.sleep(0.05)

    async def aclose(self) -> None:
        await self.runtime.aclose()
        await self.streams.aclose()
        await self._client.aclose()
        await self._registries.aclose()
        if self._engine is not None and not self._lasting:
            await self._engine.aclose()


make = ContainerdNode


async def run_test_container(folder: Path) -> str:
    programs.require_host_executables(find_missing_executables())
    network = NodeNetwork(folder / "network")
    node = ContainerdNode(
        NodeRuntimeOptions(
            name="trial", root=folder / "node", clock=SystemClock(), images=folder, network=network
        )
    )
    try:
        await network.start()
        await node.start()
        await _run_test_pod(node)
        return f"{node.runtime.name} {node.runtime.version}"
    finally:
        await node.aclose()
        await network.close()


async def _run_test_pod(node: ContainerdNode) -> None:
    """Starts a test pod with an IP address and a container with resource limits. Raises RuntimeServiceError."""
    linux = LinuxPodSandboxConfig(cgroup_parent=f"{node.cgroup_root}/trial")
    pod = PodSandboxConfig("trial", "trial", "trial", linux=linux)
    node.runtime.set_pod_cidr("10.244.0.0/24")
    sandbox = await node.runtime.run_pod_sandbox(pod)
    config = ContainerConfig("trial", PAUSE, PAUSE, linux=TEST_CONTAINER_LIMITS)
    await node.runtime.start_container(await node.runtime.create_container(sandbox, config, pod))
