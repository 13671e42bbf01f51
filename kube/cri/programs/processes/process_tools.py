"""Puts wrappers for pgrep, pkill, pidof and killall on a container's PATH, which find only its own processes.

Each wrapper is a symlink to ``process_tools.sh``, because the pod's directory may be mounted with noexec. That
script runs ``process_search``.
"""

import os
import shlex
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from kube.base.process.interpreter import can_start_python, require_python
from kube.cri.programs.processes.launcher import TOOLS_VARIABLE

_TOOLS: Final = ("pgrep", "pkill", "pidof", "killall")
_WRAPPER: Final = Path(__file__).with_suffix(".sh")


def prepare_tools_dir(pod_dir: Path, container: str, mark: int, *, shares_processes: bool) -> Path | None:
    """Returns None where no wrapper can run. Raises OSError."""
    if os.name == "nt" or not can_start_python():
        return None
    folder = pod_dir.absolute() / "tools" / container
    if not folder.exists():
        for name in ("bin", "originals"):
            (folder / name).mkdir(parents=True)
        search_path = os.pathsep.join((*os.get_exec_path(), "/usr/sbin", "/sbin"))
        for name in _TOOLS:
            if original := shutil.which(name, path=search_path):
                (folder / "originals" / name).symlink_to(Path(original).absolute())
                (folder / "bin" / name).symlink_to(_WRAPPER)
    (folder / "mark").write_text(str(mark))
    script = _WRAPPER.with_name("process_search.py")
    import_path = os.pathsep.join((str(Path(__file__).parents[4]), *map(os.path.abspath, sys.path)))
    words = require_python(), "-I", "-S", str(script), import_path, "*" if shares_processes else container
    (folder / "command").write_bytes(os.fsencode(f'exec {shlex.join(words)} "${{0##*/}}" "$@"\n'))
    return folder


def build_tools_variables(folder: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """The first entry of PATH is usually a virtual environment, which stays the first."""
    places = os.get_exec_path(variables)
    has_originals = any(os.access(Path(places[0], name), os.X_OK) for name in _TOOLS)
    places.insert(0 if has_originals else 1, str(folder / "bin"))
    return {TOOLS_VARIABLE: str(folder), "PATH": os.pathsep.join(places)}


def substitute_wrapper(command: list[str], variables: Mapping[str, str]) -> list[str]:
    """Covers a command that names one of the tools by its path."""
    if folder := variables.get(TOOLS_VARIABLE):
        wrapper = Path(folder, "bin", Path(command[0]).name)
        if wrapper.name in _TOOLS and wrapper.exists():
            return [str(wrapper), *command[1:]]
    return command
