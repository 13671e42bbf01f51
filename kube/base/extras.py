"""Builds the command that installs an optional dependency."""

import sys
from importlib.util import find_spec


def build_pip_install_command(*packages: str) -> str:
    """Returns the install command for this interpreter's environment, which may not be the active one.

    The command lists the packages directly, because ``pip install PROJECT[extra]`` would need this project to
    be on a package index. It falls back to uv if pip is missing.
    """
    python = f'"{sys.executable}"' if " " in sys.executable else sys.executable
    program = f"{python} -m pip install" if find_spec("pip") else f"uv pip install --python {python}"
    return " ".join((program, *packages))
