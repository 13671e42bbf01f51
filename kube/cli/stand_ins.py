"""Writes a directory of shell scripts that replace other tools' binaries."""

import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final

from kube.base.process.interpreter import can_start_python
from kube.cli.errors import CommandError

PYTHON: Final = (sys.executable, "-P", "-m")
"""-P keeps a directory named kube in the user's working directory from shadowing this package."""
_WRAPPER_SCRIPT_PREFIX: Final = b"#!/bin/sh\nexec "


def is_existing_non_wrapper_file(path: Path) -> bool:
    """Returns whether ``path`` is an existing file that ``write_wrapper_scripts`` did not write."""
    try:
        with path.open("rb") as file:
            text = file.read(8192)
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError:
        return True
    return not (
        text.startswith(_WRAPPER_SCRIPT_PREFIX) and text.endswith(b' "$@"\n') and text.count(b"\n") == 2
    )


def write_wrapper_scripts(
    tool: str, programs: Mapping[str, Sequence[str]], folder: Path | None = None
) -> Path:
    """Writes a wrapper script for each command in ``programs``. Returns the directory, which is under
    ~/.cache by default. Raises CommandError.
    """
    if os.name == "nt":
        raise CommandError(f"kube {tool} writes shell scripts, which Windows can't start: use it in WSL")
    if not can_start_python():
        raise CommandError(f"kube {tool} needs a Python installation, which a packaged application lacks")
    remedy = "set HOME to a writable folder" if folder is None else "choose another --dir"
    if folder is None:
        # Test suites with different options may run concurrently, so each set of options gets its own
        # directory.
        choice = sha256(repr(programs).encode()).hexdigest()[:12]
        folder = Path("~/.cache/kube-actors", tool).expanduser() / choice
    elif taken := [folder / name for name in programs if is_existing_non_wrapper_file(folder / name)]:
        raise CommandError(f"{taken[0]} is another program: remove it, or {remedy}")
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, command in programs.items():
            new = folder / f".{name}.{os.getpid()}"
            new.write_bytes(_WRAPPER_SCRIPT_PREFIX + os.fsencode(f'{shlex.join(command)} "$@"\n'))
            new.chmod(0o755)
            new.replace(folder / name)
    except OSError as error:
        raise CommandError(f"cannot write to {folder}: {error.strerror}; {remedy}") from None
    return folder
