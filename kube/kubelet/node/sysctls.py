"""Decides which sysctls pods may set. Does no I/O.

Semantics: pkg/kubelet/sysctl. A sysctl is safe if it cannot affect other pods.
"""

from collections.abc import Iterable
from typing import Final

from kube.api.types.core_v1 import Pod, PodSpec
from kube.kubelet.node.admission import PodAdmissionRejection

_SAFE_SYSCTLS: Final = (
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.ping_group_range",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_wmem",
    "net.ipv4.tcp_slow_start_after_idle",
    "net.ipv4.tcp_notsent_lowat",
)


def check_sysctls(pod: Pod, unsafe: Iterable[str]) -> PodAdmissionRejection | None:
    """Returns a rejection if the pod sets a forbidden sysctl. ``unsafe`` lists the node's allowed unsafe
    sysctls, which may end with ``*``.
    """
    context = pod.spec.security_context
    if context is not None:
        for sysctl in context.sysctls:
            if fault := _validate_sysctl(
                normalize_sysctl_name(sysctl.name), pod.spec, (*_SAFE_SYSCTLS, *unsafe)
            ):
                return PodAdmissionRejection("SysctlForbidden", f"forbidden sysctl: {fault}")
    return None


def normalize_sysctl_name(name: str) -> str:
    """Converts a slash-separated sysctl name to dot-separated form by swapping slashes and dots:
    ``net/ipv4/conf/eth0.1`` becomes ``net.ipv4.conf.eth0/1``.
    """
    has_slashes = "/" in name and "." not in name.partition("/")[0]
    return name.translate(str.maketrans("/.", "./")) if has_slashes else name


def _validate_sysctl(name: str, spec: PodSpec, allowed: Iterable[str]) -> str:
    if not any(name == each or (each.endswith("*") and name.startswith(each[:-1])) for each in allowed):
        return f'"{name}" not allowlisted'
    of_network = name.startswith("net.")
    if spec.host_network if of_network else spec.host_ipc:
        return f'"{name}" not allowed with host {"Net" if of_network else "IPC"} enabled'
    return ""
