"""Kills other processes on this host and checks whether they have exited."""

import os
import signal
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

if sys.platform == "win32":
    from kube.base.process import windows_jobs

_PROC: Final = Path("/proc")


def unique_process_id(pid: int | None = None) -> str:
    """Returns a host-wide unique ID for a process (default: this one), built from the boot ID, PID namespace,
    PID and start time.

    Returns "" if the system does not provide this information or the process does not exist.
    """
    try:
        boot = (_PROC / "sys/kernel/random/boot_id").read_text().strip()
        namespace = (_PROC / "self/ns/pid").readlink()
        stat = (_PROC / str(pid or os.getpid()) / "stat").read_text()
    except OSError:
        return ""
    # Skip the executable's name, which is in parentheses and may contain spaces. The rest starts with field
    # 3, and the start time is field 22.
    fields = stat.rpartition(")")[2].split()
    return "" if fields[0] == "Z" else f"{boot} {namespace} {pid or os.getpid()} {fields[19]}"


def has_process_exited(mark: str) -> bool | None:
    """Returns whether the process has exited, or None if that is unknown because it ran on another host or in
    another container.
    """
    parts, own = mark.split(" "), unique_process_id().split(" ")
    if len(parts) != 4 or parts[:2] != own[:2]:
        return None
    return unique_process_id(int(parts[2])) != mark


def kill_group(pid: int) -> None:
    """Kills a session leader and its whole process group. On Windows, it must come from ``start_process``.
    Raises OSError.
    """
    if sys.platform == "win32":
        windows_jobs.kill_job(pid)
    else:
        os.killpg(pid, signal.SIGKILL)


def kill_all(pids: Iterable[int]) -> None:
    """Kills the processes, ignoring any that have exited or that this user may not kill."""
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, getattr(signal, "SIGKILL", signal.SIGTERM))


def descendants(pid: int) -> list[int]:
    """Returns the PIDs of all descendants of a process. The list is empty on systems other than Linux."""
    children = [int(word) for text in _read_thread_files(pid, "children") for word in text.split()]
    return [each for child in children for each in (child, *descendants(child))]


def _read_thread_files(pid: int, name: str) -> list[bytes]:
    """Reads the /proc file ``name`` of each thread of a process, skipping threads that exit in the meantime."""
    found = []
    with suppress(OSError):
        for thread in (_PROC / str(pid) / "task").iterdir():
            with suppress(OSError):
                found.append((thread / name).read_bytes())
    return found
