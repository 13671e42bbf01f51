"""The machine information that a real node's kubelet reports.

Semantics: pkg/kubelet/nodestatus, and cadvisor's machine information.
"""

import os
import platform
import shutil
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from kube.base.version import get_go_architecture
from kube.kubelet.config import KubeletConfig


def add_machine_info(config: KubeletConfig, root: Path, node_ip: str = "") -> KubeletConfig:
    """Returns the configuration with defaults filled in from this host. ``root`` is the node's directory."""
    return replace(
        config,
        capacity={**_detect_capacity(root), **config.capacity},
        architecture=get_go_architecture(),
        kernel_version=config.kernel_version or platform.release(),
        os_image=config.os_image or _read_os_name(),
        node_ip=node_ip or config.node_ip,
    )


def _detect_capacity(root: Path) -> Mapping[str, str]:
    return {
        "cpu": str(os.cpu_count() or 1),
        "memory": f"{read_meminfo()['MemTotal'] // 1024}Ki",
        "ephemeral-storage": str(shutil.disk_usage(root).total),
    }


def read_meminfo() -> dict[str, int]:
    """Returns the values in /proc/meminfo, in bytes."""
    lines = [line.split() for line in Path("/proc/meminfo").read_text().splitlines()]
    return {words[0].rstrip(":"): int(words[1]) * 1024 for words in lines}


def read_pid_usage() -> tuple[int, int]:
    """Returns the current number of processes and threads, and the system limit."""
    running = Path("/proc/loadavg").read_text().split()[3].partition("/")[2]
    limits = [int(Path("/proc/sys/kernel", name).read_text()) for name in ("pid_max", "threads-max")]
    return int(running), min(limits)


def _read_os_name() -> str:
    try:
        return platform.freedesktop_os_release().get("PRETTY_NAME", "Linux")
    except OSError:
        return "Linux"
