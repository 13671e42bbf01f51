"""Takes our locks, pipes and sockets away from the children that the host program forks.

Otherwise, an idle worker of a process pool would keep a lock or a port after we have closed it, and the other end
of a pipe or connection would not see our end. Close-on-exec does not help, because such a child never calls exec.
"""

import os
import stat
import sys
import traceback
import weakref
from contextlib import suppress
from typing import Any, Final, NoReturn
lazy import asyncio

_DESCRIPTORS: Final[dict[int, tuple[int, int, weakref.ref[Any] | None]]] = {}
"""The device and inode of each descriptor, which show whether its number has been reused since."""


def close_in_forks[T](owner: T) -> T:
    """Takes a file, a socket or a socket's transport, and returns it. Closing it needs no other call.

    It also takes a bare descriptor, which must then be closed with `close_descriptor`.
    """
    if hasattr(os, "register_at_fork") and (descriptor := _get_descriptor(owner)) >= 0:
        with suppress(OSError, TypeError):  # a socket on virtual time has no real descriptor
            status = os.fstat(descriptor)
            # A socket's inode is never used again, and it outlives the transport that TLS replaces. But a file's
            # inode is reused, and on macOS a TCP socket has none. Only their owners know whether they are still open.
            is_identified = isinstance(owner, int) or (stat.S_ISSOCK(status.st_mode) and status.st_ino)
            reference = None if is_identified else weakref.ref(owner)
            _DESCRIPTORS[descriptor] = status.st_dev, status.st_ino, reference
    return owner


def close_descriptor(descriptor: int) -> None:
    _DESCRIPTORS.pop(descriptor, None)
    os.close(descriptor)


def close_listeners_in_forks(server: asyncio.Server) -> None:
    for listener in server.sockets:
        close_in_forks(listener)


def exit_forked_child(error: BaseException | None) -> NoReturn:
    """Ends a child that is unwinding its copy of the parent's event loop. asyncio would run the copies of our
    tasks, which would stop the parent's processes and write to its files.
    """
    code = error.code if isinstance(error, SystemExit) else int(error is not None)
    try:
        if error is not None and not isinstance(error, SystemExit):
            traceback.print_exception(error)
        elif not isinstance(code, int | None):
            sys.stderr.write(f"{code}\n")
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(code if isinstance(code, int) else int(code is not None))


def _get_descriptor(owner: Any) -> int:
    if isinstance(owner, int):
        return owner
    file = owner.get_extra_info("socket") if hasattr(owner, "get_extra_info") else owner
    return int(file.fileno()) if hasattr(file, "fileno") else -1


def _release_descriptors() -> None:
    """The numbers stay in use, because the child's copies of our objects may still close them."""
    while _DESCRIPTORS:
        descriptor, (device, inode, owner) = _DESCRIPTORS.popitem()
        with suppress(OSError, ValueError):
            status = os.fstat(descriptor)
            is_open = owner is None or _get_descriptor(owner()) == descriptor
            if is_open and (status.st_dev, status.st_ino) == (device, inode):
                os.close(descriptor)  # this makes room, even at the limit of open files
                if (null := os.open(os.devnull, os.O_RDWR)) != descriptor:
                    os.dup2(null, descriptor, inheritable=False)
                    os.close(null)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_descriptors)
