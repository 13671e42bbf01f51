"""Interprets the paths that a program passes, as a shell would."""

import os
import re
from pathlib import Path

from kube.base.logging import USER, get_logger


def expand_path(given: str | os.PathLike[str]) -> Path:
    """Expands ``~`` and environment variables, unless a file has exactly that name."""
    literal = Path(given)
    expanded = Path(os.path.expanduser(os.path.expandvars(literal)))  # noqa: PTH111  # Path raises for an unknown user
    if expanded == literal or not os.path.lexists(literal):
        return expanded
    # Releases up to 0.5.0 created a directory named "~" for data_dir="~/data".
    get_logger(USER).warning(f"using {literal.absolute()}, because it exists: move it to use {expanded}")
    return literal


def pin_path(name: str, given: str | os.PathLike[str]) -> Path:
    """Expands a path that is used later, and makes it independent of the working directory. Raises ValueError."""
    if not os.fspath(given):
        raise ValueError(f'{name} is empty: pass a path, such as "." for the current directory')
    path = expand_path(given).absolute()
    # A shell would drop the variable, which turns "$STATE/data" into "/data".
    if (unset := re.search(r"\$\{?([A-Za-z_]\w*)", str(path))) and not path.exists():
        get_logger(USER).warning(f"{name} is {path}, because the variable {unset[1]} is not set")
    return path
