"""Keeps a command from replacing a file that it has not written, as after a slip in its arguments."""

import errno
import re
from pathlib import Path
from typing import Final

_HEAD_BYTES: Final = 1024


def require_replaceable(path: Path, signature: bytes, kind: str) -> None:
    """Raises FileExistsError unless the file is missing, is empty, or begins with the regular expression ``signature``.

    ``kind`` says what the caller writes, as in "a snapshot". May raise another OSError.
    """
    if path.is_file():
        with path.open("rb") as file:
            head = file.read(_HEAD_BYTES)
        if head and not re.match(signature, head, re.DOTALL):
            message = f"it exists and is not {kind}, so remove it or name another file"
            raise FileExistsError(errno.EEXIST, message, str(path))
