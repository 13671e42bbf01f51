"""Applies a container's limits on files and signals, through Python's audit events. ``HookLimits`` is the node's side.

This keeps a test's result right, and prevents accidents. It is no sandbox: compiled code raises no such events.
"""

from __future__ import annotations

import errno
import os
import sys
from os import stat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from .imports import ImportWatcher
    from .node import NodeClient

WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_MAX_REMEMBERED_WRITES = 1024
_READ_ONLY_ROOT = (
    "Read-only file system, because the container has readOnlyRootFilesystem. "
    "Write to a volume, such as an emptyDir, or to one of the rule's writableMounts"
)


def apply_limits(node: NodeClient, start_time: float, imports: ImportWatcher) -> None:
    """No container has written a file that is older than ``start_time``."""
    files = FileLimits(node.ask, start_time)
    handlers: dict[str, Callable[..., object]] = {
        **files.list_handlers(),
        "os.kill": lambda pid, number: _check_signal(node, pid, number),
        "os.killpg": lambda group, number: _check_signal(node, -group, number),
    }

    def on_event(event: str, arguments: tuple[Any, ...]) -> None:
        if event in handlers:
            handlers[event](*arguments)

    sys.addaudithook(on_event)
    imports.after_import("sqlite3.dbapi2", files.patch_sqlite)


def _check_signal(node: NodeClient, pid: int, number: int) -> None:
    if pid in (0, os.getpid()):
        return
    if sys.platform != "win32" and (number == 0 or (pid > 0 and os.getsid(pid) == os.getsid(0))):
        return
    if not node.ask("may_signal", pid):
        raise ProcessLookupError(errno.ESRCH, "No such process in this container")


class FileLimits:
    """Guards a container's root file system. ``ask`` calls a method of ``RootFiles`` by its name.

    The directories in ``writable`` stay so under ``readOnlyRootFilesystem``.
    """

    def __init__(self, ask: Callable[..., Any], start_time: float, writable: Sequence[str] = ()) -> None:
        self._writable = tuple(os.path.join(each, "") for each in writable)
        self._ask_node = ask
        self._start_time = start_time
        self._volumes: tuple[str, ...] = ()
        self._is_read_only = False
        self._written: set[str] = set()

    def list_handlers(self) -> dict[str, Callable[..., object]]:
        return {
            "open": self.open,
            "os.mkdir": self.create_directory,
            "os.remove": self.change,
            "os.rmdir": self.change,
            "shutil.rmtree": self.change,
            "os.chmod": lambda path, _, directory: self.change(path, directory),
            "os.truncate": lambda path, _: self.change(path),
            "os.symlink": lambda _, path, directory: self.change(path, directory),
            "os.link": self.rename,
            "os.rename": self.rename,
            "sqlite3.connect": self.open_database,
        }

    def open(self, given: Any, _: object, flags: int) -> None:
        if isinstance(given, int):
            return
        is_write = bool(flags & WRITE_FLAGS)
        is_read = not flags & (os.O_WRONLY | os.O_TRUNC | os.O_EXCL) and self._is_recent(given)
        path = self._find_outside_of_volumes(given) if is_read or is_write else ""
        if path and is_write:
            self._require_writable(given, path)
        if path and is_read and (reason := self._ask("check_read", path)):
            raise PermissionError(errno.EACCES, reason)
        if path and is_write:
            self._record_write(path, is_append=bool(flags & os.O_APPEND))

    def create_directory(self, given: Any, _: int, directory: int | None) -> None:
        if not os.path.lexists(given):
            self.change(given, directory)

    def change(self, given: Any, directory: int | None = None) -> str:
        """Returns the path if it is outside of the volumes. One that is relative to a descriptor is unknown."""
        if isinstance(given, int) or directory not in (None, -1):
            return ""
        folder, name = os.path.split(os.fsdecode(given))
        path = self._find_outside_of_volumes(os.path.realpath(folder), name)
        if path:
            self._require_writable(given, path)
        return path

    def rename(self, _source: Any, target: Any, _: int, directory: int) -> None:
        if path := self.change(target, directory):
            self._record_write(path, is_append=False)

    def open_database(self, database: Any) -> None:
        """SQLite opens its file itself, and falls back on reading if it can't write."""
        if path := find_database_file(database):
            is_only_read = self.is_locked(path) and os.path.exists(path)
            try:
                self.open(path, None, os.O_RDONLY if is_only_read else os.O_RDWR)
            except OSError as error:
                raise sys.modules["_sqlite3"].OperationalError(
                    f"unable to open database file: {error}"
                ) from None

    def patch_sqlite(self, module: Any) -> None:
        connect = module.connect

        def connect_within_limits(database: Any, *arguments: Any, **options: Any) -> Any:
            connection = connect(database, *arguments, **options)
            if (path := find_database_file(database)) and self.is_locked(path):
                connection.execute("PRAGMA query_only = ON")
            return connection

        module.connect = connect_within_limits

    def is_locked(self, path: str) -> bool:
        outside = self._find_outside_of_volumes(path)
        return bool(outside) and self._is_read_only and not outside.startswith(self._writable)

    def _is_recent(self, given: Any) -> bool:
        """Spares the node a request for each module that is imported."""
        try:
            return stat(given).st_mtime >= self._start_time
        except (OSError, ValueError):
            return False

    def _find_outside_of_volumes(self, given: Any, name: str = "") -> str:
        """Returns the real path, or an empty string. Python's caches don't count, because they change no result."""
        text = os.fsdecode(given)
        if "__pycache__" in (name, *text.split(os.sep)) or ".pyc" in os.path.basename(name or text):
            return ""
        if text.startswith(("/dev/", "/proc/")) or text == os.devnull:  # /dev/stdout is a link to anywhere
            return ""
        if not self._volumes:
            self._volumes = ("/dev/",)  # the request may import json, which comes back here
            volumes, self._is_read_only = self._ask("describe_files") or (["/dev"], False)
            self._volumes = tuple(os.path.join(os.path.realpath(each), "") for each in volumes)
        path = os.path.normpath(os.path.join(os.path.realpath(text), name))
        return "" if (path + os.sep).startswith(self._volumes) else path

    def _require_writable(self, given: Any, path: str) -> None:
        if self._is_read_only and not path.startswith(self._writable):
            raise OSError(errno.EROFS, _READ_ONLY_ROOT, given)

    def _record_write(self, path: str, *, is_append: bool) -> None:
        if path in self._written:
            return
        if len(self._written) >= _MAX_REMEMBERED_WRITES:
            self._written.clear()
        if not is_append:
            self._written.add(path)
        self._ask("record_write", path, is_append)

    def _ask(self, *request: object) -> Any:
        """A program must still be able to save its files while the cluster stops."""
        try:
            return self._ask_node(*request)
        except OSError:
            return None


def find_database_file(database: Any) -> str:
    name = os.fsdecode(database)
    if name.startswith("file:"):
        name, _, options = name[len("file:") :].partition("?")
        if "mode=memory" in options:
            return ""
    return "" if name == ":memory:" else name
