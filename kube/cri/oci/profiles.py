"""Resolves seccomp and AppArmor profiles on this host.

Follows generateSeccompSpecOpts and generateApparmorSpecOpts in containerd's CRI plugin.
"""

from collections.abc import Collection
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.cri.interface import RuntimeServiceError
from kube.cri.linux import LinuxContainerSecurityContext, ProfileType
from kube.cri.oci.seccomp import default_seccomp_profile

APPARMOR_PROFILES_FILE: Final = Path("/sys/kernel/security/apparmor/profiles")
_DEFAULT_APPARMOR_PROFILES: Final = ("cri-containerd.apparmor.d", "crio-default", "docker-default")


def resolve_seccomp_profile(
    context: LinuxContainerSecurityContext, machine: str, capabilities: Collection[str]
) -> dict[str, Any] | None:
    """Returns ``linux.seccomp`` for the OCI spec, or None to allow all system calls. Raises RuntimeServiceError."""
    wanted = context.seccomp
    if context.privileged or wanted.profile_type is ProfileType.UNCONFINED:
        return None
    if wanted.profile_type is ProfileType.RUNTIME_DEFAULT:
        return default_seccomp_profile(machine, capabilities)
    path = wanted.localhost_ref.removeprefix("localhost/")
    try:
        return msgspec.json.decode(Path(path).read_bytes(), type=dict[str, Any])
    except OSError as error:
        why = (error.strerror or "").lower()
        raise RuntimeServiceError(f'cannot load seccomp profile "{path}": open {path}: {why}') from None
    except msgspec.MsgspecError as error:
        raise RuntimeServiceError(f'decoding seccomp profile failed "{path}": {error}') from None


def apparmor_profile(context: LinuxContainerSecurityContext, known: Path = APPARMOR_PROFILES_FILE) -> str:
    """Returns the name of a container's AppArmor profile, or "" for none. Raises RuntimeServiceError."""
    wanted = context.apparmor
    if wanted is not None and wanted.profile_type is ProfileType.UNCONFINED:
        return ""
    try:
        # The kernel lists the loaded profiles in the file ``known``.
        names = {line.rpartition(" (")[0] for line in known.read_text().splitlines()}
    except OSError:
        if wanted is None:
            return ""
        raise RuntimeServiceError("apparmor is not supported") from None
    if wanted is not None and wanted.profile_type is ProfileType.LOCALHOST:
        name = wanted.localhost_ref.removeprefix("localhost/")
        if name not in names:
            raise RuntimeServiceError(f"apparmor profile not found {name}")
        return name
    if context.privileged:
        return ""
    # This runtime loads no profiles itself, so borrow the default of containerd, CRI-O or Docker.
    default = next((name for name in _DEFAULT_APPARMOR_PROFILES if name in names), "")
    if wanted is not None and not default:
        raise RuntimeServiceError(f"apparmor profile not found {_DEFAULT_APPARMOR_PROFILES[0]}")
    return default
