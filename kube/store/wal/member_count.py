"""The number of members that a data directory has, for a start that names none."""

from contextlib import suppress
from pathlib import Path

from kube.store.wal.directory import read_store_info
from kube.store.wal.disk import DataDirectoryError


def read_member_count(path: Path, default: int) -> int:
    """Returns ``default`` for a new directory, and for an unusable one, whose problem is reported when it is opened."""
    with suppress(DataDirectoryError):
        stored = read_store_info(path)
        if stored is not None and not stored.standalone:
            return len(stored.members)
    return default
