"""The container runtime of one node with everything that belongs to it, as the packages of real runtimes offer it.

Each of these packages (``kube.cri.oci`` and others) has a module ``node`` with two functions::

    async def trial(folder: Path) -> str
        '''Run a container, with the node's files in an empty folder. Returns the names and versions of what has run it.
        Raises RuntimeServiceError, OSError.'''

    def make(options: NodeOptions) -> NodeRuntime
"""

from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import msgspec

from kube.base.clock import Clock
from kube.cri.interface import ImageService, RuntimeService
from kube.cri.linux import LinuxContainerConfig, LinuxContainerResources
from kube.cri.streaming import StreamingService

if TYPE_CHECKING:
    from kube.cri.host_image_rules import HostImageRule
    from kube.cri.machine import Machine
    from kube.cri.network.node_network import NodeNetwork
    from kube.cri.programs.runner import HostPrograms
    from kube.cri.registries import RegistrySettings

TRIAL_LIMITS: Final = LinuxContainerConfig(
    LinuxContainerResources(
        cpu_shares=2, cpu_period=100_000, cpu_quota=100_000, memory_limit_in_bytes=64 << 20
    )
)
"""So that a host whose control groups can't limit containers is noticed."""


class NodeOptions(msgspec.Struct, frozen=True, kw_only=True):
    """``root`` is a folder of this host that belongs to the node alone. After a crash the next process finds in it what
    was left behind.
    """

    name: str
    root: Path
    clock: Clock
    images: Path
    """The folder of the image store, which the nodes of a cluster share."""
    registries: "RegistrySettings | None" = None
    """The mirrors, and the registries without TLS."""
    volumes: Path | None = None
    """The folder with the data of claims, which they share too."""
    number: int = 0
    """It decides the node's address, so each node of a cluster needs another one."""
    network: "NodeNetwork"
    """What connects the nodes of this process. It has started."""
    programs: "HostPrograms | None" = None
    """The programs of this host that pods may run, if the cluster's owner has named some."""
    host_images: "tuple[HostImageRule, ...]" = ()
    """The images that this host stands in for, with the runtimes ``oci`` and ``process``."""
    endpoint: str = ""
    """The socket of a container engine that runs already: ``unix:///run/containerd/containerd.sock``."""
    lasting: bool = False
    """Containers keep running when the process ends, until the next one takes them over."""


class NodeRuntime(Protocol):
    runtime: RuntimeService
    images: ImageService
    streams: StreamingService
    machine: "Machine"
    """The node's own namespaces. Volumes are mounted there, and Services get their rules there."""
    cgroup_root: str
    """The cgroup below which the kubelet makes those of its pods, as a path from the root of each controller. It is ""
    if this process can't limit containers.
    """
    node_ip: str
    """The node's address for pods and other nodes, once it has started; "" if it has none of its own."""

    def resolv_conf(self) -> str:
        """The content of ``/etc/resolv.conf`` for pods that use the name servers of their node."""

    async def start(self) -> None:
        """Raises RuntimeServiceError if it can't work here."""

    async def aclose(self) -> None:
        """Remove all containers unless they are ``lasting``, and everything that the runtime has changed on the host.
        Idempotent.
        """
