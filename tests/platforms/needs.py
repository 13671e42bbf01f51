"""Markers that skip a test where the system lacks a facility."""

import os
import socket
import sys
import tempfile
from pathlib import Path

import pytest


def _can_create_symlinks() -> bool:
    with tempfile.TemporaryDirectory() as directory:
        try:
            Path(directory, "link").symlink_to("target")
        except OSError:
            return False
    return True


def _not_on_windows(facility: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(sys.platform == "win32", reason=f"Windows has no {facility}")


proc = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /proc")
namespaces = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has namespaces")
sock_diag = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has sock_diag")
extended_attributes = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has os.setxattr")
symlinks = pytest.mark.skipif(not _can_create_symlinks(), reason="this user may not create symlinks")
unix_sockets = pytest.mark.skipif(not hasattr(socket, "AF_UNIX"), reason="this Python has no Unix sockets")
_IS_WINE = sys.platform == "win32" and "WINEPREFIX" in os.environ
large_grpc_reads = pytest.mark.skipif(
    _IS_WINE, reason="on Wine's sockets, grpcio can stall on large responses of which it has read every byte"
)
large_gather_writes = pytest.mark.skipif(
    _IS_WINE,
    reason="Wine's WSASend refuses as many buffers as grpcio passes",
)
byte_strings = _not_on_windows("arguments and file names that are not Unicode")
file_modes = _not_on_windows("POSIX file modes and owners")
lightkube = _not_on_windows("way to reopen the temporary file in which lightkube keeps a certificate")
symlink_swaps = _not_on_windows("atomic replacement of a symlink to a directory")
any_file_name = _not_on_windows("file names with characters such as < and :")
deleting_open_files = _not_on_windows("way to delete an open file")
shell = _not_on_windows("POSIX shell and utilities")
signals = _not_on_windows("POSIX signals")
socket_descriptors = _not_on_windows("file descriptors for sockets")
special_files = _not_on_windows("FIFOs and no /dev")
