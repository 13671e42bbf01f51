"""Which kernel settings a pod may have."""

import pytest

from kube.api.types.core_v1 import Pod, PodSecurityContext, PodSpec, Sysctl
from kube.kubelet.node.sysctls import check_sysctls

SAFE = "kernel.shm_rmid_forced"


@pytest.mark.parametrize(
    ("name", "unsafe", "spec", "fault"),
    [
        (SAFE, (), {}, ""),
        ("net/ipv4/tcp_syncookies", (), {}, ""),
        (SAFE, (), {"host_ipc": True}, f'"{SAFE}" not allowed with host IPC enabled'),
        (
            "net.ipv4.tcp_syncookies",
            (),
            {"host_network": True},
            '"net.ipv4.tcp_syncookies" not allowed with host Net enabled',
        ),
        ("kernel.msgmax", (), {}, '"kernel.msgmax" not allowlisted'),
        ("kernel.msgmax", ("kernel.msg*",), {}, ""),
        ("net/ipv4/conf/eth0.1/forwarding", ("net.ipv4.conf.eth0/1.forwarding",), {}, ""),
    ],
)
def test_safe_settings_and_those_that_the_node_allows(name, unsafe, spec, fault):
    context = PodSecurityContext(sysctls=(Sysctl(name=name, value="1"),))
    refusal = check_sysctls(Pod(spec=PodSpec(security_context=context, **spec)), unsafe)
    assert (refusal and refusal.message) == (f"forbidden sysctl: {fault}" if fault else None)


@pytest.mark.parametrize("name", ["net.ipv4.tcp_notsent_lowat", "net.ipv4.tcp_slow_start_after_idle"])
def test_tuning_of_tcp_is_safe(name):
    context = PodSecurityContext(sysctls=(Sysctl(name=name, value="1"),))
    assert check_sysctls(Pod(spec=PodSpec(security_context=context)), ()) is None
