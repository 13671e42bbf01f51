"""Makes files outside of the store survive a power failure. The functions block, and raise OSError."""

import errno
import os
import sys
from contextlib import suppress
from pathlib import Path


def sync_to_disk(*paths: Path) -> None:
    """Syncs files or directories, and then the directories that name them. Skips those that were removed."""
    for path in dict.fromkeys((*paths, *(each.parent for each in paths))):
        with suppress(FileNotFoundError):
            _sync(path)


def replace_durably(new: Path, target: Path) -> None:
    """Renames a file. After a power failure, ``target`` is the old or the complete new file."""
    _sync(new)
    new.replace(target)
    _sync(target.parent)


def make_durable_directory(path: Path) -> None:
    """Creates a directory and its parents."""
    missing = [each for each in (path, *path.parents) if not each.exists()]
    path.mkdir(parents=True, exist_ok=True)
    sync_to_disk(*missing)


def _sync(path: Path) -> None:
    try:
        descriptor = os.open(path, os.O_RDWR if os.name == "nt" else os.O_RDONLY)
    except PermissionError:
        if path.is_dir():  # Windows can't open directories, and NTFS journals their changes by itself
            return
        raise
    try:
        _sync_descriptor(descriptor)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP):  # some file systems offer no sync
            raise
    finally:
        os.close(descriptor)


def _sync_descriptor(descriptor: int) -> None:
    os.fsync(descriptor)
    if sys.platform == "darwin":
        import fcntl  # noqa: PLC0415  # Windows lacks this module

        fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)  # fsync only reaches the drive's cache
