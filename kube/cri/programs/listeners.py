"""Finds out whether a program listens at a port of this host.

Without this check, users of the cluster could reach every local service of the host through a pod's ports. It needs
Linux; elsewhere only those ports are forwarded that the cluster has given to the program.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

_PROC: Final = Path("/proc")
_LISTEN: Final = "0A"


def listens(session: int, port: int) -> bool:
    """Whether a process of the session, which the program has begun, has a listening socket at the TCP port."""
    sockets = {f"socket:[{inode}]" for inode in _inodes(port)}
    return bool(sockets) and any(not sockets.isdisjoint(_files(process)) for process in _members(session))


def _inodes(port: int) -> Iterator[str]:
    """The inodes of the sockets that listen at a port."""
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in (_PROC / "net" / table).read_text().splitlines()[1:]:
                fields = line.split()
                if fields[3] == _LISTEN and int(fields[1].rpartition(":")[2], 16) == port:
                    yield fields[9]


def _members(session: int) -> Iterator[Path]:
    for process in _PROC.glob("[0-9]*"):
        with suppress(OSError):
            # The program's name, in parentheses, may have spaces. After it come the state, parent, group and session.
            if int((process / "stat").read_text().rpartition(")")[2].split()[3]) == session:
                yield process


def _files(process: Path) -> Iterator[str]:
    """The names of a process's open files."""
    with suppress(OSError):
        for file in (process / "fd").iterdir():
            with suppress(OSError):
                yield str(file.readlink())
