"""Gives a container its own copies of the application's modules, and of the libraries that those import."""

import os
import pkgutil
import sys
from collections.abc import Collection, Mapping, Sequence
from importlib.machinery import PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import Any

from kube.base.sources import build_module_name, find_import_name
from kube.simulation.patches.libraries import SAFE, is_installed, is_separable


class PrivateModules:
    """Also has the container's import path, arguments and working directory."""

    def __init__(
        self, argv: Sequence[str], directory: Path, further: Collection[str], checked: Collection[str] = ()
    ) -> None:
        """``argv`` begins with the application's module or file."""
        self.packages = _find_application_packages(argv[0], directory) | set(further)
        self.names = self.packages | {
            name for name in tuple(sys.modules) if name.partition(".")[0] in self.packages
        }
        """The modules of those packages that anything has imported."""
        self.modules: dict[str, ModuleType] = {}
        """The container's copies while other code runs, and the host's while the container runs."""
        self.libraries: set[str] = set()
        """The packages that were added when the container imported them."""
        self.shared: dict[str, set[str]] = {}
        """Maps each library that may have state, but can't be copied, to the container's files that import it."""
        self._checked = checked
        self._path = list(sys.path)
        self._argv = list(argv)
        self._directory = str(directory)

    def prepare_import(self, package: str, importer: Mapping[str, Any]) -> None:
        """Hides the host's copy of a library. Call it while the container runs, with the importing module's globals."""
        if package in self.packages or package in SAFE or package in self._checked:
            return
        # Shared code must keep getting the shared modules.
        if str(importer.get("__name__")).partition(".")[0] not in self.packages or not is_installed(package):
            return
        if package in self.shared or not is_separable(package):
            self.shared.setdefault(package, set()).add(importer.get("__file__") or "")
            return
        names = [name for name in tuple(sys.modules) if name.partition(".")[0] == package]
        self.packages.add(package)
        self.libraries.add(package)
        self.names.update([package], names)
        self.modules.update((name, sys.modules.pop(name)) for name in names)

    def swap(self) -> None:
        """Exchanges this object's values with the interpreter's. The second call undoes the first."""
        visible = {name: sys.modules.pop(name) for name in self.names if name in sys.modules}
        sys.modules.update(self.modules)
        self.modules = visible
        sys.path, self._path = self._path, sys.path
        sys.argv, self._argv = self._argv, sys.argv
        directory = os.getcwd()  # noqa: PTH109  # pathlib is too slow for each switch
        if directory != self._directory:
            os.chdir(self._directory)
            self._directory = directory


def clear_library_caches() -> None:
    """FastAPI remembers thousands of handlers, and with each a whole copy of the application."""
    for function in getattr(sys.modules.get("fastapi.dependencies.models"), "__dict__", {}).values():
        if hasattr(function, "cache_clear"):
            function.cache_clear()


def _find_application_packages(place: str, directory: Path) -> set[str]:
    """Returns the top-level names in the working directory and beside the application, except among libraries."""
    file = directory / Path(place).expanduser()
    if file.is_file():
        package = build_module_name(file)
        root, parts = find_import_name(file)
        locations = [str(file), str(root / parts[0])]
    else:
        package = place.partition(".")[0]
        spec = PathFinder.find_spec(package, [str(directory), *sys.path])
        locations = list(spec.submodule_search_locations or [spec.origin or ""]) if spec else []
    roots = {directory, *[Path(each).parent for each in locations if "-packages" not in each]}
    return {package}.union(*map(_list_packages, roots)) - {"kube", "__main__", *sys.stdlib_module_names}


def _list_packages(root: Path) -> set[str]:
    names = {each.name for each in pkgutil.iter_modules([str(root)])}
    # A directory without __init__.py is a package only if no library has its name.
    for path in root.iterdir():
        if path.is_dir() and path.name.isidentifier() and path.name not in names:
            spec = sys.modules[path.name].__spec__ if path.name in sys.modules else find_spec(path.name)
            if spec is None or spec.origin is None:
                names.add(path.name)
    return names
