"""Builds the command that installs an optional dependency."""

import sys
from importlib.util import find_spec


def build_pip_install_command(*packages: str) -> str:
    """Returns a pip command that installs the packages for this interpreter, or a uv command if pip is
    missing.

    The command names the packages directly, because installing an extra of this project works only if the
    project is on a package index.
    """
    python = f'"{sys.executable}"' if " " in sys.executable else sys.executable
    program = f"{python} -m pip install" if find_spec("pip") else f"uv pip install --python {python}"
    return " ".join((program, *packages))
