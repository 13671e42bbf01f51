"""Listens on a Unix socket for etcd's ``unix://`` URLs. The socket file is removed when the listener closes."""

import contextlib
import errno
import os
import socket
import stat
import sys
from pathlib import Path

from kube.base.acceptor import ConnectionAcceptor


class UnixAcceptor(ConnectionAcceptor):
    _path: Path | None = None

    async def listen_at(self, path: Path) -> None:
        """Listens at ``path``, replacing a stale socket file. Raises OSError if the socket is in use or the
        file is not a socket.
        """
        _remove_stale_socket(path)
        self.serve(_create_listening_socket(path))
        self._path = path

    async def aclose(self) -> None:
        """Removes the socket file and stops listening."""
        if self._path is not None:
            self._path.unlink(missing_ok=True)
            self._path = None
        await super().aclose()


def _create_listening_socket(path: Path) -> socket.socket:
    if sys.platform != "win32":
        made = socket.socket(socket.AF_UNIX)
        try:
            made.bind(os.fspath(path))
            made.listen(1024)
        except BaseException:
            made.close()
            raise
        return made
    raise OSError("Unix sockets are not supported on Windows")


def _remove_stale_socket(path: Path) -> None:
    try:
        is_socket = stat.S_ISSOCK(path.stat().st_mode)
    except FileNotFoundError:
        return
    if not is_socket:
        raise OSError("the path exists and is not a socket")
    if sys.platform != "win32":  # asyncio has no Unix servers on Windows
        with contextlib.closing(socket.socket(socket.AF_UNIX)) as probe:
            if not probe.connect_ex(os.fspath(path)):
                raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
    path.unlink(missing_ok=True)
