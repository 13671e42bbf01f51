"""Disk access for a member: the protocols that this package uses, and their implementation on real files.

Written data survives a crash only after ``sync``, and a created, renamed or removed file name only after
``sync_dir``. Any call may raise OSError. After ``sync`` fails, the file's contents can't be trusted.
"""

import contextlib
import errno
import os
import sys
from pathlib import Path
from typing import Any, Protocol

from kube.base.errors import PicklableError
from kube.base.process.file_locks import try_lock, unlock
from kube.base.process.forks import close_descriptor

LOCK = "LOCK"
"""The name of the directory's lock file."""


class DataDirectoryError(PicklableError):
    """The data directory can't be used. The message explains why and what to do about it."""


class DirectoryLockedError(DataDirectoryError):
    """Another process has the directory open. ``pid`` is its process ID, or 0 if that is unknown."""

    def __init__(self, directory: str, pid: int) -> None:
        who = f"the process {pid}" if pid else "another process"
        super().__init__(f"{directory} is in use by {who}: stop that one first, or name another directory")
        self.directory = directory
        self.pid = pid


class WalFile(Protocol):
    """An open file. Offsets and sizes are in bytes."""

    @property
    def name(self) -> str:
        """The file's name within the directory."""
        ...

    def append(self, data: bytes) -> None:
        """Writes all of ``data`` after the previous append."""
        ...

    def write(self, offset: int, data: bytes) -> None:
        """Writes all of ``data`` at ``offset``. Any gap before it is filled with zeros."""
        ...

    def read(self, offset: int, size: int) -> bytes:
        """Returns ``size`` bytes starting at ``offset``, or fewer at the end of the file."""
        ...

    def size(self) -> int: ...

    def allocate(self, size: int) -> None:
        """Extends the file with zeros to ``size`` bytes, and reserves the disk space if the system supports
        that.

        Later writes to that range then need no additional space. The file is left unchanged if it is already
        long enough or if the call fails with ENOSPC.
        """
        ...

    def truncate(self, size: int) -> None: ...

    def sync(self) -> None:
        """Makes the written data and the file's length durable (fdatasync)."""
        ...

    def close(self) -> None: ...


class WalDisk(Protocol):
    """A flat directory of files. File names contain no path separators."""

    @property
    def path(self) -> str:
        """The directory's path, for messages to users."""
        ...

    def list(self) -> tuple[str, ...]:
        """Returns the sorted names of all files."""
        ...

    def open(self, name: str) -> WalFile:
        """Opens an existing file for reading and writing. Raises FileNotFoundError."""
        ...

    def create(self, name: str) -> WalFile:
        """Creates an empty file, replacing any file with that name."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Renames ``old`` to ``new``, atomically replacing any existing file."""
        ...

    def remove(self, name: str) -> None: ...

    def sync_dir(self) -> None:
        """Makes all earlier file creations, renames and removals durable."""
        ...

    def lock(self) -> None:
        """Locks the directory against other processes until ``close``. Raises DirectoryLockedError."""
        ...

    def close(self) -> None:
        """Releases the lock on the directory."""
        ...


class OsFile:
    """A file on the real file system. ``append`` writes at the end, while ``read`` and ``write`` take an offset."""

    def __init__(self, name: str, descriptor: int) -> None:
        self.name = name
        self._descriptor = descriptor
        status = os.fstat(descriptor)
        self._end = status.st_size
        self._has_link_count = status.st_nlink > 0  # some network file systems always report 0

    def append(self, data: bytes) -> None:
        self.write(self._end, data)
        self._end += len(data)

    def write(self, offset: int, data: bytes) -> None:
        written = _pwrite(self._descriptor, data, offset)
        if written != len(data):
            rest = memoryview(data)
            while written < len(data):
                written += _pwrite(self._descriptor, rest[written:], offset + written)

    def read(self, offset: int, size: int) -> bytes:
        pieces: list[bytes] = []
        while size > 0:
            piece = _pread(self._descriptor, min(size, 1 << 30), offset)
            if not piece:
                break
            pieces.append(piece)
            offset += len(piece)
            size -= len(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def size(self) -> int:
        return os.fstat(self._descriptor).st_size

    def allocate(self, size: int) -> None:
        current = self.size()
        if size <= current:
            return
        if sys.platform != "win32" and hasattr(os, "posix_fallocate"):
            try:
                os.posix_fallocate(self._descriptor, 0, size)
            except OSError as error:
                if error.errno not in {errno.EINVAL, errno.EOPNOTSUPP, errno.ENOSYS}:
                    os.ftruncate(self._descriptor, current)  # undo any partial growth
                    raise
            else:
                return
        os.ftruncate(self._descriptor, size)

    def truncate(self, size: int) -> None:
        os.ftruncate(self._descriptor, size)
        self._end = min(self._end, size)

    def sync(self) -> None:
        _fdatasync(self._descriptor)
        # Writing and syncing a deleted file both succeed, but the data is gone once it is closed.
        if self._has_link_count and os.fstat(self._descriptor).st_nlink == 0:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), self.name)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


if sys.platform == "win32":

    def _pwrite(descriptor: int, data: Any, offset: int) -> int:
        os.lseek(descriptor, offset, os.SEEK_SET)
        return os.write(descriptor, data)

    def _pread(descriptor: int, size: int, offset: int) -> bytes:
        os.lseek(descriptor, offset, os.SEEK_SET)
        return os.read(descriptor, size)

    _fdatasync = os.fsync

    def _open_directory(path: Path) -> int:  # noqa: ARG001  # same signature as on other platforms
        """Returns -1. Windows can't open directories, and NTFS journals name changes by itself."""
        return -1

    def _fsync_directory(directory: int) -> None:
        """Does nothing, because directories need no sync on Windows."""

    _READ_WRITE = os.O_RDWR | os.O_BINARY
else:
    import fcntl

    def _pwrite(descriptor: int, data: Any, offset: int) -> int:
        return os.pwrite(descriptor, data, offset)

    def _pread(descriptor: int, size: int, offset: int) -> bytes:
        return os.pread(descriptor, size, offset)

    _READ_WRITE = os.O_RDWR | os.O_CLOEXEC

    def _open_directory(path: Path) -> int:
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)

    _fsync_directory = os.fsync

    if sys.platform == "darwin":

        def _fdatasync(descriptor: int) -> None:
            try:
                fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)  # fsync only reaches the drive's cache on macOS
            except OSError as error:
                if error.errno not in {errno.EINVAL, errno.ENOTSUP}:
                    raise
                os.fsync(descriptor)  # this file system offers nothing stronger
    else:
        _fdatasync = os.fdatasync


def _sync_directory(path: Path) -> None:
    descriptor = _open_directory(path)
    try:
        _fsync_directory(descriptor)
    finally:
        if descriptor >= 0:
            os.close(descriptor)


def _make_directory(directory: Path) -> None:
    """Creates a directory and its parents durably."""
    if directory.is_dir():
        return
    _make_directory(directory.parent)
    directory.mkdir(mode=0o700, exist_ok=True)
    _sync_directory(directory.parent)


class OsDisk:
    """A real directory. It is created if missing, with access only for its owner. Raises OSError."""

    def __init__(self, directory: Path) -> None:
        _make_directory(directory)
        self._directory = directory
        self._descriptor = -1
        self._lock_descriptor = -1
        self._lock_owner = 0

    @property
    def path(self) -> str:
        return str(self._directory)

    def list(self) -> tuple[str, ...]:
        return tuple(sorted(entry.name for entry in os.scandir(self._directory) if entry.is_file()))

    def open(self, name: str) -> OsFile:
        return OsFile(name, os.open(self._directory / name, _READ_WRITE))

    def create(self, name: str) -> OsFile:
        flags = _READ_WRITE | os.O_CREAT | os.O_TRUNC
        if self._descriptor < 0:
            # kept open, so that the sync_dir method can fsync it
            self._descriptor = _open_directory(self._directory)
        return OsFile(name, os.open(self._directory / name, flags, 0o600))

    def rename(self, old: str, new: str) -> None:
        (self._directory / old).replace(self._directory / new)

    def remove(self, name: str) -> None:
        (self._directory / name).unlink()

    def sync_dir(self) -> None:
        if self._descriptor < 0:
            _sync_directory(self._directory)
        else:
            _fsync_directory(self._descriptor)

    def lock(self) -> None:
        descriptor = os.open(self._directory / LOCK, _READ_WRITE | os.O_CREAT, 0o600)
        if not try_lock(descriptor):
            holder = _pread(descriptor, 32, 0).strip()
            close_descriptor(descriptor)
            raise DirectoryLockedError(self.path, int(holder) if holder.isdigit() else 0)
        self._lock_descriptor, self._lock_owner = descriptor, os.getpid()
        os.ftruncate(descriptor, 0)
        with contextlib.suppress(OSError):  # if the disk is full, the lock still works without the PID
            _pwrite(descriptor, b"%d\n" % os.getpid(), 0)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        if self._lock_descriptor >= 0:
            # A child that was just forked, or forked by C code, still shares the lock. Only the parent releases it.
            if self._lock_owner == os.getpid():
                unlock(self._lock_descriptor)
            close_descriptor(self._lock_descriptor)
            self._lock_descriptor = -1
