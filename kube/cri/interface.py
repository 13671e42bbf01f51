"""The interfaces of a container runtime and an image store.

Names and semantics: the Container Runtime Interface v1 (k8s.io/cri-api, ``RuntimeService`` and ``ImageService``).
``kube.cri.linux`` has its options for Linux, ``kube.cri.stats`` its statistics, and ``kube.cri.streaming`` exec,
attach and port-forward. Messages that consist of one field are left out: a container's ``metadata.name`` is its
``name``. Times are wall seconds since the epoch, and 0 means "not yet". Every method may be a network call and
raises only RuntimeServiceError.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from typing import Protocol

import msgspec

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.linux import (
    DEFAULT_CONTAINER,
    DEFAULT_POD,
    IDMapping,
    LinuxContainerConfig,
    LinuxContainerResources,
    LinuxContainerUser,
    LinuxPodSandboxConfig,
    NamespaceMode,
)
from kube.cri.stats import ImageFsInfo, PodSandboxStats


class RuntimeServiceError(Exception):
    """An operation of the runtime has failed. Users see the message.

    ``reason`` is the waiting reason for the container's status, or "" for the operation's usual one.
    """

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class RuntimeUnavailableError(Exception):
    """The runtime that was asked for does not work on this host."""


class NotFoundError(RuntimeServiceError):
    """There is no sandbox or container with this id."""


_NO_HOST_USERS = "can't set `spec.hostUsers: false`, "


class ExecTimeoutError(RuntimeServiceError):
    """A command took longer than ``exec_sync`` allows, and was killed."""


class SandboxState(Enum):
    READY = "SANDBOX_READY"
    NOT_READY = "SANDBOX_NOTREADY"


class ContainerState(Enum):
    CREATED = "CONTAINER_CREATED"
    RUNNING = "CONTAINER_RUNNING"
    EXITED = "CONTAINER_EXITED"
    UNKNOWN = "CONTAINER_UNKNOWN"


class DNSConfig(msgspec.Struct, frozen=True):
    """The content of ``/etc/resolv.conf``."""

    servers: tuple[str, ...] = ()
    searches: tuple[str, ...] = ()
    options: tuple[str, ...] = ()


class PortMapping(msgspec.Struct, frozen=True):
    """A port of the node that leads to one of the pod. ``protocol`` is TCP, UDP or SCTP."""

    container_port: int
    host_port: int
    protocol: str = "TCP"
    host_ip: str = ""


class PodSandboxConfig(msgspec.Struct, frozen=True):
    """``annotations`` come from the pod. ``attempt`` counts the sandboxes of a pod from 0.

    ``log_directory`` is the folder in which the runtime writes the logs of the containers. If it is "", the runtime
    keeps them itself. If ``dns_config`` is None, containers get the node's own ``/etc/resolv.conf``.

    ``container_names`` does not exist in CRI. It is set if there are annotations, because some of them name a
    container.
    """

    name: str
    uid: str
    namespace: str
    attempt: int = 0
    hostname: str = ""
    labels: Mapping[str, str] = EMPTY_MAP
    annotations: Mapping[str, str] = EMPTY_MAP
    container_names: tuple[str, ...] = ()
    log_directory: str = ""
    dns_config: DNSConfig | None = None
    port_mappings: tuple[PortMapping, ...] = ()
    linux: LinuxPodSandboxConfig = DEFAULT_POD

    @property
    def host_network(self) -> bool:
        return self.linux.security_context.namespace_options.network is NamespaceMode.NODE

    @property
    def host_users(self) -> bool:
        """Whether the pod's users are those of the host, rather than others in a user namespace."""
        return self.linux.security_context.namespace_options.userns_options.mode is NamespaceMode.NODE


class PodSandboxStatus(msgspec.Struct, frozen=True, gc=False):
    id: str
    uid: str
    attempt: int
    state: SandboxState
    created_at: float
    ips: tuple[str, ...] = ()
    """Empty for a pod in the host's network."""


class ImageSpec(msgspec.Struct, frozen=True):
    image: str
    annotations: Mapping[str, str] = EMPTY_MAP


class AuthConfig(msgspec.Struct, frozen=True):
    """The credentials for a registry. ``identity_token`` and ``registry_token`` are bearer tokens."""

    username: str = ""
    password: str = ""
    server_address: str = ""
    identity_token: str = ""
    registry_token: str = ""


class Image(msgspec.Struct, frozen=True):
    """An image in the store. Containers report ``id`` as their image.

    Its containers run as ``uid``, or as ``username`` if the image names its user. If both are unset, they run as root.
    """

    id: str
    repo_tags: tuple[str, ...] = ()
    repo_digests: tuple[str, ...] = ()
    size: int = 0
    uid: int | None = None
    username: str = ""
    pinned: bool = False
    """Garbage collection keeps the image."""


class MountPropagation(Enum):
    PRIVATE = "PROPAGATION_PRIVATE"
    HOST_TO_CONTAINER = "PROPAGATION_HOST_TO_CONTAINER"
    BIDIRECTIONAL = "PROPAGATION_BIDIRECTIONAL"


class Mount(msgspec.Struct, frozen=True):
    """A file or folder of the host in a container, or the folder ``image_sub_path`` of an image, which is then always
    read-only.
    """

    container_path: str
    host_path: str = ""
    readonly: bool = False
    propagation: MountPropagation = MountPropagation.PRIVATE
    recursive_read_only: bool = False
    image: ImageSpec | None = None
    image_sub_path: str = ""
    uid_mappings: tuple[IDMapping, ...] = ()
    gid_mappings: tuple[IDMapping, ...] = ()


class Device(msgspec.Struct, frozen=True):
    """A device of the host. ``permissions`` are those of the cgroup: ``rwm``."""

    container_path: str
    host_path: str
    permissions: str = "rwm"


class ContainerConfig(msgspec.Struct, frozen=True):
    """``annotations`` are set by the kubelet (``CONTAINER_TYPE``, ``RESTART_POLICY``). ``image_ref`` is the image's id.

    ``log_path`` is relative to the sandbox's ``log_directory``.
    """

    name: str
    image: str
    image_ref: str
    attempt: int = 0
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    working_dir: str = ""
    envs: tuple[tuple[str, str], ...] = ()
    annotations: Mapping[str, str] = EMPTY_MAP
    log_path: str = ""
    mounts: tuple[Mount, ...] = ()
    ports: tuple[tuple[str, int], ...] = ()
    """The names and numbers of the ports that the container declares. CRI has no such field."""
    devices: tuple[Device, ...] = ()
    labels: Mapping[str, str] = EMPTY_MAP
    stdin: bool = False
    stdin_once: bool = False
    """Close the container's input when the first client that was attached leaves."""
    tty: bool = False
    linux: LinuxContainerConfig = DEFAULT_CONTAINER
    stop_signal: str = ""
    """The signal that asks the container to stop, such as ``SIGTERM``; "" for the image's own."""


CONTAINER_TYPE = "io.kubernetes.container.type"
"""``init``, ``sidecar``, ``regular`` or ``ephemeral``."""
RESTART_POLICY = "io.kubernetes.pod.restartPolicy"


class ContainerStatus(msgspec.Struct, frozen=True, gc=False):
    """``reason`` is set when the container has exited: Completed, Error, OOMKilled, ...

    ``image`` is the runtime's name of the image, ``user_specified_image`` the name that the container was
    created with, or "".
    """

    id: str
    name: str
    attempt: int
    state: ContainerState
    created_at: float
    image: str
    image_ref: str
    started_at: float = 0.0
    finished_at: float = 0.0
    exit_code: int = 0
    reason: str = ""
    message: str = ""
    user_specified_image: str = ""
    log_path: str = ""
    """The absolute path of the log file, or ""."""
    resources: LinuxContainerResources | None = None
    user: LinuxContainerUser | None = None


class PodStatus(msgspec.Struct, frozen=True, gc=False):
    """A pod's newest sandbox and its containers, the newest first."""

    sandbox: PodSandboxStatus | None = None
    containers: tuple[ContainerStatus, ...] = ()

    def find(self, name: str) -> ContainerStatus | None:
        for status in self.containers:
            if status.name == name:
                return status
        return None


NO_STATUS = PodStatus()


class ExecSyncResponse(msgspec.Struct, frozen=True):
    stdout: bytes = b""
    stderr: bytes = b""
    exit_code: int = 0


class EventType(Enum):
    CREATED = "CONTAINER_CREATED_EVENT"
    STARTED = "CONTAINER_STARTED_EVENT"
    STOPPED = "CONTAINER_STOPPED_EVENT"
    DELETED = "CONTAINER_DELETED_EVENT"


class ContainerEvent(msgspec.Struct, frozen=True):
    """A container has changed on its own, or has finished an earlier request."""

    type: EventType
    container_id: str
    pod_uid: str
    created_at: float


EventListener = Callable[[ContainerEvent], None]


class RuntimeHandler(msgspec.Struct, frozen=True):
    """What a RuntimeClass can name. The usual one has the name ""."""

    name: str
    recursive_read_only_mounts: bool = False
    user_namespaces: bool = False


def check_user_namespaces(handlers: Iterable[RuntimeHandler], name: str) -> None:
    """Raises RuntimeServiceError if the handler with this name can't give a pod a user namespace."""
    if not any(each.user_namespaces for each in handlers if each.name == name):
        who = f'RuntimeClass handler "{name}"' if name else "runtime"
        raise RuntimeServiceError(f"{_NO_HOST_USERS}{who} does not support user namespaces")


class RuntimeService(Protocol):
    """Runs the sandboxes and containers of one node."""

    @property
    def name(self) -> str:
        """The scheme of container ids as the API shows them: ``containerd``."""

    @property
    def version(self) -> str: ...

    @property
    def recursive_read_only(self) -> bool:
        """Whether mounts can have ``recursive_read_only``."""

    @property
    def handlers(self) -> tuple[RuntimeHandler, ...]:
        """What ``run_pod_sandbox`` takes as its handler. () if that is unknown."""

    def listen(self, listener: EventListener | None) -> None:
        """Set the function that gets events on the event loop, or None (CRI's GetContainerEvents)."""

    def set_pod_cidr(self, pod_cidr: str) -> None:
        """Set the range of the pods' addresses (CRI's UpdateRuntimeConfig). It counts from the next sandbox on, so a
        runtime may send it to another process later.
        """

    async def status(self) -> str:
        """Why the runtime can't run containers now, or "" (its conditions RuntimeReady and NetworkReady)."""

    async def list_pod_sandboxes(self) -> Mapping[str, str]:
        """The ids of the newest sandboxes, by pod uid."""

    async def run_pod_sandbox(self, config: PodSandboxConfig, runtime_handler: str = "") -> str:
        """Create a pod's sandbox with its network; returns its id. The handler is that of the pod's RuntimeClass."""

    async def stop_pod_sandbox(self, sandbox_id: str) -> None:
        """Kill the containers and release the addresses. Idempotent, also for unknown ids."""

    async def remove_pod_sandbox(self, sandbox_id: str) -> None:
        """Remove the sandbox and its containers. Idempotent, also for unknown ids."""

    async def create_container(
        self, sandbox_id: str, config: ContainerConfig, sandbox_config: PodSandboxConfig | None = None
    ) -> str:
        """Create a container without starting it; returns its id. ``sandbox_config`` is the one that the sandbox was
        created with. Simulated pods leave it out.
        """

    async def start_container(self, container_id: str) -> None:
        """Start a created container. It may stay CREATED until its STARTED event."""

    async def stop_container(self, container_id: str, timeout: float) -> None:  # noqa: ASYNC109  # CRI's own parameter
        """Stop a container, by force after ``timeout`` seconds; returns when it has exited. Idempotent, also
        for unknown ids.
        """

    async def remove_container(self, container_id: str) -> None:
        """Remove a container, and kill it if it runs. Idempotent, also for unknown ids."""

    async def pod_status(self, pod_uid: str) -> PodStatus:
        """The status of a pod (CRI's list calls, filtered by the pod's uid)."""

    async def exec_sync(self, container_id: str, cmd: Sequence[str], timeout: float) -> ExecSyncResponse:  # noqa: ASYNC109  # CRI's own parameter
        """Run a command in a container until it ends. Raises ExecTimeoutError after ``timeout`` seconds; 0 means
        forever.
        """

    async def update_container_resources(self, container_id: str, resources: LinuxContainerResources) -> None:
        """Change the limits of a container without restarting it."""

    async def reopen_container_log(self, container_id: str) -> None:
        """Write the log to a new file with the same path, because the old one was renamed."""

    async def list_pod_sandbox_stats(self) -> tuple[PodSandboxStats, ...]:
        """The use of resources by all pods that run."""


class ImageService(Protocol):
    """The images of one node."""

    async def image_status(self, spec: ImageSpec) -> Image | None:
        """The image, or None if the node lacks it."""

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:
        """Pull an image. Raises RuntimeServiceError with the registry's error."""

    async def list_images(self) -> tuple[Image, ...]: ...

    async def remove_image(self, spec: ImageSpec) -> None:
        """Remove an image with all of its names. Idempotent, also for unknown images."""

    async def image_fs_info(self) -> ImageFsInfo:
        """The disk space that images and containers use."""
