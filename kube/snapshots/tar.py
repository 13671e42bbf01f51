"""Packs directories into a gzipped tar archive, and unpacks it, with modes, links and owners.

It is also a script, which runs in the user namespace of rootless containers, and so imports only the standard library.
An archive has the owners that a container sees: 0 is the user who runs the cluster.
"""

import gzip
import os
import sys
import tarfile
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import IO, Final

_CHUNK_BYTES: Final = 1 << 20
if sys.platform == "win32":
    OWN_IDS: Final = (0, 0)
else:
    OWN_IDS: Final = (os.geteuid(), os.getegid())


def pack(root: Path, names: Sequence[str], output: IO[bytes]) -> None:
    """``names`` are relative to ``root``. Sockets and devices are left out. Raises OSError."""
    with (
        gzip.GzipFile("", "wb", 1, output, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w|") as archive,
    ):
        for name in names:
            archive.add(root / name, name, filter=_prepare_for_packing)


def _prepare_for_packing(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    if member.ischr() or member.isblk():
        return None
    uid, gid = (
        0 if found == own else found for found, own in zip((member.uid, member.gid), OWN_IDS, strict=True)
    )
    return member.replace(uid=uid, gid=gid, uname="", gname="", deep=False)


def unpack(root: Path, prefix: str, source: IO[bytes]) -> None:
    """Unpacks the members whose names begin with ``prefix``. Only root can give them to other owners.

    Raises OSError, or ValueError if the archive is damaged.
    """

    def select(member: tarfile.TarInfo, destination: str) -> tarfile.TarInfo | None:
        if not member.name.startswith(prefix) or member.ischr() or member.isblk():
            return None
        # A symbolic link is resolved in a container, so its target may be any path. Nothing is written through it.
        check = tarfile.data_filter if member.islnk() else tarfile.tar_filter
        return member.replace(name=check(member, destination).name, deep=False)

    try:
        with gzip.GzipFile(fileobj=source, mode="rb") as compressed:
            with tarfile.open(fileobj=compressed, mode="r|", errorlevel=2) as archive:
                archive.extractall(root, numeric_owner=True, filter=select)  # noqa: S202  # `select` checks the paths
            while compressed.read(_CHUNK_BYTES):  # the checksum is at the end
                pass
    except tarfile.ExtractError as error:
        raise OSError(f"{root}: {error}") from None
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise ValueError(f"its files are damaged: {error}") from None


def main() -> None:
    action, root, *names = sys.argv[1:]
    try:
        if action == "pack":
            pack(Path(root), names, sys.stdout.buffer)
        else:
            unpack(Path(root), names[0], sys.stdin.buffer)
    except (OSError, ValueError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
