"""Checks whether a pod's program is the one that listens on a host port.

Without this check, cluster users could forward connections to any service on the host.

The check needs Linux. Other systems forward only the ports that the cluster assigned to the program, or reserved
for a host image.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import psutil

_PROC: Final = Path("/proc")
_TCP_LISTEN_STATE: Final = "0A"


def can_list_listeners() -> bool:
    return (_PROC / "net" / "tcp").exists()


def is_session_listening(session: int, port: int) -> bool:
    """Returns whether any process in the session is listening on the TCP port."""
    if sys.platform != "win32" and can_list_listeners():
        for pid in psutil.pids():
            with suppress(OSError, psutil.Error):
                sockets = psutil.Process(pid).net_connections("tcp") if os.getsid(pid) == session else ()
                if any(each.status == psutil.CONN_LISTEN and each.laddr.port == port for each in sockets):
                    return True
    return False


def find_listening_processes(port: int) -> list[int]:
    """Returns the PIDs that listen on a TCP port. Another user's open files are hidden, so all processes of
    that user count, unless it is root. psutil does not report a socket's owner.
    """
    sockets = dict(_list_listening_sockets(port))
    found = []
    for process in _PROC.glob("[0-9]*"):
        with suppress(OSError):
            files = set(_list_open_files(process))
            if files & sockets.keys() or (not files and process.stat().st_uid in {*sockets.values()} - {0}):
                found.append(int(process.name))
    return found


def _list_listening_sockets(port: int) -> Iterator[tuple[str, int]]:
    """Yields the name of each socket among the open files, and its owner's UID."""
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in (_PROC / "net" / table).read_text().splitlines()[1:]:
                fields = line.split()
                if fields[3] == _TCP_LISTEN_STATE and int(fields[1].rpartition(":")[2], 16) == port:
                    yield f"socket:[{fields[9]}]", int(fields[7])


def _list_open_files(process: Path) -> Iterator[str]:
    """Yields the targets of a process's open file descriptors."""
    with suppress(OSError):
        for file in (process / "fd").iterdir():
            with suppress(OSError):
                yield str(file.readlink())
