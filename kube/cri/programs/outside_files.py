"""Remembers what the Python code of containers writes outside of their volumes.

A container's own files end with it. Those of a program are the user's, and stay. So no other container may read them,
or a pod without a volume would seem to keep its data.
"""

import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from kube.base.cache import LruCache
from kube.base.durable_files import replace_durably

_MAX_FILES: Final = 4096
_CREATED: Final = "user.kube-actors.created"
"""An extended attribute, by which a later cluster knows that a container has created a file."""
_TIME_RESOLUTION_SECONDS: Final = 2.0

_Version = tuple[int, int] | None
"""A file's time and size, or None if it is missing or empty."""


class _WrittenFile(Struct):
    original: _Version
    authors: set[object]
    """The running containers that would have such a file in Kubernetes too."""
    writers: set[object]
    """Also has those that append to it."""
    final: _Version = None
    """Is set when the last writer exits."""


class OutsideFiles:
    """``record`` is a file that carries them over to the cluster's next start."""

    def __init__(self, record: Path | None = None) -> None:
        self._files: LruCache[str, _WrittenFile] = LruCache(_MAX_FILES)
        self._since: float | None = None
        self._record = record
        if record is not None:
            with suppress(OSError, msgspec.DecodeError):  # without it, a container may read more
                self._load(record.read_bytes())

    def _load(self, data: bytes) -> None:
        versions = msgspec.json.decode(data, type=dict[str, tuple[_Version, tuple[int, int]]])
        for path, (original, final) in versions.items():
            self._files[path] = _WrittenFile(original, set(), set(), final)
        if versions:
            self._since = min(final[0] for _, final in versions.values()) / 1e9 - _TIME_RESOLUTION_SECONDS

    def save(self) -> None:
        if self._record is not None and self._files:
            found = ((path, self._find(path), _read_version(path)) for path in list(self._files))
            versions = {path: (file.original, final) for path, file, final in found if file and final}
            with suppress(OSError, UnicodeError):
                part = self._record.with_suffix(".part")
                part.write_bytes(msgspec.json.encode(versions))
                replace_durably(part, self._record)

    def get_start_time(self, new_directory: Path) -> float:
        """No container has written a file that is older. The time comes from a file system's clock. Raises OSError."""
        if self._since is None:
            self._since = new_directory.stat().st_mtime - _TIME_RESOLUTION_SECONDS
        return self._since

    def is_of_other_container(self, path: str, container: object) -> bool:
        file = self._find(path)
        return (
            file is not None
            and container not in file.authors
            and _read_version(path) not in (None, file.original)
        )

    def is_new(self, path: str) -> bool:
        """Returns whether a container has created the file."""
        file = self._find(path)
        return file is not None and (file.original is None or _is_marked(path))

    def mark_new_files(self, container: object) -> None:
        """Call this before ``on_container_exit``. Without marks, the next run of a test would find the user's files."""
        for path, file in tuple(self._files.items()):
            if sys.platform == "linux" and container in file.authors and file.original is None:
                with suppress(OSError):  # the file is gone, or its file system has no such attributes
                    os.setxattr(path, _CREATED, b"")

    def record_write(self, path: str, container: object, *, is_append: bool) -> None:
        """Call this before the write."""
        is_foreign = is_append and self.is_of_other_container(path, container)
        file = self._find(path) or _WrittenFile(_read_version(path), set(), set())
        file.writers.add(container)
        if not is_foreign:
            file.authors.add(container)
        self._files[path] = file

    def on_container_exit(self, container: object) -> None:
        for path, file in tuple(self._files.items()):  # a coroutine's thread may add one
            if container in file.writers:
                file.writers.remove(container)
                file.authors.discard(container)
                file.final = _read_version(path)

    def _find(self, path: str) -> _WrittenFile | None:
        file = self._files.get(path)
        if file is not None and not file.writers and _read_version(path) != file.final:
            del self._files[path]  # the user has changed it since
            return None
        return file


def _is_marked(path: str) -> bool:
    if sys.platform == "linux":
        with suppress(OSError):
            return _CREATED in os.listxattr(path)
    return False


def _read_version(path: str) -> _Version:
    with suppress(OSError):
        found = os.stat(path)  # noqa: PTH116  # the hook sends strings
        if found.st_size:
            return found.st_mtime_ns, found.st_size
    return None
