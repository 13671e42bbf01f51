"""Builds the command that installs an optional dependency."""

import sys
from importlib.util import find_spec

from kube.base.process.interpreter import can_start_python


def build_pip_install_command(*packages: str) -> str:
    """Returns a pip or uv command that installs the packages for this interpreter."""
    if not can_start_python():
        return f"pip install {' '.join(packages)}, and package the application again"
    python = f'"{sys.executable}"' if " " in sys.executable else sys.executable
    program = f"{python} -m pip install" if find_spec("pip") else f"uv pip install --python {python}"
    # Name the packages directly: `kube-actors[extra]` works only if kube-actors is on a package index.
    return " ".join((program, *packages))
