"""Writes a volume's files atomically, so that a container sees either all old files or all new files.

Semantics: ``AtomicWriter`` of pkg/volume/util. The files are in a timestamped directory that the ``..data``
symlink points to. The names that containers use are symlinks into ``..data``, so replacing that one symlink
changes all files.
"""

import errno
import os
import posixpath
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

import msgspec

DATA_SYMLINK_NAME: Final = "..data"
_NEW_DATA_SYMLINK_NAME: Final = "..data_tmp"
_DIRECTORY_MODE: Final = 0o755
_MAX_PATH: Final = 4096
_MAX_NAME: Final = 255


class FileProjection(msgspec.Struct, frozen=True):
    """A file to write. ``owner`` is its UID, or None for the kubelet's user."""

    data: bytes
    mode: int
    owner: int | None = None


Files = dict[str, FileProjection]
"""Maps each path in the volume to its file."""


def write_files(
    target: Path, files: Files, now: float, finish: Callable[[Path], None] = lambda _: None
) -> bool:
    """Writes the files and returns whether anything changed. ``finish`` sets owners and modes before
    containers see the new files. Raises OSError, or ValueError for a path that escapes the volume or is too
    long.
    """
    files = {_normalize_path(path): file for path, file in files.items()}
    _check_case_collisions(target, files)
    link = target / DATA_SYMLINK_NAME
    old = target / link.readlink() if link.is_symlink() else None
    if old is None:
        target.chmod(_DIRECTORY_MODE)
        if not _can_swap_symlinks(target):
            return _replace_files(target, files)
    is_changed = old is None or _read_existing_files(old) != {path: file.data for path, file in files.items()}
    if is_changed:
        _swap_data_directory(target, files, now, finish)
    # Create any missing symlinks even if no file changed. An earlier process may have exited before it
    # created them.
    names = {path.partition("/")[0] for path in files}
    for name in names:
        if not os.path.lexists(target / name):
            (target / name).symlink_to(f"{DATA_SYMLINK_NAME}/{name}")
    for entry in target.iterdir():
        if entry.is_symlink() and entry.name not in names and entry.name != DATA_SYMLINK_NAME:
            entry.unlink()
    if is_changed and old is not None:
        shutil.rmtree(old, ignore_errors=True)
    return is_changed


def make_directories(base: Path, path: str) -> None:
    """Creates each directory of a relative path with a mode that lets all users enter it, regardless of the
    umask. Raises OSError, or ValueError if the path leads out of ``base``, as backslashes can on Windows.
    """
    if ".." in Path(path).parts or Path(path).anchor:
        raise ValueError(f"invalid path: must stay inside of the volume: {path}")
    for name in Path(path).parts:
        base /= name
        if not base.is_dir():
            base.mkdir()
            base.chmod(_DIRECTORY_MODE)


def _check_case_collisions(target: Path, files: Files) -> None:
    seen: dict[str, str] = {}
    for name in files:
        other = seen.setdefault(name.casefold(), name)
        if other != name and Path(str(target).swapcase()).exists():
            raise ValueError(
                f"invalid path: {other} and {name} are one file on this host, which ignores case: rename one"
            )


def _can_swap_symlinks(target: Path) -> bool:
    if os.name == "nt":  # even with the privilege to create one, a symlink to a directory can't be replaced
        return False
    link = target / _NEW_DATA_SYMLINK_NAME
    link.unlink(missing_ok=True)
    try:
        link.symlink_to(DATA_SYMLINK_NAME)
    except OSError as error:
        if error.errno in (errno.EPERM, errno.EINVAL, errno.ENOTSUP):
            return False
        raise
    link.unlink()
    return True


def _replace_files(target: Path, files: Files) -> bool:
    """Replaces one file at a time. The files stay writable, because Windows can't remove read-only files."""
    before = _read_existing_files(target)
    for name in before.keys() - files.keys():
        (target / name).unlink()
    for name, file in files.items():
        if before.get(name) != file.data:
            make_directories(target, posixpath.dirname(name))
            _write_file(target / _NEW_DATA_SYMLINK_NAME, FileProjection(file.data, file.mode | 0o200))
            (target / _NEW_DATA_SYMLINK_NAME).replace(target / name)
    return before != {name: file.data for name, file in files.items()}


def _swap_data_directory(target: Path, files: Files, now: float, finish: Callable[[Path], None]) -> None:
    moment = datetime.fromtimestamp(now, UTC).strftime("..%Y_%m_%d_%H_%M_%S.")
    new = Path(mkdtemp(prefix=moment, dir=target))
    try:
        new.chmod(_DIRECTORY_MODE)
        for name, file in files.items():
            make_directories(new, posixpath.dirname(name))
            _write_file(new / name, file)
        finish(target)
        (target / _NEW_DATA_SYMLINK_NAME).unlink(missing_ok=True)
        (target / _NEW_DATA_SYMLINK_NAME).symlink_to(new.name)
        (target / _NEW_DATA_SYMLINK_NAME).replace(target / DATA_SYMLINK_NAME)
    except OSError:
        shutil.rmtree(new, ignore_errors=True)  # otherwise each retry would leak a directory
        raise


def _normalize_path(path: str) -> str:
    cleaned = posixpath.normpath(path)
    if cleaned == "." or cleaned.startswith(("/", "..")) or ".." in Path(path).parts or Path(path).anchor:
        raise ValueError(f"invalid path: must stay inside of the volume: {path}")
    if len(path.encode()) > _MAX_PATH:
        raise ValueError(f"invalid path: must be less than or equal to {_MAX_PATH} characters")
    if max(map(len, path.encode().split(b"/"))) > _MAX_NAME:
        raise ValueError(f"invalid path: filenames must be less than or equal to {_MAX_NAME} characters")
    return cleaned


def _read_existing_files(folder: Path) -> dict[str, bytes]:
    return {
        path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob("*") if path.is_file()
    }


def _write_file(path: Path, file: FileProjection) -> None:
    path.write_bytes(file.data)
    path.chmod(file.mode)  # set the exact mode, regardless of the umask
    if file.owner is not None and sys.platform != "win32":
        if os.geteuid() == 0:
            with suppress(PermissionError):  # root may lack the capability
                os.chown(path, file.owner, -1)
                return
        path.chmod(file.mode | 0o044)  # if chown is not possible, let every user in the pod read it
