"""Files with keys or other secrets."""

import errno
import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final
lazy import shutil
lazy import tempfile
lazy from tempfile import mkstemp

from kube.base.durable_files import replace_durably

_SHARED_MEMORY: Final = "/dev/shm"  # noqa: S108  # only a private directory is created there
_LEAST_FREE_BYTES: Final = 1 << 20
SECRET_PATHS: Final[set[Path]] = set()
"""The kubeconfigs and data directories of this process. No cluster's containers may see them among the host's files."""


def mark_secret(path: Path | str) -> None:
    """Hides a path, which need not exist yet, from the containers that are created from now on."""
    SECRET_PATHS.add(Path(path).expanduser().absolute())


def is_disk_full_error(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)


def ensure_private_directory(path: Path) -> Path:
    """Creates a directory that only its owner can enter, or corrects its mode. Its parent must exist.

    Raises PermissionError if another user may have planted it, or another OSError.
    """
    try:
        found = path.lstat()
    except FileNotFoundError:
        path.mkdir(mode=0o700, exist_ok=True)
        found = path.lstat()
    if sys.platform != "win32":
        if found.st_uid != os.geteuid():
            # Root may open a user's data directory, and a network file system may map the owners.
            parent = path.parent.stat()
            if parent.st_mode & stat.S_ISVTX or found.st_uid not in (0, parent.st_uid):
                message = "the directory belongs to another user: remove it, or change its owner"
                raise PermissionError(errno.EPERM, message, str(path))
        if found.st_mode & 0o077:
            with suppress(
                PermissionError
            ):  # the file system has no modes, or the trusted owner chose this one
                path.chmod(0o700)
    return path


@contextmanager
def private_temporary_directory() -> Iterator[Path]:
    """Yields a directory for a few small files, which only its owner can read. On Linux, it is in memory if the
    disk is full. Raises OSError.
    """
    parent = _SHARED_MEMORY if os.access(_SHARED_MEMORY, os.W_OK) else None
    with suppress(OSError):  # gettempdir fails if it can write to none of its candidates
        if shutil.disk_usage(tempfile.gettempdir()).free >= _LEAST_FREE_BYTES:
            parent = None
    folder, creator = tempfile.mkdtemp(prefix="kube-", dir=parent), os.getpid()
    try:
        yield Path(folder)
    finally:
        if os.getpid() == creator:  # a forked child must not remove its parent's files
            shutil.rmtree(folder, ignore_errors=True)


def overwrite_owner_only_file(path: Path, data: bytes) -> None:
    """Writes a file in place, which is not atomic, but reuses its blocks and so works on a full disk. Raises OSError."""
    path.touch(mode=0o600)
    path.chmod(0o600)
    with path.open("r+b") as file:
        file.write(data)
        file.truncate()


def write_owner_only_file(path: Path, data: bytes) -> None:
    """Atomically and durably replaces the file with one that only its owner can read. Follows symbolic links. Raises OSError."""
    if path.is_char_device() or path.is_fifo():  # such as /dev/null, which root could replace
        path.write_bytes(data)
        return
    target = path.resolve() if path.is_symlink() else path
    handle, temporary = mkstemp(prefix=f".{target.name}.", dir=target.parent)  # created with mode 0600
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(data)
        replace_durably(Path(temporary), target)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise


def make_redirected_output_private() -> None:
    """Call this before printing credentials. For ``> FILE``, the shell creates a file that others can read."""
    with suppress(OSError):  # the output may be no file of the system, or that of another user
        descriptor = sys.stdout.fileno()
        mode = os.fstat(descriptor).st_mode
        if stat.S_ISREG(mode):
            os.fchmod(descriptor, stat.S_IMODE(mode) & stat.S_IRWXU)
