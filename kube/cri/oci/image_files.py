"""Reads a container's mounted root file system before the container starts. Symlinks never resolve outside of
that root.

As a script, this module fills the volumes that an image declares with the image's files: ``python
image_files.py ROOT [PATH TARGET]...``. The script must run in the node's namespaces, because an unprivileged
user can read all of the image's files only there.
"""

import errno
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

_MAX_FILE_BYTES: Final = 10 << 20
_MAX_LINKS: Final = 255


def resolve_in_root(root: Path, path: str) -> Path:
    """Resolves symlinks in a path as if ``root`` were ``/``. The result need not exist. Raises OSError."""
    found, links = root, 0
    left = path.split("/")
    while left:
        part = left.pop(0)
        if part == "..":
            found = root if found == root else found.parent
        elif not (found / part).is_symlink():
            found /= part
        elif (links := links + 1) > _MAX_LINKS:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
        else:
            target = (found / part).readlink()
            found = root if target.is_absolute() else found
            left[:0] = str(target).split("/")
    return found


def read_text(root: Path, path: str) -> str:
    """Returns the content of a small file, or an empty string if it does not exist. Raises OSError."""
    found = resolve_in_root(root, path)
    if not found.is_file():
        return ""
    with found.open(encoding="utf-8", errors="replace") as file:
        return file.read(_MAX_FILE_BYTES)


def copy_image_dir_into_volume(root: Path, path: str, target: Path) -> None:
    """Copies a directory from the image into a volume, preserving owners and modes. If the image has no such
    directory, the volume is empty and has the same owner as the image's root directory.
    """
    source = resolve_in_root(root, path)
    target.parent.mkdir(exist_ok=True)
    if source.exists():
        command = ("cp", "-aT", "--", source, target)
        subprocess.run(command, check=True, capture_output=True, errors="replace")  # noqa: S603  # no shell is involved
        return
    owner = root.stat()
    target.mkdir()
    target.chmod(0o755)
    shutil.chown(target, owner.st_uid, owner.st_gid)


def main() -> None:
    root, *pairs = sys.argv[1:]
    for path, target in zip(pairs[::2], pairs[1::2], strict=True):
        try:
            copy_image_dir_into_volume(Path(root), path, Path(target))
        except subprocess.CalledProcessError as error:
            sys.exit(f"failed to copy the image's VOLUME {path}: {' '.join(error.stderr.splitlines()[:1])}")
        except OSError as error:
            sys.exit(f"failed to copy the image's VOLUME {path}: {error.strerror}")


if __name__ == "__main__":
    main()
