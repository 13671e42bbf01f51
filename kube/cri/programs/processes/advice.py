"""Names the differences from a container that limit a process, or that endanger the host."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

_PRINTED_TEXT_PATTERN: Final = re.compile(r"""\b(?:echo|printf) (?:"[^"`(]*"|'[^']*'|[^;&|\n"'`(])*+(?!\|)""")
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
    if found := _KILL_ALL_PATTERN.search(_PRINTED_TEXT_PATTERN.sub("", " ".join(command))):
        return (
            f"On a simulated node, `{found[0]}` would signal this machine's processes instead of the container's. "
            "Select them with pkill, or use --runtime process."
        )
    return ""
