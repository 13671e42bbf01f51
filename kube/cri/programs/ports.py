"""Allocates the loopback ports on which pods' programs listen.

A program binds its port some time after the allocation. Until then, the kernel could give an ephemeral port to
any socket, so these ports lie below the ephemeral range. Clusters share them in blocks: a block belongs to the
cluster that has bound its first port.
"""

import errno
import os
import socket
from collections import deque
from typing import Final

from kube.base.process.forks import close_in_forks

LOOPBACK: Final = "127.0.0.1"
_BLOCK_SIZE: Final = 64
_BLOCKS: Final = range(16_000, 29_900, _BLOCK_SIZE)


class PortPool:
    def __init__(self) -> None:
        self._block_locks: list[socket.socket] = []
        self._free: deque[int] = deque()

    def allocate(self) -> int:
        """Returns an unused port. Raises OSError."""
        while True:
            for _ in range(len(self._free)):
                port = self._free.popleft()
                if _is_unused(port):
                    return port
                self._free.append(port)
            self._lock_block()

    def release(self, port: int) -> None:
        self._free.append(port)

    def close(self) -> None:
        self._free.clear()
        while self._block_locks:
            self._block_locks.pop().close()

    def _lock_block(self) -> None:
        start = os.getpid() + len(self._block_locks)
        for number in range(start, start + len(_BLOCKS)):
            first = _BLOCKS[number % len(_BLOCKS)]
            if _is_unused(first) and (lock := _try_bind(LOOPBACK, first)) is not None:
                self._block_locks.append(close_in_forks(lock))
                self._free.extendleft(range(first + 1, first + _BLOCK_SIZE))
                return
        if error := find_bind_error(0):
            raise OSError(
                error.errno,
                f"no socket can listen on {LOOPBACK} ({error.strerror}): check the loopback interface and your security policy",
            )
        raise OSError(
            errno.EADDRINUSE,
            f"no port from {_BLOCKS.start} to {_BLOCKS.stop} is free: run fewer pods that listen",
        )


def has_listener(port: int) -> bool:
    """Returns whether a server has the port, or this user may not use it. Closed connections don't count."""
    return find_bind_error(port) is not None


def find_bind_error(port: int) -> OSError | None:
    for host in (LOOPBACK, ""):
        with socket.socket() as probe:
            if os.name != "nt":  # there, the option would allow any bind
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((host, port))
            except OSError as error:
                return error
    return None


def _is_unused(port: int) -> bool:
    for host in (LOOPBACK, ""):  # on Windows, these two addresses don't conflict
        bound = _try_bind(host, port)
        if bound is None:
            return False
        bound.close()
    return True


def _try_bind(host: str, port: int) -> socket.socket | None:
    bound = socket.socket()
    try:
        bound.bind((host, port))
    except OSError:
        bound.close()
        return None
    return bound
