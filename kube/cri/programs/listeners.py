"""Checks whether a pod's program is the one that listens on a host port.

Without this check, cluster users could forward connections to any service on the host.

The check needs Linux. Other systems forward only the ports that the cluster assigned to the program, or reserved
for a host image.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

_PROC: Final = Path("/proc")
_TCP_LISTEN_STATE: Final = "0A"


def can_list_listeners() -> bool:
    return (_PROC / "net" / "tcp").exists()


def is_session_listening(session: int, port: int) -> bool:
    """Returns whether any process in the session is listening on the TCP port."""
    sockets = {f"socket:[{inode}]" for inode in _listening_socket_inodes(port)}
    return bool(sockets) and any(
        not sockets.isdisjoint(_list_open_files(process)) for process in _session_processes(session)
    )


def _listening_socket_inodes(port: int) -> Iterator[str]:
    """Yields the inodes of the sockets that listen on a port."""
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in (_PROC / "net" / table).read_text().splitlines()[1:]:
                fields = line.split()
                if fields[3] == _TCP_LISTEN_STATE and int(fields[1].rpartition(":")[2], 16) == port:
                    yield fields[9]


def _session_processes(session: int) -> Iterator[Path]:
    for process in _PROC.glob("[0-9]*"):
        with suppress(OSError):
            # The fields are: PID, (name), state, parent, group, session. The name may contain spaces, so
            # split after it.
            if int((process / "stat").read_text().rpartition(")")[2].split()[3]) == session:
                yield process


def _list_open_files(process: Path) -> Iterator[str]:
    """Yields the targets of a process's open file descriptors."""
    with suppress(OSError):
        for file in (process / "fd").iterdir():
            with suppress(OSError):
                yield str(file.readlink())
