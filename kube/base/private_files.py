"""Files with keys or other secrets."""

import os
from pathlib import Path


def write_owner_only_file(path: Path, data: bytes) -> None:
    """Atomically replaces the file with one that only its owner can read. Follows symbolic links. Raises OSError."""
    from tempfile import mkstemp  # noqa: PLC0415  # lazy import: tempfile would slow down startup

    target = path.resolve() if path.is_symlink() else path
    handle, temporary = mkstemp(prefix=f".{target.name}.", dir=target.parent)  # created with mode 0600
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        Path(temporary).replace(target)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise
