"""Checks whether a loopback TCP connection was opened by this process.

TCP has no peer credentials, so the check searches this process's file descriptors for the client socket.
"""

import ctypes
import os
import socket
import sys
from typing import Final

_ADDRESS_BYTES: Final = 16
_PORT_AND_HOST: Final = slice(2, 8)
"""The position of the port and address in ``struct sockaddr_in`` on Linux and macOS."""

CAN_IDENTIFY_CLIENT: Final = sys.platform != "win32"
"""False on Windows, which can't list the file descriptors of a process."""


def is_connection_from_this_process(client: tuple[str, int], server: tuple[str, int]) -> bool:
    """Returns whether this process has a socket that connects ``client`` to ``server``, which are (IPv4
    address, port) pairs.
    """
    # Call libc directly. Wrapping a file descriptor in a Python socket would close the descriptor later.
    library = ctypes.CDLL(None)
    ends = (library.getsockname, _pack_address(client)), (library.getpeername, _pack_address(server))

    def is_client_end_of_connection(descriptor: int) -> bool:
        for call, wanted in ends:
            found, size = ctypes.create_string_buffer(_ADDRESS_BYTES), ctypes.c_uint32(_ADDRESS_BYTES)
            failed = call(descriptor, found, ctypes.byref(size))
            if failed or size.value != _ADDRESS_BYTES or found.raw[_PORT_AND_HOST] != wanted:
                return False
        return True

    return any(is_client_end_of_connection(int(name)) for name in reversed(os.listdir("/dev/fd")))  # noqa: PTH208  # only the names are needed


def _pack_address(address: tuple[str, int]) -> bytes:
    return address[1].to_bytes(2, "big") + socket.inet_aton(address[0])
