"""Saves, restores and deletes the files of volumes, whichever user of a container owns them. The functions block.

An ordinary user's containers have subordinate IDs, whose files that user can reach only in a user namespace.
"""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final

from kube.base.logging import USER, get_logger
from kube.base.process.interpreter import require_python
from kube.cri.host.finding import is_root
from kube.cri.host.user_namespace import UNSHARE_USER_OPTIONS, check_subordinate_ids
from kube.cri.programs.directories import VOLUMES_DIR_NAME, remove_tree
from kube.snapshots import tar

_LIVE_ATTEMPTS: Final = 3


def has_other_owners(root: Path, names: Sequence[str]) -> bool:
    owners = ((found.st_uid, found.st_gid) for name in names for _, found in _walk(root / name))
    return any(each != tar.OWN_IDS for each in owners)


def _walk(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Skips what has vanished, and what is inside a directory that can't be read."""
    with suppress(OSError):
        yield path, path.lstat()
    for parent, folders, files in path.walk():
        for name in (*folders, *files):
            with suppress(OSError):
                yield parent / name, (parent / name).lstat()


def save_files(root: Path, names: Sequence[str], output: IO[bytes], *, other_owners: bool) -> None:
    """``output`` is a real file. Raises OSError."""
    if other_owners and _has_subordinate_ids():
        output.flush()
        _run_in_namespace(
            require_python(), "-I", "-S", tar.__file__, "pack", str(root), *names, stdout=output
        )
    else:
        tar.pack(root, names, output)


def restore_files(root: Path, source: IO[bytes], *, other_owners: bool, prefix: str = "") -> None:
    """``source`` is a real file without a buffer. Raises OSError or ValueError."""
    if other_owners and _has_subordinate_ids():
        _run_in_namespace(
            require_python(), "-I", "-S", tar.__file__, "unpack", str(root), prefix, stdin=source
        )
    else:
        tar.unpack(root, prefix, source)


def delete_files(folder: Path) -> None:
    """Raises OSError."""
    remove_tree(folder)
    if not os.path.lexists(folder):
        return
    if _has_subordinate_ids():
        _run_in_namespace("rm", "-rf", "--one-file-system", "--", str(folder))
    else:
        remove_tree(folder, ignore_errors=False)


def read_volumes(folder: Path) -> tuple[bytes, bool]:
    """Returns an archive of a running cluster's volumes, and whether their files have other owners. Raises OSError."""
    if not folder.is_dir() or not any(folder.iterdir()):
        return b"", False
    for attempts_left in reversed(range(_LIVE_ATTEMPTS)):
        before = _list_versions(folder)
        other_owners = has_other_owners(folder.parent, [folder.name])
        with TemporaryFile() as file:
            try:
                save_files(folder.parent, [folder.name], file, other_owners=other_owners)
            except OSError:
                if attempts_left:  # a file may have vanished or shrunk
                    continue
                raise
            file.seek(0)
            archive = file.read()
        if _list_versions(folder) == before:
            break
    else:
        get_logger(USER).warning(
            "Pods wrote to their volumes while the snapshot was taken, so its files may not fit together. "
            "Stop those pods first."
        )
    return archive, other_owners


def _list_versions(folder: Path) -> dict[Path, tuple[int, int]]:
    return {path: (found.st_size, found.st_mtime_ns) for path, found in _walk(folder)}


def write_volumes(folder: Path, archive: bytes, *, other_owners: bool) -> None:
    """Unpacks only the volumes of an archive. Raises OSError or ValueError."""
    with TemporaryFile() as file:
        file.write(archive)
        file.seek(0)
        restore_files(folder.parent, file, other_owners=other_owners, prefix=f"{VOLUMES_DIR_NAME}/")


def _has_subordinate_ids() -> bool:
    return sys.platform == "linux" and not is_root() and check_subordinate_ids() is None


def _run_in_namespace(*command: str, stdin: IO[bytes] | None = None, stdout: IO[bytes] | None = None) -> None:
    done = subprocess.run(  # noqa: S603  # the command is this module's own
        ("unshare", *UNSHARE_USER_OPTIONS, *command),  # noqa: S607  # as the nodes find it
        stdin=stdin or subprocess.DEVNULL,
        stdout=stdout,
        stderr=subprocess.PIPE,
        check=False,
    )
    if done.returncode:
        raise OSError(
            done.stderr.decode(errors="replace").strip() or f"unshare exited with {done.returncode}"
        )
