"""Advisory locks on files, which end when their descriptor is closed. A forked child does not keep them."""

import os
import sys
from typing import IO

from kube.base.process.forks import close_in_forks

if sys.platform == "win32":
    import msvcrt
else:
    import fcntl


def try_lock(file: int | IO[bytes], *, is_shared: bool = False, wait: bool = False) -> bool:
    """Returns False if another descriptor has a conflicting lock. Windows has neither option. Raises OSError.

    Close a bare descriptor with `close_descriptor`, even if it got no lock.
    """
    descriptor = file if isinstance(file, int) else file.fileno()
    close_in_forks(file)
    if sys.platform == "win32":
        # The byte lies far past the file's content, so that other processes can still read that.
        os.lseek(descriptor, 1 << 20, os.SEEK_SET)
        try:
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
        except OSError:
            return False
    else:
        mode = fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX
        try:
            fcntl.flock(descriptor, mode if wait else mode | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def unlock(descriptor: int) -> None:
    """Also takes the lock from a child that C code has forked. Windows has no fork, so closing is enough there."""
    if sys.platform != "win32":
        fcntl.flock(descriptor, fcntl.LOCK_UN)
