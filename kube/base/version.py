"""The version of this package, the Kubernetes versions that it implements, and its platform."""

import platform

VERSION = "0.12.0"

KUBERNETES_VERSIONS = ("1.33", "1.34", "1.35", "1.36", "1.37")
"""The versions that the API server can emulate, oldest first."""
KUBERNETES_MAJOR, KUBERNETES_MINOR = KUBERNETES_VERSIONS[-1].split(".")
KUBERNETES_GIT_VERSION = f"v{KUBERNETES_VERSIONS[-1]}.0"

_GO_NAMES = {
    "x86_64": "amd64",
    "aarch64": "arm64",
    "armv6l": "arm",
    "armv7l": "arm",
    "i386": "386",
    "i686": "386",
    "x86": "386",
}


def get_go_architecture() -> str:
    """Returns the processor architecture of this machine, as Go and Kubernetes name it."""
    machine = platform.machine().lower()
    return _GO_NAMES.get(machine, machine)


def minor_version(text: str) -> str:
    """Returns ``1.34`` for ``1.34``, ``v1.34.3`` or ``1.34.x``. Raises ValueError if that version cannot be
    emulated.
    """
    version = ".".join(text.removeprefix("v").split(".")[:2])
    if version not in KUBERNETES_VERSIONS:
        raise ValueError(f"the Kubernetes version is one of {', '.join(KUBERNETES_VERSIONS)}, not {text!r}")
    return version
