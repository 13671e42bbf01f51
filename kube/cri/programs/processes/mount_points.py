"""Keeps empty mount points on the host while pods need them.

Without a mount point, the ``launcher`` covers the parent directory with a read-only copy, and the pod can neither
create files there nor rename them between its subdirectories. An empty directory avoids both.

Removing a mount point detaches the mounts of all namespaces from it. So each cluster holds a shared lock on the
ones that it uses, and the last one removes them. They are recognized by their modification time, which also
changes if something is stored in them.
"""

import os
import stat
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from kube.base.process.file_locks import try_lock
from kube.base.process.forks import close_descriptor
from kube.cri.programs.mount_paths import list_temporary_dirs
from kube.cri.programs.processes.launcher import find_existing_path

_MARKER_TIME: Final = 1_000_000_042
_SYSTEM_DIRS: Final = ("/boot", "/etc", "/run", "/usr", "/var")
"""Even an empty entry there can change the configuration of the machine."""


class MountPoints:
    """``on_lock`` is called with each path that must be cleaned up if this process is killed."""

    def __init__(self, on_lock: Callable[[Path], None]) -> None:
        self._on_lock = on_lock
        self._locks: dict[tuple[int, int], int] = {}
        """Descriptors by device and inode. Pods share them, because descriptors may be scarce."""
        self._users: Counter[tuple[int, int]] = Counter()

    @contextmanager
    def hold(self, target: Path, *, is_dir: bool) -> Iterator[None]:
        """Creates the first missing part of a path, where that is allowed."""
        path = find_existing_path(target)
        identity = None
        with suppress(OSError):  # the launcher falls back to a copy
            if path != target and not is_placeholder(path):
                path /= target.relative_to(path).parts[0]
                _create(path, is_dir=is_dir or path != target)
        with suppress(OSError):  # another cluster may have been faster
            identity = self._lock(path)
        try:
            yield
        finally:
            if identity is not None:
                self._unlock(path, identity)

    def _lock(self, path: Path) -> tuple[int, int] | None:
        # Another cluster may have created it, and be about to mark it.
        if not _is_empty(path):
            return None
        status = path.stat()
        identity = status.st_dev, status.st_ino
        if identity not in self._locks:
            self._locks[identity] = _open_locked(path, is_exclusive=False)
            self._on_lock(path)
        self._users[identity] += 1
        return identity

    def _unlock(self, path: Path, identity: tuple[int, int]) -> None:
        self._users[identity] -= 1
        if not self._users[identity]:
            del self._users[identity]
            close_descriptor(self._locks.pop(identity))
            remove_if_unused(path)


def remove_if_unused(path: Path) -> None:
    with suppress(OSError):
        if is_placeholder(path):
            descriptor = _open_locked(path, is_exclusive=True)
            try:
                if path.is_dir():
                    path.rmdir()
                else:
                    path.unlink()
            finally:
                close_descriptor(descriptor)


def _create(path: Path, *, is_dir: bool) -> None:
    """An empty file could be taken for a program's configuration, so files are created only among temporary ones."""
    is_temporary = path.parent in list_temporary_dirs()
    in_system_dir = any(map(path.is_relative_to, _SYSTEM_DIRS))
    if is_dir and (not in_system_dir or any(map(path.is_relative_to, list_temporary_dirs()))):
        path.mkdir(0o755)
    elif is_temporary:
        path.touch(0o644, exist_ok=False)
    else:
        return
    os.utime(path, (_MARKER_TIME, _MARKER_TIME))


def is_placeholder(path: Path) -> bool:
    """Returns whether a cluster has created the path, and will remove it. Raises OSError."""
    return path.lstat().st_mtime == _MARKER_TIME and _is_empty(path)


def _is_empty(path: Path) -> bool:
    status = path.lstat()
    if not stat.S_ISDIR(status.st_mode):
        return stat.S_ISREG(status.st_mode) and not status.st_size
    with os.scandir(path) as entries:
        return next(entries, None) is None


def _open_locked(path: Path, *, is_exclusive: bool) -> int:
    """Raises OSError if another cluster has a conflicting lock."""
    with ExitStack() as on_failure:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        on_failure.callback(close_descriptor, descriptor)
        if not try_lock(descriptor, is_shared=not is_exclusive):
            raise BlockingIOError
        on_failure.pop_all()
    return descriptor
