"""Writes a folder of shell scripts that stand in for other tools' programs."""

import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final

from kube.cli.errors import CommandError

PYTHON: Final = (sys.executable, "-P", "-m")
"""With -P, a folder named kube beside the user's tests can't hide this package."""


def write_programs(tool: str, programs: Mapping[str, Sequence[str]]) -> Path:
    """``programs`` has the command that each script runs. Returns the folder. Raises CommandError."""
    if os.name == "nt":
        raise CommandError(f"kube {tool} writes shell scripts, which Windows can't start: use it in WSL")
    # Suites with other options may run at the same time, so each choice has a folder of its own.
    folder = (
        Path("~/.cache/kube-actors", tool).expanduser() / sha256(repr(programs).encode()).hexdigest()[:12]
    )
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, command in programs.items():
            new = folder / f".{name}.{os.getpid()}"
            new.write_bytes(os.fsencode(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n'))
            new.chmod(0o755)
            new.replace(folder / name)
    except OSError as error:
        raise CommandError(
            f"cannot write to {folder}: {error.strerror}; set HOME to a writable folder"
        ) from None
    return folder
