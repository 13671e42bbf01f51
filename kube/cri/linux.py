"""The options of pods and containers on Linux: namespaces, users, privileges and limits.

The classes follow the CRI v1 messages of the same names.
"""

from collections.abc import Mapping
from enum import Enum

import msgspec

from kube.apimachinery.meta.struct import EMPTY_MAP


class NamespaceMode(Enum):
    POD = "POD"
    """All containers of the pod share the namespace."""
    CONTAINER = "CONTAINER"
    """The container has its own namespace."""
    NODE = "NODE"
    """The container uses the node's namespace."""
    TARGET = "TARGET"
    """The container joins the namespace of the container ``target_id``. Ephemeral containers use this for the
    PID namespace.
    """


class IDMapping(msgspec.Struct, frozen=True):
    host_id: int
    container_id: int
    length: int


class UserNamespace(msgspec.Struct, frozen=True):
    """User namespace options. Mode POD creates a namespace with these mappings, and mode NODE uses the host's."""

    mode: NamespaceMode = NamespaceMode.NODE
    uids: tuple[IDMapping, ...] = ()
    gids: tuple[IDMapping, ...] = ()


class NamespaceOption(msgspec.Struct, frozen=True):
    network: NamespaceMode = NamespaceMode.POD
    pid: NamespaceMode = NamespaceMode.CONTAINER
    """The PID namespace mode. It must always be sent to the runtime, because CRI's default is POD, not CONTAINER."""
    ipc: NamespaceMode = NamespaceMode.POD
    target_id: str = ""
    userns_options: UserNamespace = UserNamespace()


class SupplementalGroupsPolicy(Enum):
    """Whether the user's groups from the image's ``/etc/group`` are added to the supplemental groups."""

    MERGE = "Merge"
    STRICT = "Strict"


class ProfileType(Enum):
    RUNTIME_DEFAULT = "RuntimeDefault"
    UNCONFINED = "Unconfined"
    LOCALHOST = "Localhost"


class SecurityProfile(msgspec.Struct, frozen=True):
    """A seccomp or AppArmor profile. ``localhost_ref`` is the absolute path of a seccomp profile or the name
    of an AppArmor profile.
    """

    profile_type: ProfileType = ProfileType.UNCONFINED
    localhost_ref: str = ""


class SELinuxOption(msgspec.Struct, frozen=True):
    user: str = ""
    role: str = ""
    type: str = ""
    level: str = ""


class Capability(msgspec.Struct, frozen=True):
    """Capabilities to add and drop. Each entry is a name without the ``CAP_`` prefix, or ``ALL``."""

    add_capabilities: tuple[str, ...] = ()
    drop_capabilities: tuple[str, ...] = ()


class HugepageLimit(msgspec.Struct, frozen=True):
    """A limit on huge pages. ``page_size`` is ``2MB`` or ``1GB``, and ``limit`` is in bytes."""

    page_size: str
    limit: int


class LinuxContainerResources(msgspec.Struct, frozen=True):
    """Resource limits in cgroup v1 units, which the runtime converts for v2. 0 means "not set"."""

    cpu_period: int = 0
    cpu_quota: int = 0
    cpu_shares: int = 0
    memory_limit_in_bytes: int = 0
    oom_score_adj: int = 0
    cpuset_cpus: str = ""
    cpuset_mems: str = ""
    hugepage_limits: tuple[HugepageLimit, ...] = ()
    unified: Mapping[str, str] = EMPTY_MAP
    """Maps cgroup v2 file names, such as ``memory.high``, to values. These override the other fields."""
    memory_swap_limit_in_bytes: int = 0


class LinuxSecurityContext(msgspec.Struct, frozen=True, kw_only=True):
    """The fields shared by sandbox and container security contexts."""

    namespace_options: NamespaceOption = NamespaceOption()
    selinux_options: SELinuxOption | None = None
    run_as_user: int | None = None
    run_as_group: int | None = None
    readonly_rootfs: bool = False
    supplemental_groups: tuple[int, ...] = ()
    supplemental_groups_policy: SupplementalGroupsPolicy = SupplementalGroupsPolicy.MERGE
    privileged: bool = False
    seccomp: SecurityProfile = SecurityProfile()
    apparmor: SecurityProfile | None = None
    """The AppArmor profile, or None for the runtime's default. On a host without AppArmor, any profile other
    than Unconfined is an error.
    """


class LinuxSandboxSecurityContext(LinuxSecurityContext, frozen=True, kw_only=True):
    pass


class LinuxContainerSecurityContext(LinuxSecurityContext, frozen=True, kw_only=True):
    """A container's security context. ``run_as_username`` is the image's user name, and is set only if
    ``run_as_user`` is not.
    """

    capabilities: Capability = Capability()
    run_as_username: str = ""
    no_new_privs: bool = False
    masked_paths: tuple[str, ...] = ()
    readonly_paths: tuple[str, ...] = ()


class LinuxPodSandboxConfig(msgspec.Struct, frozen=True):
    """A sandbox's Linux options.

    ``cgroup_parent`` is the pod's cgroup, such as ``/kubepods/burstable/pod1a2b``, relative to the root of
    each cgroup controller. The kubelet creates and removes it. ``overhead`` and ``resources`` describe the
    whole pod and are informational only.
    """

    cgroup_parent: str = ""
    security_context: LinuxSandboxSecurityContext = LinuxSandboxSecurityContext()
    sysctls: Mapping[str, str] = EMPTY_MAP
    overhead: LinuxContainerResources = LinuxContainerResources()
    resources: LinuxContainerResources = LinuxContainerResources()


class LinuxContainerConfig(msgspec.Struct, frozen=True):
    resources: LinuxContainerResources = LinuxContainerResources()
    security_context: LinuxContainerSecurityContext = LinuxContainerSecurityContext()


class LinuxContainerUser(msgspec.Struct, frozen=True):
    """The user that the container's init process started as."""

    uid: int
    gid: int
    supplemental_groups: tuple[int, ...] = ()


DEFAULT_POD = LinuxPodSandboxConfig()
DEFAULT_CONTAINER = LinuxContainerConfig()
HOST_NETWORK = LinuxPodSandboxConfig(
    security_context=LinuxSandboxSecurityContext(
        namespace_options=NamespaceOption(network=NamespaceMode.NODE)
    )
)
"""The sandbox options of a simulated pod with ``hostNetwork``."""
