"""Saves a backup to a file. Its chunks come from a running store, or from a stopped member's data."""

import contextlib
import os
from collections.abc import AsyncGenerator
from pathlib import Path

from kube.base.chance import SeededRandom
from kube.base.durable_files import replace_durably
from kube.base.output_files import require_replaceable
from kube.etcd.backup.file import SIGNATURE, BackupError, encode_backup, rebuild_snapshot_from_storage
from kube.store.errors import StoreError
from kube.store.wal.directory import read_member


async def write_backup_file(file: Path, pieces: AsyncGenerator[bytes]) -> None:
    """Writes a temporary file and renames it, so that ``file`` is never incomplete. Raises BackupError."""
    part = file.with_name(f"{file.name}.part")
    try:
        require_replaceable(file, SIGNATURE, "a backup")
    except OSError as error:
        raise BackupError(f"cannot write {file}: {error.strerror}") from None
    try:
        with open(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as out:  # noqa: ASYNC230, PTH123  # no other task needs the loop
            async with contextlib.aclosing(pieces):
                async for piece in pieces:
                    out.write(piece)
        replace_durably(part, file)
    except StoreError as error:
        raise BackupError(f"the store sent no snapshot: {error}") from None
    except OSError as error:
        raise BackupError(f"cannot write {error.filename or file}: {error.strerror}") from None
    finally:
        part.unlink(missing_ok=True)


async def backup_from_member(path: Path, member: int, *, salvage: bool) -> AsyncGenerator[bytes]:
    """Reads one member without starting it, so writes that only other members received are missing.

    Raises DataDirectoryError or BackupError.
    """
    storage = read_member(path, member, SeededRandom.system(), salvage=salvage)
    if salvage and not storage.last_index():
        raise BackupError(f"member {member:x} has no readable data: try another member, or restore a backup")
    for piece in encode_backup(rebuild_snapshot_from_storage(storage)):
        yield piece
