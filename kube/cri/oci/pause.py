"""The init process of a pod whose containers share a PID namespace (``shareProcessNamespace``).

This process only keeps the namespace alive. Its root directory is empty, so that a container with ptrace
permission can't reach the node's files through this process.

Argument: the directory on which to mount the empty root.
"""

import ctypes
import os
import signal
import sys
from typing import Final

READY: Final = b"ready\n"
_MS_MOVE: Final = 0x2000

assert sys.platform == "linux"


def main() -> None:
    # Ignoring SIGCHLD makes the kernel reap orphaned processes.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    folder = sys.argv[1].encode()
    _mount(b"tmpfs", folder, b"tmpfs", 0)
    os.chdir(folder)
    _mount(b".", b"/", b"", _MS_MOVE)
    os.chroot(".")
    os.write(1, READY)
    os.closerange(0, 3)
    while True:
        signal.pause()


def _mount(source: bytes, target: bytes, kind: bytes, flags: int) -> None:
    if ctypes.CDLL(None, use_errno=True).mount(source, target, kind, ctypes.c_ulong(flags), None) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


if __name__ == "__main__":
    main()
