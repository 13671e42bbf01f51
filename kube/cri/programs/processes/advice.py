"""Names the difference from a container that explains a process's failure, or that endangers the host."""

import os
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kube.cri.programs.entry_points import NOEXEC_ADVICE, is_on_noexec_mount
from kube.cri.programs.processes.mount_plan import MountPlan
from kube.cri.programs.proxies import SERVICE_IP_PATTERN

_HOST_CHECK_PATTERN: Final = re.compile(
    r"invalid (?:http_)?host|bad request|\b400\b|mismatch|not valid for|no alternative", re.IGNORECASE
)
_COPY_ERROR_PATTERN: Final = re.compile(r"read-?only|cross-device|unable to open", re.IGNORECASE)
_OWNER_PATTERN: Final = re.compile(r"owner|owned|setuid|sudo|chown|nobody|65534|not permitted", re.IGNORECASE)
_KILL_ALL_PATTERN: Final = re.compile(
    r"\bkill +(?!-0 )(?:(?:-s +\w+|-\w+|--) +)*1(?= *(?:$|[;&|)\n\"']|2?>))|\bkill +(?:(?:-s +\w+|-\w+|--) +)+-1\b"
)


def describe_read_only_copies(missing: Mapping[str, Sequence[str]]) -> str:
    """Takes the result of ``MountPlan.list_missing_mount_points``."""
    points = ", ".join(point for each in missing.values() for point in each)
    return (
        f"It can't create files directly in {', '.join(missing)}, where mount points were added, or rename files "
        f"between the directories there. If it needs to, create {points} on this machine, "
        "set mountVolumes: false in the rule, or use --runtime process."
    )


def describe_signal_to_host(command: Sequence[str]) -> str:
    """In a container, the PID 1 is its own first process, and -1 means all of its processes."""
    if found := _KILL_ALL_PATTERN.search(" ".join(command)):
        return (
            f"On a simulated node, `{found[0]}` would signal this machine's processes instead of the container's. "
            "Select them with pkill, or use --runtime process."
        )
    return ""


def explain_exit(last_lines: str, mounts: MountPlan) -> Iterator[str]:
    """Yields the advice that fits the end of a failed container's log."""
    if _COPY_ERROR_PATTERN.search(last_lines) and (missing := mounts.list_missing_mount_points()):
        yield describe_read_only_copies(missing)
    if "Read-only file system" in last_lines and mounts.protected_paths:
        yield " ".join(mounts.describe_skipped())
    if "Read-only file system" in last_lines and any(each.readonly for each in mounts.volumes):
        yield (
            "As in Kubernetes, ConfigMaps, Secrets and volumes with readOnly can't be written. Write to an emptyDir, "
            "or set mountVolumes: false in the rule."
        )
    if "Permission denied" in last_lines and any(
        is_on_noexec_mount(each.host_path) for each in mounts.volumes
    ):
        yield NOEXEC_ADVICE
    if (
        sys.platform == "linux"
        and os.geteuid()
        and mounts.has_mount_below("/")
        and _OWNER_PATTERN.search(last_lines)
    ):
        yield (
            "Its mounts need a user namespace, in which root's files belong to nobody, and setuid programs fail. "
            "Give ssh its own configuration with -F. For no namespace, set mountVolumes: false in the rule "
            "and automountServiceAccountToken: false in the pod."
        )
    if _HOST_CHECK_PATTERN.search(last_lines) and (
        SERVICE_IP_PATTERN.search(last_lines) or "host header" in last_lines.lower()
    ):
        yield (
            "As in Kubernetes, $NAME_SERVICE_HOST is the Service's own address. If a server or a certificate allows "
            "only 127.0.0.1, connect to 127.0.0.1:$NAME_SERVICE_PORT."
        )
