"""A script that creates ID-mapped mounts (mount_setattr), so that files appear owned by the users of a user
namespace.

Arguments: the user namespace file, followed by pairs of source directory and mount point.
"""

import ctypes
import os
import struct
import sys
from pathlib import Path
from typing import Final

_OPEN_TREE: Final = 428
_MOVE_MOUNT: Final = 429
_MOUNT_SETATTR: Final = 442
_AT_FDCWD: Final = -100
_EMPTY_PATH: Final = 0x1000
_OPEN_TREE_CLONE: Final = 0x1
_MOUNT_ATTR_IDMAP: Final = 0x10_0000
_FROM_EMPTY_PATH: Final = 0x4
_TMPFS_VOLUMES_PREFIX: Final = "/run/kubelet/"


def main() -> None:
    namespace, *pairs = sys.argv[1:]
    with Path(namespace).open("rb") as users:
        attributes = struct.pack("4Q", _MOUNT_ATTR_IDMAP, 0, 0, users.fileno())
        for source, place in zip(pairs[::2], pairs[1::2], strict=True):
            tree = _syscall_or_exit(source, _OPEN_TREE, _AT_FDCWD, os.fsencode(source), _OPEN_TREE_CLONE)
            try:
                _syscall_or_exit(source, _MOUNT_SETATTR, tree, b"", _EMPTY_PATH, attributes, len(attributes))
            except SystemExit:
                # Ignore the failure for tmpfs volumes, such as Secrets, which Linux before 6.3 can't ID-map.
                # Their files are usually world-readable, so they work without the mapping.
                if not source.startswith(_TMPFS_VOLUMES_PREFIX):
                    raise
            _syscall_or_exit(place, _MOVE_MOUNT, tree, b"", _AT_FDCWD, os.fsencode(place), _FROM_EMPTY_PATH)


def _syscall_or_exit(path: str, number: int, *arguments: int | bytes) -> int:
    """Makes a system call by number (these numbers are the same on all architectures). Exits with an error
    message if it fails.
    """
    words = [ctypes.c_long(each) if isinstance(each, int) else each for each in arguments]
    result = int(ctypes.CDLL(None, use_errno=True).syscall(ctypes.c_long(number), *words))
    if result < 0:
        sys.exit(f"failed to create an ID-mapped mount of {path}: {os.strerror(ctypes.get_errno())}")
    return result


if __name__ == "__main__":
    main()
