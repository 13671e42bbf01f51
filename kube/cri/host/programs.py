"""The programs that real nodes need, and the OS packages that provide them."""

import os
import shutil
from collections.abc import Sequence
from typing import Final

from kube.cri.host.finding import Finding, UnfitHostError, as_root, is_root

ENGINE: Final = "crun or runc"
STATIC_BUSYBOX: Final = "a static busybox"
CNI_PLUGINS: Final = "the CNI plugins"
_SYSTEM_FOLDERS: Final = ("/usr/local/sbin", "/usr/sbin", "/sbin")
"""Directories with ``nft`` and ``tc``, which are not on the PATH of ordinary users."""
_OF_NODES: Final = ("unshare", "nsenter", "setsid", "mount", "ip")
_OF_USERS: Final = ("newuidmap", "newgidmap")
_INSTALLERS: Final = ("apt-get", "dnf")
_PACKAGES: Final = {
    **dict.fromkeys(("unshare", "nsenter", "setsid"), ("util-linux", "util-linux")),
    **dict.fromkeys(_OF_USERS, ("uidmap", "shadow-utils")),
    "mount": ("mount", "util-linux"),
    "ip": ("iproute2", "iproute"),
    "nft": ("nftables", "nftables"),
    STATIC_BUSYBOX: ("busybox-static", "busybox"),
    "ctr": ("containerd", "containerd"),
    ENGINE: ("crun", "crun"),
    CNI_PLUGINS: ("containernetworking-plugins", "containernetworking-plugins"),
}
"""Maps each program to its apt and dnf package names. For unlisted programs, the package has the program's name."""


def search_path() -> str:
    """Returns the PATH for programs that run inside a node."""
    return os.pathsep.join((*os.get_exec_path(), *_SYSTEM_FOLDERS))


def missing(*names: str, path: str = "") -> list[str]:
    """Returns the programs that are not on ``path``, which defaults to a node's PATH. A name may list
    alternatives, as in "crun or runc".
    """
    path = path or search_path()
    return [name for name in names if not any(shutil.which(each, path=path) for each in name.split(" or "))]


def require(lacking: Sequence[str]) -> None:
    """Raises UnfitHostError if ``lacking`` is not empty or if a program that every node needs is missing."""
    if names := [*lacking, *missing(*_OF_NODES, *(() if is_root() else _OF_USERS))]:
        raise UnfitHostError(to_install(f"this host lacks {', '.join(names)}", *names, *missing("nft")))


def to_install(text: str, *programs: str) -> Finding:
    for column, installer in enumerate(_INSTALLERS):
        if shutil.which(installer):
            packages = dict.fromkeys(
                _PACKAGES[name][column] if name in _PACKAGES else name for name in programs
            )
            return Finding(
                text, "Install what is missing", as_root(f"{installer} install {' '.join(packages)}")
            )
    return Finding(text, "Install what is missing")
