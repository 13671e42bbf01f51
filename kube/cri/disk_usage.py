"""Measures the disk usage of a directory, like ``du``."""

import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

_BLOCK: Final = 512


def measure_disk_usage(folder: Path) -> tuple[int, int]:
    """Returns the bytes and inodes that a directory tree uses. Hard-linked files count once."""
    sizes = {}
    for place, folders, files in os.walk(folder):
        for name in (".", *folders, *files):
            with suppress(OSError):  # the file may have been deleted
                found = (Path(place) / name).lstat()
                sizes[found.st_ino] = found.st_size
                if sys.platform != "win32":
                    sizes[found.st_ino] = found.st_blocks * _BLOCK
    return sum(sizes.values()), len(sizes)
