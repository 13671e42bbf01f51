"""A script that runs ``kube program`` in a rule's virtual environment, which need not contain kube-actors.

The cluster's import path is appended to the environment's own. Arguments: ``MODULE:NAME`` and the pod's arguments,
or ``--check MODULE``, which looks for the module without importing it.
"""

import os
import sys
from importlib.machinery import PathFinder
from importlib.util import find_spec
from pathlib import Path

IMPORT_PATH_VARIABLE = "KUBE_PROGRAM_IMPORT_PATH"
"""Set by ``kube.cri.programs.entry_points``, which this script can't import before it has read the variable."""


def main() -> None:
    # The modules beside this script must not hide those of the application.
    sys.path[:] = [each for each in sys.path if Path(each).resolve() != Path(__file__).resolve().parent]
    tag, *paths = os.environ[IMPORT_PATH_VARIABLE].split(os.pathsep)
    if tag == sys.implementation.cache_tag:
        sys.path += [each for each in paths if each not in sys.path]
    elif find_spec("kube") is None:
        sys.exit(
            f"its virtual environment has {sys.implementation.cache_tag}, and the cluster {tag}: "
            "install kube-actors there, which needs Python 3.15 or later, "
            "or give the rule a command, such as uvicorn main:app --port 8000"
        )
    if sys.argv[1] != "--check":
        from kube.sdk.programs.container import run_program  # noqa: PLC0415  # needs the import path

        run_program(sys.argv[1], sys.argv[2:])
    module = sys.argv[2]
    if not (Path(module).expanduser().is_file() or _has_module(module)):
        sys.exit(f"there is no module {module} in {Path.cwd()}: check its name and the rule's directory")


def _has_module(name: str) -> bool:
    sys.path.insert(0, str(Path.cwd()))
    package, *parts = name.split(".")
    spec = find_spec(package) if package.isidentifier() else None
    for part in parts:
        spec = spec and PathFinder.find_spec(part, list(spec.submodule_search_locations or ()))
    return spec is not None


if __name__ == "__main__":
    main()
