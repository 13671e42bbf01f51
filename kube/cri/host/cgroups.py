"""Checks whether root can set resource limits on containers. See the kernel's admin-guide/cgroup-v2."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from kube.cri.host.finding import HostCheckResult, UnsupportedHostError

ROOT: Final = Path("/sys/fs/cgroup")
_REQUIRED_CONTROLLERS: Final = ("cpu", "memory")
_MOVE_PROCESSES_COMMAND: Final = (
    "(cd /sys/fs/cgroup && mkdir -p init && for p in $(cat cgroup.procs); do echo $p 2>/dev/null >init/cgroup.procs; done;"
    " echo +cpu +memory >cgroup.subtree_control)"
)
"""A shell command that moves all processes into a child cgroup, and then enables the cpu and memory
controllers for child cgroups.
"""


def is_cgroup_v2() -> bool:
    """Whether this host has only cgroup v2."""
    return (ROOT / "cgroup.controllers").exists()


def require_cgroup_controllers() -> None:
    """Raises UnsupportedHostError if cgroups can't limit CPU and memory."""
    # Only read files here, and don't start a test container. This process may itself run in a container. A
    # failed test would switch that container's cgroup to threaded mode, which disables memory limits for
    # good.
    if is_cgroup_v2():
        folders = dict.fromkeys(_read_cgroup_file_words("cgroup.controllers"), ROOT)
    else:
        folders = {
            name: ROOT / name for name in _REQUIRED_CONTROLLERS if (ROOT / name / "cgroup.procs").exists()
        }
    # Detect whether this process runs in a container. The host's root cgroup has no cgroup.type file.
    is_nested = (ROOT / "cgroup.type").exists()
    if absent := [name for name in _REQUIRED_CONTROLLERS if name not in folders]:
        remedy = "Mount the cgroups there, and boot without cgroup_disable (on a Raspberry Pi, with cgroup_enable=memory)"
        if is_nested:
            remedy = "Delegate them to this container on its host (for rootless Docker: Delegate=yes in user@.service)"
        raise UnsupportedHostError(
            HostCheckResult(f"{ROOT} lacks the controllers {', '.join(absent)}", remedy)
        )
    if not all(os.access(folders[name], os.W_OK) for name in _REQUIRED_CONTROLLERS):
        remedy = (
            "Give this container or user namespace a cgroup of its own (docker run --privileged --cgroupns private),"
            " or run kube as an ordinary user, whose containers have no limits"
        )
        raise UnsupportedHostError(HostCheckResult(f"root can't create cgroups in {ROOT}", remedy))
    if is_nested and _read_cgroup_file_words("cgroup.procs"):
        text = "the cgroup of this container has processes, so the kernel allows no limits below it"
        raise UnsupportedHostError(
            HostCheckResult(text, "Move them into a group of their own", _MOVE_PROCESSES_COMMAND)
        )


@contextmanager
def restore_cgroup_controllers_on_exit() -> Iterator[None]:
    """On exit, disables the cgroup v2 controllers that were enabled in the root cgroup during the block. OCI
    runtimes enable all controllers as a side effect.
    """
    before = _read_cgroup_file_words("cgroup.subtree_control")
    try:
        yield
    finally:
        for name in _read_cgroup_file_words("cgroup.subtree_control") - before:
            with suppress(OSError):  # fails if another program has started to use the controller
                (ROOT / "cgroup.subtree_control").write_text(f"-{name}")


def _read_cgroup_file_words(name: str) -> set[str]:
    file = ROOT / name
    return set(file.read_text().split()) if file.exists() else set()
