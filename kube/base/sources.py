"""Imports a user's Python file or module."""

import sys
import traceback
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType


class SourceError(Exception):
    """A user's module can't be loaded. If it has raised an exception, that is the cause."""


def import_source(place: str) -> ModuleType:
    """Raises SourceError."""
    path = Path(place).expanduser()
    is_file = path.suffix == ".py" or path.is_file() or not all(map(str.isidentifier, place.split(".")))
    if is_file and not path.is_file():
        raise SourceError(f"{place} is not a file: pass a Python file, or a module such as shop.api")
    sys.path.insert(0, str(path.absolute().parent if is_file else Path.cwd()))
    try:
        return _run_file(path) if is_file else import_module(place)
    except (Exception, SystemExit) as error:
        frames = [each for each in traceback.extract_tb(error.__traceback__) if each.name == "<module>"]
        where = f"{frames[-1].filename}, line {frames[-1].lineno}: " if frames else ""
        # A failed relative import is the only one for which Python names no module.
        is_in_package = is_file and isinstance(error, ImportError) and error.name is None
        hint = ". Pass a file of a package by its module name" if is_in_package else ""
        raise SourceError(f"can't import {place}: {where}{type(error).__name__}: {error}{hint}") from error


def build_module_name(path: Path) -> str:
    # The file's own name may be taken, as that of operator.py or types.py is.
    return f"_crd_source_{path.resolve()}".replace(".", "_")


def _run_file(path: Path) -> ModuleType:
    name = build_module_name(path)
    if name not in sys.modules:
        loader = SourceFileLoader(name, str(path))
        module = sys.modules[name] = module_from_spec(ModuleSpec(name, loader, origin=str(path)))
        module.__file__ = str(path)
        loader.exec_module(module)
    return sys.modules[name]
