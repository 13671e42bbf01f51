"""Gives a container its own copies of the application's modules."""

import pkgutil
import sys
from contextvars import ContextVar
from importlib.machinery import PathFinder
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

from kube.simulation.patches.loop import get_loop, get_process
from kube.simulation.patches.state import PrivateModules

IS_SHARED_IMPORT: Final = ContextVar("kube_shared_import", default=False)
"""Whether a module is being imported that all containers and later runs will use. Only the first run does that."""


def load_module(real: Any, name: str, *arguments: Any, **options: Any) -> Any:
    __tracebackhide__ = True
    loop = get_loop()
    package = name.partition(".")[0]
    for state in loop.states.values():
        if state.modules is not None and package in state.modules.packages:
            state.modules.names.add(name)
    own = loop.get_state().modules
    token = IS_SHARED_IMPORT.set(own is None or package not in own.packages)
    try:
        module = real(name, *arguments, **options)
    finally:
        IS_SHARED_IMPORT.reset(token)
    loop.after_import(name)
    return module


def isolate_modules(module: str, directory: Path) -> None:
    """From now on, the current container imports the application's modules for itself."""
    loop = get_loop()
    package = module.partition(".")[0]
    packages = {package, *loop.fresh_modules}
    for root in (directory, *_find_source_roots(package, directory)):
        packages.update(_list_packages(root))
    packages -= {"kube", "__main__", *sys.stdlib_module_names}
    loop.get_state().modules = PrivateModules(packages, directory)
    loop.activate_modules(get_process())


def _find_source_roots(package: str, directory: Path) -> list[Path]:
    """Returns the directory that holds a package, unless that is full of installed libraries."""
    spec = PathFinder.find_spec(package, [str(directory), *sys.path])
    places = (spec.submodule_search_locations or [spec.origin or ""]) if spec else []
    return [Path(place).parent for place in places if "-packages" not in place]


def _list_packages(root: Path) -> set[str]:
    names = {each.name for each in pkgutil.iter_modules([str(root)])}
    # A directory without __init__.py is a package only if no library has its name.
    for path in root.iterdir():
        if path.is_dir() and path.name.isidentifier() and path.name not in names:
            spec = sys.modules[path.name].__spec__ if path.name in sys.modules else find_spec(path.name)
            if spec is None or spec.origin is None:
                names.add(path.name)
    return names
