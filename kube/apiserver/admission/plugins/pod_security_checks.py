"""The individual checks of the Pod Security Standards, for each Kubernetes version.

Source of the semantics: k8s.io/pod-security-admission/policy; KEP-2579; the page "Pod Security Standards". A
check returns a reason and a detail, or None.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

from kube.api.types.core_v1 import Container, EphemeralContainer, PodSpec, SecurityContext
from kube.api.validation.security_context import (
    APPARMOR_PREFIX,
    SECCOMP_CONTAINER_PREFIX,
    SECCOMP_POD_ANNOTATION,
)
from kube.api.validation_base.field import Field
from kube.apimachinery.gofmt import quote

_DEFAULT_CAPABILITIES: Final = frozenset(
    [
        "AUDIT_WRITE",
        "CHOWN",
        "DAC_OVERRIDE",
        "FOWNER",
        "FSETID",
        "KILL",
        "MKNOD",
        "NET_BIND_SERVICE",
        "SETFCAP",
        "SETGID",
        "SETPCAP",
        "SETUID",
        "SYS_CHROOT",
    ]
)
_SAFE_SYSCTLS: Final[Mapping[str, int]] = frozendict(
    {
        "kernel.shm_rmid_forced": 0,
        "net.ipv4.ip_local_port_range": 0,
        "net.ipv4.ip_local_reserved_ports": 27,
        "net.ipv4.ip_unprivileged_port_start": 0,
        "net.ipv4.ping_group_range": 0,
        "net.ipv4.tcp_fin_timeout": 29,
        "net.ipv4.tcp_keepalive_intvl": 29,
        "net.ipv4.tcp_keepalive_probes": 29,
        "net.ipv4.tcp_keepalive_time": 29,
        "net.ipv4.tcp_notsent_lowat": 37,
        "net.ipv4.tcp_rmem": 32,
        "net.ipv4.tcp_slow_start_after_idle": 37,
        "net.ipv4.tcp_syncookies": 0,
        "net.ipv4.tcp_wmem": 32,
    }
)
"""Maps each safe sysctl to the Kubernetes minor version that first allowed it."""
_SELINUX_TYPES: Final[Mapping[str, int]] = frozendict(
    {
        "": 0,
        "container_t": 0,
        "container_init_t": 0,
        "container_kvm_t": 0,
        "container_engine_t": 31,
    }
)
"""Maps each SELinux type to the Kubernetes minor version that first allowed it."""
_NEVER_ALLOWED_VERSION: Final = 1_000_000
_ALLOWED_PROFILE_TYPES: Final = frozenset(("RuntimeDefault", "Localhost"))
_RESTRICTED_VOLUMES: Final = frozenset(
    (
        "config_map",
        "csi",
        "downward_api",
        "empty_dir",
        "ephemeral",
        "image",
        "persistent_volume_claim",
        "projected",
        "secret",
    )
)
_EMPTY_SECURITY_CONTEXT: Final = SecurityContext()


class PodUnderCheck(Struct, frozen=True):
    """The pod or pod template being checked, with the minor version of the standards to apply."""

    annotations: Mapping[str, str]
    spec: PodSpec
    minor: int
    relaxes_user_namespaces: bool = False
    """Whether pods in a user namespace skip some checks even before version 1.35."""

    def containers(self) -> Iterator[Container | EphemeralContainer]:
        yield from self.spec.init_containers
        yield from self.spec.containers
        yield from self.spec.ephemeral_containers

    def get_pod_security_field(self, field: str) -> Any:
        return None if self.spec.security_context is None else getattr(self.spec.security_context, field)

    def find_violating_containers(self, is_bad: Callable[[SecurityContext], bool]) -> list[str]:
        return [
            each.name
            for each in self.containers()
            if is_bad(each.security_context or _EMPTY_SECURITY_CONTEXT)
        ]

    def describe_violating_pod_parts(self, field: str, is_bad: Callable[[Any], bool]) -> str:
        """Describes where the field has a forbidden value, e.g. 'pod and container "a"', or returns ""."""
        of_pod = ["pod"] if is_bad(self.get_pod_security_field(field)) else []
        names = self.find_violating_containers(lambda context: is_bad(getattr(context, field)))
        return " and ".join(of_pod + ([_describe_containers(names)] if names else []))

    @property
    def is_windows(self) -> bool:
        """Whether the pod is exempt from Linux-only checks because it runs on Windows."""
        return self.minor >= 25 and self.spec.os is not None and self.spec.os.name == "windows"

    @property
    def uses_user_namespace(self) -> bool:
        """Whether the pod is exempt from some checks because it runs in a user namespace (KEP-127)."""
        return self.spec.host_users is False and (self.minor >= 35 or self.relaxes_user_namespaces)


Violation = tuple[str, str]
Check = Callable[[PodUnderCheck], Violation | None]


def _join_quoted(names: Iterable[str]) -> str:
    return ", ".join(quote(name) for name in names)


def _pluralize(word: str, names: Collection[str]) -> str:
    """Returns the word, pluralized unless there is exactly one name."""
    return word if len(names) == 1 else f"{word}s"


def _describe_containers(names: Collection[str]) -> str:
    return f"{_pluralize('container', names)} {_join_quoted(names)}"


def _pluralize_verb_use(names: Collection[str]) -> str:
    return "uses" if len(names) == 1 else "use"


def _find_forbidden_profiles(judged: PodUnderCheck, field: str) -> tuple[str, list[str]]:
    """Finds forbidden AppArmor or seccomp profiles. Returns a text that says where they are set, and a list
    of their types.
    """
    types: set[str] = set()

    def is_forbidden_profile(profile: Any) -> bool:
        if profile is None or profile.type in _ALLOWED_PROFILE_TYPES:
            return False
        types.add(profile.type)
        return True

    return judged.describe_violating_pod_parts(field, is_forbidden_profile), sorted(types)


def _added_capabilities_error(judged: PodUnderCheck, allowed: frozenset[str]) -> str:
    """Returns an error message if a container adds a capability that is not allowed, or an empty string."""
    added: set[str] = set()

    def adds_forbidden_capability(context: SecurityContext) -> bool:
        more = set() if context.capabilities is None else set(context.capabilities.add) - allowed
        added.update(more)
        return bool(more)

    names = judged.find_violating_containers(adds_forbidden_capability)
    if not names:
        return ""
    return f"{_describe_containers(names)} must not include {_join_quoted(sorted(added))} in securityContext.capabilities.add"


# Checks of the baseline level


def check_app_armor_profile(judged: PodUnderCheck) -> Violation | None:
    setters, types = _find_forbidden_profiles(judged, "app_armor_profile")
    annotated = sorted(
        f"{name}={quote(value)}"
        for name, value in judged.annotations.items()
        if name.startswith(APPARMOR_PREFIX)
        and value not in ("", "runtime/default")
        and not value.startswith("localhost/")
    )
    places = " and ".join(filter(None, (setters, _pluralize("annotation", annotated) if annotated else "")))
    if not places:
        return None
    forbidden = types + annotated
    reason = _pluralize("forbidden AppArmor profile", forbidden)
    return reason, f"{places} must not set AppArmor profile type to {_join_quoted(forbidden)}"


def check_capabilities_baseline(judged: PodUnderCheck) -> Violation | None:
    detail = _added_capabilities_error(judged, _DEFAULT_CAPABILITIES)
    return ("non-default capabilities", detail) if detail else None


def check_host_namespaces(judged: PodUnderCheck) -> Violation | None:
    spec = judged.spec
    held = (("hostNetwork", spec.host_network), ("hostPID", spec.host_pid), ("hostIPC", spec.host_ipc))
    shared = [f"{name}=true" for name, value in held if value]
    return ("host namespaces", ", ".join(shared)) if shared else None


def check_host_path_volumes(judged: PodUnderCheck) -> Violation | None:
    names = [volume.name for volume in judged.spec.volumes if volume.host_path is not None]
    return ("hostPath volumes", f"{_pluralize('volume', names)} {_join_quoted(names)}") if names else None


def check_host_ports(judged: PodUnderCheck) -> Violation | None:
    found = {
        container.name: {str(port.host_port) for port in container.ports if port.host_port}
        for container in judged.containers()
    }
    names = [name for name, ports in found.items() if ports]
    if not names:
        return None
    ports = sorted(set().union(*found.values()))
    return (
        "hostPort",
        f"{_describe_containers(names)} {_pluralize_verb_use(names)} {_pluralize('hostPort', ports)} {', '.join(ports)}",
    )


def check_probe_and_hook_host_fields(judged: PodUnderCheck) -> Violation | None:
    found = {container.name: set(_iter_probe_and_hook_hosts(container)) for container in judged.containers()}
    names = sorted(name for name, hosts in found.items() if hosts)
    if not names:
        return None
    hosts = sorted(set().union(*found.values()))
    what = _pluralize("probe or lifecycle host", hosts)
    return (
        "probe or lifecycle host",
        f"{_describe_containers(names)} {_pluralize_verb_use(names)} {what} {_join_quoted(hosts)}",
    )


def _iter_probe_and_hook_hosts(container: Container | EphemeralContainer) -> Iterator[str]:
    lifecycle = container.lifecycle
    handlers = (
        container.liveness_probe,
        container.readiness_probe,
        container.startup_probe,
        None if lifecycle is None else lifecycle.post_start,
        None if lifecycle is None else lifecycle.pre_stop,
    )
    for handler in handlers:
        if handler is None:
            continue
        if handler.http_get is not None and handler.http_get.host:
            yield handler.http_get.host
        if handler.tcp_socket is not None and handler.tcp_socket.host:
            yield handler.tcp_socket.host


def check_privileged(judged: PodUnderCheck) -> Violation | None:
    names = judged.find_violating_containers(lambda context: bool(context.privileged))
    return (
        ("privileged", f"{_describe_containers(names)} must not set securityContext.privileged=true")
        if names
        else None
    )


def check_proc_mount_baseline(judged: PodUnderCheck) -> Violation | None:
    return None if judged.uses_user_namespace else check_proc_mount_restricted(judged)


def check_selinux_options(judged: PodUnderCheck) -> Violation | None:
    types: set[str] = set()
    others: set[str] = set()

    def has_forbidden_options(options: Any) -> bool:
        if options is None:
            return False
        is_forbidden = _SELINUX_TYPES.get(options.type, _NEVER_ALLOWED_VERSION) > judged.minor
        if is_forbidden:
            types.add(options.type)
        fields = {name for name in ("user", "role") if getattr(options, name)}
        others.update(fields)
        return is_forbidden or bool(fields)

    setters = judged.describe_violating_pod_parts("se_linux_options", has_forbidden_options)
    if not setters:
        return None
    faults = [f"{_pluralize('type', types)} {_join_quoted(sorted(types))}"] if types else []
    faults += [f"{name} may not be set" for name in ("user", "role") if name in others]
    return "seLinuxOptions", f"{setters} set forbidden securityContext.seLinuxOptions: {'; '.join(faults)}"


def _check_seccomp_annotations(judged: PodUnderCheck) -> Violation | None:
    keys = (
        SECCOMP_POD_ANNOTATION,
        *(f"{SECCOMP_CONTAINER_PREFIX}{each.name}" for each in judged.containers()),
    )
    annotations = judged.annotations
    values = sorted(
        f"{key}={quote(annotations[key])}"
        for key in keys
        if key in annotations
        and annotations[key] not in ("runtime/default", "docker/default")
        and not annotations[key].startswith("localhost/")
    )
    if not values:
        return None
    return "seccompProfile", f"forbidden {_pluralize('annotation', values)} {', '.join(values)}"


def check_seccomp_baseline(judged: PodUnderCheck) -> Violation | None:
    if judged.minor < 19:
        return _check_seccomp_annotations(judged)
    setters, types = _find_forbidden_profiles(judged, "seccomp_profile")
    if not setters:
        return None
    return (
        "seccompProfile",
        f"{setters} must not set securityContext.seccompProfile.type to {_join_quoted(types)}",
    )


def check_sysctls(judged: PodUnderCheck) -> Violation | None:
    held = judged.get_pod_security_field("sysctls") or ()
    names = [
        each.name for each in held if _SAFE_SYSCTLS.get(each.name, _NEVER_ALLOWED_VERSION) > judged.minor
    ]
    return ("forbidden sysctls", ", ".join(names)) if names else None


def check_windows_host_process(judged: PodUnderCheck) -> Violation | None:
    setters = judged.describe_violating_pod_parts(
        "windows_options", lambda options: options is not None and options.host_process is True
    )
    if not setters:
        return None
    return "hostProcess", f"{setters} must not set securityContext.windowsOptions.hostProcess=true"


# Checks of the restricted level


def check_privilege_escalation(judged: PodUnderCheck) -> Violation | None:
    names = judged.find_violating_containers(lambda context: context.allow_privilege_escalation is not False)
    if not names or judged.is_windows:
        return None
    detail = f"{_describe_containers(names)} must set securityContext.allowPrivilegeEscalation=false"
    return "allowPrivilegeEscalation != false", detail


def check_capabilities_restricted(judged: PodUnderCheck) -> Violation | None:
    if judged.is_windows:
        return None
    keeping = judged.find_violating_containers(
        lambda context: context.capabilities is None or "ALL" not in context.capabilities.drop
    )
    faults = (
        [f'{_describe_containers(keeping)} must set securityContext.capabilities.drop=["ALL"]']
        if keeping
        else []
    )
    if adding := _added_capabilities_error(judged, frozenset(("NET_BIND_SERVICE",))):
        faults.append(adding)
    return ("unrestricted capabilities", "; ".join(faults)) if faults else None


def check_proc_mount_restricted(judged: PodUnderCheck) -> Violation | None:
    values: set[str] = set()

    def has_forbidden_proc_mount(context: SecurityContext) -> bool:
        if context.proc_mount in (None, "Default"):
            return False
        values.add(context.proc_mount)
        return True

    names = judged.find_violating_containers(has_forbidden_proc_mount)
    if not names:
        return None
    return (
        "procMount",
        f"{_describe_containers(names)} must not set securityContext.procMount to {_join_quoted(sorted(values))}",
    )


def check_restricted_volumes(judged: PodUnderCheck) -> Violation | None:
    bad = [
        volume
        for volume in judged.spec.volumes
        if all(getattr(volume, field) is None for field in _RESTRICTED_VOLUMES)
    ]
    if not bad:
        return None
    names = [volume.name for volume in bad]
    types = sorted(
        {
            str(at)
            for volume in bad
            for at, _ in Field().non_null_attributes_with_paths(volume, *volume.__struct_fields__)
        }
        - {"name"}
    )
    volumes = f"{_pluralize('volume', names)} {_join_quoted(names)} {_pluralize_verb_use(names)}"
    return (
        "restricted volume types",
        f"{volumes} {_pluralize('restricted volume type', types)} {_join_quoted(types)}",
    )


def check_run_as_non_root(judged: PodUnderCheck) -> Violation | None:
    if judged.uses_user_namespace:
        return None
    setters = judged.describe_violating_pod_parts("run_as_non_root", lambda value: value is False)
    if setters:
        return "runAsNonRoot != true", f"{setters} must not set securityContext.runAsNonRoot=false"
    silent = judged.find_violating_containers(lambda context: context.run_as_non_root is None)
    if not silent or judged.get_pod_security_field("run_as_non_root"):
        return None
    return (
        "runAsNonRoot != true",
        f"pod or {_describe_containers(silent)} must set securityContext.runAsNonRoot=true",
    )


def check_run_as_user(judged: PodUnderCheck) -> Violation | None:
    if judged.uses_user_namespace:
        return None
    setters = judged.describe_violating_pod_parts("run_as_user", lambda value: value == 0)
    return ("runAsUser=0", f"{setters} must not set runAsUser=0") if setters else None


def check_seccomp_restricted(judged: PodUnderCheck) -> Violation | None:
    if judged.is_windows:
        return None
    if (violation := check_seccomp_baseline(judged)) is not None:
        return violation
    silent = judged.find_violating_containers(lambda context: context.seccomp_profile is None)
    if not silent or judged.get_pod_security_field("seccomp_profile") is not None:
        return None
    what = 'must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"'
    return "seccompProfile", f"pod or {_describe_containers(silent)} {what}"
