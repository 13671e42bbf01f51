"""The interface that each real runtime package provides for one node: runtime, images, streams and
namespaces.

Each runtime package (such as ``kube.cri.oci``) has a module ``node`` with two functions::

    async def run_test_container(folder: Path) -> str
        '''Runs a test container, using an empty directory for the node's files. Returns the runtime's names
        and versions.
        Raises RuntimeServiceError or OSError.'''

    def make(options: NodeRuntimeOptions) -> NodeRuntime
"""

from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import msgspec

from kube.base.clock import Clock
from kube.cri.interface import ImageService, RuntimeService
from kube.cri.linux import LinuxContainerConfig, LinuxContainerResources
from kube.cri.streaming import StreamingService
lazy from kube.cri.programs.rules import ImageRule
lazy from kube.cri.programs.runner import HostProgramRunner
lazy from kube.cri.registries import RegistrySettings

if TYPE_CHECKING:
    from kube.cri.machine import NodeLinuxNamespaces
    from kube.cri.network.node_network import NodeNetwork

TEST_CONTAINER_LIMITS: Final = LinuxContainerConfig(
    LinuxContainerResources(
        cpu_shares=2, cpu_period=100_000, cpu_quota=100_000, memory_limit_in_bytes=64 << 20
    )
)
"""The resource limits of the test container, which checks that this host's cgroups work."""


class NodeRuntimeOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options for a node's runtime. ``root`` is a host directory private to the node. After a crash, the next
    process recovers the node's state from it.
    """

    name: str
    root: Path
    clock: Clock
    images: Path
    """The image store directory, shared by all nodes of a cluster."""
    registries: "RegistrySettings | None" = None  # noqa: UP037  # keeps the import lazy
    """Registry mirrors and plain HTTP registries."""
    volumes: Path | None = None
    """The directory for PersistentVolume data, shared by all nodes of a cluster."""
    number: int = 0
    """The node's number, which determines its IP and so must be unique within the cluster."""
    network: NodeNetwork
    """The network that connects this process's nodes. It must already be started."""
    programs: "HostProgramRunner | None" = None  # noqa: UP037  # keeps the import lazy
    """The host programs that pods may run, if the user has configured any."""
    host_images: "tuple[ImageRule, ...]" = ()  # noqa: UP037  # keeps the import lazy
    """Rules that select images for which containers use the host's files instead of a pulled image. Only the
    ``oci`` and ``process`` runtimes support this.
    """
    is_automatic: bool = False
    """Whether the rules have chosen the runtime, and not the user."""
    endpoint: str = ""
    """The socket of an already running container runtime, such as ``unix:///run/containerd/containerd.sock``."""
    lasting: bool = False
    """If true, containers keep running after this process exits, and the next process adopts them."""


class NodeRuntime(Protocol):
    runtime: RuntimeService
    images: ImageService
    streams: StreamingService
    machine: NodeLinuxNamespaces
    """The node's Linux namespaces, where volumes are mounted and Service rules are installed."""
    cgroup_root: str
    """The parent of the kubelet's pod cgroups, relative to each controller's root. Empty if this process
    can't limit containers.
    """
    node_ip: str
    """The IP at which pods and other nodes reach this node, set by ``start``. Empty if the node has no IP of
    its own.
    """

    def build_resolv_conf(self) -> str:
        """Returns the ``/etc/resolv.conf`` content for pods that use their node's name servers."""

    async def start(self) -> None:
        """Starts the runtime. Raises RuntimeServiceError if it can't run on this host."""

    async def aclose(self) -> None:
        """Removes all containers and undoes the runtime's changes to the host. If the ``lasting`` option is
        set, the containers keep running. Idempotent.
        """
