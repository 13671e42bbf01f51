"""Computes the user, privileges and Linux namespaces of containers. Does no I/O.

Semantics: pkg/securitycontext, and ``determineEffectiveSecurityContext``, ``verifyRunAsNonRoot`` and
``NamespacesForPod`` of pkg/kubelet/kuberuntime.
"""

from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.core_v1 import (
    Container,
    Pod,
    PodSecurityContext,
    SeccompProfile,
    SecurityContext,
    SELinuxOptions,
)
from kube.cri.linux import (
    Capability,
    IDMapping,
    LinuxContainerSecurityContext,
    LinuxSandboxSecurityContext,
    NamespaceMode,
    NamespaceOption,
    ProfileType,
    SecurityProfile,
    SELinuxOption,
    SupplementalGroupsPolicy,
    UserNamespace,
)
from kube.kubelet import events
from kube.kubelet.container import all_containers

MASKED_PATHS: Final = (
    "/proc/asound",
    "/proc/acpi",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
    "/sys/devices/virtual/powercap",
)
READONLY_PATHS: Final = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")

_INHERITED_FIELDS: Final = ("se_linux_options", "run_as_user", "run_as_group", "run_as_non_root")
"""The fields that a container inherits from its pod."""
_IDS_PER_POD: Final = 65_536
"""The number of UIDs in a pod's user namespace (userNamespaces.idsPerPod)."""
_UID_RANGE_COUNT: Final = 65_533
_EMPTY_SECURITY_CONTEXT: Final = SecurityContext()
_EMPTY_POD_SECURITY_CONTEXT: Final = PodSecurityContext()


def effective_security_context(pod: Pod, container: Container) -> SecurityContext:
    own, of_pod = container.security_context or _EMPTY_SECURITY_CONTEXT, pod.spec.security_context
    if of_pod is None:
        return own
    return replace(
        own, **{name: getattr(of_pod, name) for name in _INHERITED_FIELDS if getattr(own, name) is None}
    )


def verify_run_as_non_root(pod: Pod, container: Container, uid: int | None = None, username: str = "") -> str:
    """Returns an error message if ``runAsNonRoot`` forbids starting the container, or an empty string. The
    image's user is given as ``uid`` or ``username``. If neither is given, the image's user is unknown.
    """
    own, of_pod = (
        container.security_context or _EMPTY_SECURITY_CONTEXT,
        pod.spec.security_context or _EMPTY_POD_SECURITY_CONTEXT,
    )
    # Neither the container nor the pod sets runAsNonRoot.
    if not own.run_as_non_root and not of_pod.run_as_non_root:
        return ""
    context = effective_security_context(pod, container)
    if not context.run_as_non_root:
        return ""
    who = f'(pod: "{events.format_pod(pod)}", container: {container.name})'
    if context.run_as_user is not None:
        return "" if context.run_as_user else f"container's runAsUser breaks non-root policy {who}"
    if uid is None and username:
        return f"container has runAsNonRoot and image has non-numeric user ({username}), cannot verify user is non-root {who}"
    return f"container has runAsNonRoot and image will run as root {who}" if uid == 0 else ""


def build_namespace_options(pod: Pod, target_id: str = "") -> NamespaceOption:
    """Returns the pod's Linux namespace options. ``target_id`` is the container whose PID namespace an
    ephemeral container joins.
    """
    spec = pod.spec
    pid = NamespaceMode.CONTAINER
    if spec.host_pid:
        pid = NamespaceMode.NODE
    elif spec.share_process_namespace:
        pid = NamespaceMode.POD
    elif target_id:
        pid = NamespaceMode.TARGET
    return NamespaceOption(
        network=NamespaceMode.NODE if spec.host_network else NamespaceMode.POD,
        pid=pid,
        ipc=NamespaceMode.NODE if spec.host_ipc else NamespaceMode.POD,
        target_id=target_id if pid is NamespaceMode.TARGET else "",
        userns_options=build_user_namespace_options(pod),
    )


def build_user_namespace_options(pod: Pod) -> UserNamespace:
    """Returns the user namespace mapping for a pod with ``hostUsers: false``."""
    if pod.spec.host_users is not False:
        return UserNamespace()
    # Pick the range of host UIDs and GIDs by hash. Collisions are rare, so nodes on the same host don't need
    # to coordinate.
    number = int.from_bytes(sha256(pod.metadata.uid.encode()).digest()[:8]) % _UID_RANGE_COUNT + 1
    mapping = (IDMapping(host_id=number * _IDS_PER_POD, container_id=0, length=_IDS_PER_POD),)
    return UserNamespace(NamespaceMode.POD, mapping, mapping)


def sandbox_security_context(pod: Pod) -> LinuxSandboxSecurityContext:
    of_pod = pod.spec.security_context or _EMPTY_POD_SECURITY_CONTEXT
    return LinuxSandboxSecurityContext(
        namespace_options=build_namespace_options(pod),
        privileged=any(
            each.security_context is not None and each.security_context.privileged
            for each in all_containers(pod.spec)
        ),
        seccomp=SecurityProfile(ProfileType.RUNTIME_DEFAULT),
        run_as_user=of_pod.run_as_user,
        run_as_group=of_pod.run_as_group,
        selinux_options=_convert_selinux_options(of_pod.se_linux_options),
        **_supplemental_group_fields(of_pod),
    )


def build_container_security_context(
    pod: Pod,
    container: Container,
    *,
    uid: int | None,
    username: str,
    profiles: Path,
    target_id: str = "",
) -> LinuxContainerSecurityContext:
    """Builds a container's CRI security context. ``uid`` and ``username`` describe the default user of the
    container's image. ``profiles`` is the node's seccomp profile directory. Raises ValueError.
    """
    context = effective_security_context(pod, container)
    of_pod = pod.spec.security_context or _EMPTY_POD_SECURITY_CONTEXT
    is_unmasked = context.proc_mount == "Unmasked"
    capabilities = context.capabilities
    apparmor = context.app_armor_profile or of_pod.app_armor_profile
    return LinuxContainerSecurityContext(
        capabilities=Capability()
        if capabilities is None
        else Capability(capabilities.add, capabilities.drop),
        privileged=bool(context.privileged),
        namespace_options=build_namespace_options(pod, target_id),
        selinux_options=_convert_selinux_options(context.se_linux_options),
        run_as_user=context.run_as_user if context.run_as_user is not None else uid,
        run_as_username=username if context.run_as_user is None else "",
        run_as_group=context.run_as_group,
        readonly_rootfs=bool(context.read_only_root_filesystem),
        no_new_privs=context.allow_privilege_escalation is False,
        masked_paths=() if is_unmasked else MASKED_PATHS,
        readonly_paths=() if is_unmasked else READONLY_PATHS,
        seccomp=_convert_seccomp_profile(context.seccomp_profile or of_pod.seccomp_profile, profiles),
        apparmor=None
        if apparmor is None
        else SecurityProfile(ProfileType(apparmor.type), apparmor.localhost_profile or ""),
        **_supplemental_group_fields(of_pod),
    )


def uid_shared_by_all_containers(pod: Pod) -> int | None:
    """Returns the UID that all containers run as, or None if their UIDs differ. The result is used as the
    owner of the pod's service account token files.
    """
    users = {effective_security_context(pod, each).run_as_user for each in all_containers(pod.spec)}
    return users.pop() if len(users) == 1 else None


def _supplemental_group_fields(context: PodSecurityContext) -> Mapping[str, Any]:
    own = () if context.fs_group is None else (context.fs_group,)
    policy = SupplementalGroupsPolicy(context.supplemental_groups_policy or "Merge")
    return {
        "supplemental_groups": (*own, *context.supplemental_groups),
        "supplemental_groups_policy": policy,
    }


def _convert_selinux_options(options: SELinuxOptions | None) -> SELinuxOption | None:
    if options is None:
        return None
    return SELinuxOption(options.user, options.role, options.type, options.level)


def _convert_seccomp_profile(profile: SeccompProfile | None, profiles: Path) -> SecurityProfile:
    if profile is None:
        return SecurityProfile(ProfileType.UNCONFINED)
    if profile.type != ProfileType.LOCALHOST.value:
        return SecurityProfile(ProfileType(profile.type))
    if not profile.localhost_profile:
        raise ValueError("localhostProfile must be set if seccompProfile type is Localhost.")
    return SecurityProfile(ProfileType.LOCALHOST, str(profiles / profile.localhost_profile))
