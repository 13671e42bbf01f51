"""Finds the standard library's functions, classes and methods that were replaced during a run."""

import sys
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Final, NamedTuple

from kube.simulation.patches.ownership import FreshCode, get_module_name, is_infrastructure

_MISSING: Final = sentinel("_MISSING")
_IMMUTABLE_TYPE: Final = 1 << 8
"""CPython's ``Py_TPFLAGS_IMMUTABLETYPE``."""


class _Change(NamedTuple):
    path: str
    name: str
    old: Any
    new: Any

    @property
    def package(self) -> str:
        return self.path.partition(".")[0]


class _Namespaces:
    """The loaded public modules, and their public classes. Listing them is slow, so all runs share the result."""

    def __init__(self) -> None:
        self.owners: dict[str, Any] = {}
        self.variables: dict[str, Any] = {}
        self._module_count = 0

    def add_loaded_modules(self) -> None:
        if len(sys.modules) != self._module_count:
            self._module_count = len(sys.modules)
            for name in sys.modules.keys() - self.owners.keys():
                self.add_module(name)

    def add_module(self, name: str) -> Collection[str]:
        """Returns the paths of the new namespaces."""
        if name.partition(".")[0] not in sys.stdlib_module_names or name[0] == "_" or name in self.owners:
            return ()
        module = sys.modules.get(name)
        if type(module) is not ModuleType or module.__name__ != name:
            return ()
        owners: dict[str, Any] = {name: module}
        for key, value in tuple(vars(module).items()):
            is_class = issubclass(type(value), type) and not value.__flags__ & _IMMUTABLE_TYPE
            if is_class and key[0] != "_" and (value.__module__, value.__name__) == (name, key):
                owners[f"{name}.{key}"] = value
        self.owners |= owners
        self.variables |= {path: vars(each) for path, each in owners.items()}
        return owners


_NAMESPACES: Final = _Namespaces()


class MonkeyPatches:
    def __init__(self, fresh: FreshCode) -> None:
        self._fresh = fresh
        self._saved: dict[str, dict[str, Any]] = {}
        self.marked_packages: set[str] = set()
        """These keep a new attribute, such as ``logging.TRACE``, by which code may tell that it has run already."""

    @contextmanager
    def watch(self) -> Iterator[None]:
        _NAMESPACES.add_loaded_modules()
        self._saved = {path: each.copy() for path, each in _NAMESPACES.variables.items()}
        try:
            yield
        finally:
            self._saved = {}  # further references to a patched function would cause a search of the heap

    def add_module(self, name: str) -> None:
        for path in _NAMESPACES.add_module(name):
            self._saved[path] = _NAMESPACES.variables[path].copy()

    def _list_changes(self) -> Iterator[_Change]:
        variables = _NAMESPACES.variables
        for path, saved in self._saved.items():
            try:
                is_equal = variables[path] == saved
            except Exception:  # noqa: BLE001  # a new value may have any __eq__
                is_equal = False
            if not is_equal:
                yield from _compare(path, saved, variables[path].copy())

    @contextmanager
    def keep_changes(self) -> Iterator[None]:
        earlier = {(each.path, each.name) for each in self._list_changes()}
        try:
            yield
        finally:
            for path, name, _, new in self._list_changes():
                if (path, name) not in earlier:
                    self._saved[path][name] = new

    def restore(self, ignored: Collection[str], mock_targets: list[object]) -> dict[str, bool]:
        """Undoes the patches of fresh code. Returns the names to report, and whether each is restored."""
        names = {}
        of_fresh_code = []
        for change in self._list_changes():
            path, name, old, new = change
            if f"{path}.{name}" in ignored:
                continue
            if self._fresh.defines(new) or self._fresh.assigns(path.rpartition(".")[2], name):
                of_fresh_code.append(change)
            elif old is _MISSING and (not callable(new) or _is_original(change)):
                self.marked_packages.add(change.package)
            elif not _is_original(change) and id(_NAMESPACES.owners[path]) not in map(id, mock_targets):
                names[f"{path}.{name}"] = _is_simulated(old)
        for change in of_fresh_code:
            path, name, old, new = change
            is_restored = change.package not in self.marked_packages or _is_simulated(old)
            if is_restored and old is _MISSING:
                delattr(_NAMESPACES.owners[path], name)
            elif is_restored:
                setattr(_NAMESPACES.owners[path], name, old)
            # A library such as typing_extensions adjusts internals in the same way at each import.
            if not (name[0] == "_" and self._fresh.is_of_library(new)):
                names[f"{path}.{name}"] = is_restored
        return names


def _compare(path: str, saved: Mapping[str, Any], current: Mapping[str, Any]) -> Iterator[_Change]:
    """Leaves out the standard library's own state, and what the interpreter adds."""
    for name, new in current.items():
        old = saved.get(name, _MISSING)
        if old is new:
            continue
        if old is _MISSING:  # a class may have inherited the method
            is_relevant = callable(new) or not (name.endswith("__") or issubclass(type(new), ModuleType))
        else:
            is_relevant = callable(old) or isinstance(old, classmethod | property | ModuleType)
        if is_relevant:
            yield _Change(path, name, old, new)


def _is_original(change: _Change) -> bool:
    """The standard library replaces some functions itself, and a test may end a fixture's patch."""
    _, name, old, new = change
    if _is_simulated(new):
        return True
    kinds = (FunctionType, BuiltinFunctionType, MethodType, classmethod, staticmethod, type)
    if not issubclass(type(new), kinds) or not is_infrastructure(get_module_name(new)):
        return False
    return old is _MISSING or name[0] == "_" or name == getattr(new, "__name__", None)


def _is_simulated(value: object) -> bool:
    """The end of the run puts the real function back, whatever has replaced the simulation's."""
    return "kube.simulation.patches.install" in (type(value).__module__, get_module_name(value))
