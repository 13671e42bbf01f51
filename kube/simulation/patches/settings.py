"""Restores the standard library's process-wide settings after a run, and names those that have changed.

Many are plain variables, so they are compared before and after the run. That costs nothing while it goes on.
"""

import csv
import gc
import locale
import logging
import os
import pkgutil
import signal
import socket
import sys
import tempfile
import warnings
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from copy import copy
from functools import partial
from typing import Any, Final, NamedTuple

from kube.simulation.network.findings import Findings
from kube.simulation.patches.monkey_patches import MonkeyPatches
from kube.simulation.patches.ownership import FreshCode, get_module_name
from kube.simulation.patches.registries import Registries
from kube.simulation.scope import SCOPE

_VARIABLES: Final = frozendict(
    {
        "sys": "stdin stdout stderr excepthook unraisablehook displayhook breakpointhook dont_write_bytecode",
        "threading": "excepthook",
        "warnings": "showwarning formatwarning",
        "logging": "raiseExceptions lastResort _loggerClass _logRecordFactory _warnings_showwarning",
        "logging:Formatter": "converter default_time_format default_msec_format",
        "decimal:DefaultContext": "prec rounding",
        "ssl": "_create_default_https_context",
        "http.client": "_MAXHEADERS _MAXLINE",
        "http.client:HTTPConnection": "debuglevel",
    }
)
_FUNCTIONS: Final = (
    ("sys", "getrecursionlimit", "setrecursionlimit"),
    ("sys", "getswitchinterval", "setswitchinterval"),
    ("sys", "get_int_max_str_digits", "set_int_max_str_digits"),
    ("sys", "gettrace", "settrace"),
    ("threading", "gettrace", "settrace"),
    ("threading", "getprofile", "setprofile"),
    ("os", "getcwd", "chdir"),
    ("calendar", "firstweekday", "setfirstweekday"),
)
_IMPORT_HOOKS: Final = ("sys.meta_path", "sys.path_hooks")
_DEBUGGERS: Final = ("bdb", "pdb", "pydevd", "_pydevd")
_NEW_LOGGER: Final = frozendict(
    {"level": 0, "disabled": False, "propagate": True, "handlers": [], "filters": []}
)
_SIGNALS: Final = [
    each
    for each in signal.Signals
    if each.name.startswith("SIG") and each.name not in ("SIGINT", "SIGTERM", "SIGALRM")
]
"""Servers and pytest-timeout set the others, and ``SeededRun`` restores the first two. Windows' CTRL events have no handlers."""
_RESTORED: Final = (
    "were changed for all containers at once, until the test ended. "
    "If they need different values, run the test on real time with module:name."
)
_KEPT: Final = (
    "were changed for all containers and for later tests, because the code may set them only once. "
    "Use module:name with the library in fresh_modules, or run the test on real time with module:name."
)
_NOT_ENFORCED: Final = (
    "were not enforced, because they would apply to the test's own process. "
    "If the test depends on them, run it on real time with module:name."
)

_Values = dict[tuple[logging.Logger | None, str], Any]
"""The key is a logger with one of its attributes, or None with the name of a setting."""


class _Setting(NamedTuple):
    read: Callable[[], Any]
    write: Callable[[Any], object]


def _build_settings() -> dict[str, _Setting]:
    settings = {
        "logging.disable": _Setting(lambda: logging.root.manager.disable, logging.disable),
        "sys.setprofile": _Setting(sys.getprofile, _set_profiler),
        "sys.meta_path": _track_import_hooks("meta_path"),
        "sys.path_hooks": _track_import_hooks("path_hooks"),
        "warnings.filters": _Setting(lambda: list(warnings.filters), _set_warning_filters),
        "socket.setdefaulttimeout": _Setting(socket.getdefaulttimeout, socket.setdefaulttimeout),
        "locale.setlocale": _Setting(*[partial(locale.setlocale, locale.LC_ALL)] * 2),
        "gc.disable": _Setting(gc.isenabled, lambda is_enabled: gc.enable() if is_enabled else gc.disable()),
        "gc.set_threshold": _Setting(gc.get_threshold, lambda values: gc.set_threshold(*values)),
        "csv.field_size_limit": _Setting(csv.field_size_limit, csv.field_size_limit),
        "os.umask": _Setting(_read_umask, os.umask),
        "tempfile.tempdir": _Setting(tempfile.gettempdir, partial(setattr, tempfile, "tempdir")),
        "sys.argv": _Setting(sys.argv.copy, partial(sys.argv.__setitem__, slice(None))),
        "sys.path": _Setting(sys.path.copy, partial(sys.path.__setitem__, slice(None))),
    }
    for path, names in _VARIABLES.items():
        owner = pkgutil.resolve_name(path)
        for name in names.split():
            setting = _Setting(partial(getattr, owner, name, None), partial(setattr, owner, name))
            settings[f"{path.replace(':', '.')}.{name}"] = setting
    for path, getter, setter in _FUNCTIONS:
        owner = pkgutil.resolve_name(path)
        settings[f"{path}.{setter}"] = _Setting(getattr(owner, getter), getattr(owner, setter))
    return settings


def _track_import_hooks(name: str) -> _Setting:
    def write(hooks: list[Any]) -> None:
        getattr(sys, name)[:] = hooks
        sys.path_importer_cache.clear()

    return _Setting(lambda: list(getattr(sys, name)), write)


def _set_profiler(profiler: Any) -> None:
    if profiler is None or callable(profiler):
        sys.setprofile(profiler)
    elif hasattr(profiler, "enable"):  # it is cProfile's
        profiler.enable()


def _read_umask() -> int:
    mask = os.umask(0o077)
    os.umask(mask)
    return mask


def _set_warning_filters(filters: list[Any]) -> None:
    warnings.resetwarnings()  # this also invalidates the record of the warnings that were shown
    warnings.filters[:] = filters  # type: ignore[index]  # it is a list


class ProcessSettings:
    def __init__(self, findings: Findings, fresh_modules: Collection[str] = ()) -> None:
        self.fresh = FreshCode(fresh_modules)
        self.monkey_patches = MonkeyPatches(self.fresh)
        self.registries = Registries()
        self.cleanup = ExitStack()
        self.privileges: dict[tuple[object, object], Any] = {}
        """The IDs, priority and limits that containers have set. Each key begins with the container."""
        self.attempted_imports: set[str] = set()
        self.after_import: Callable[[str], None] = lambda _: None
        self.mock_targets: list[object] = []
        self._findings = findings
        self._settings: dict[str, _Setting] = {}
        self._saved: _Values = {}
        self.host_handlers: list[logging.Handler] = []
        """The log handlers from before the run, such as pytest's."""

    def save(self, *, is_patched: bool) -> None:
        self._settings = _build_settings()
        self.registries.save(has_environment=not is_patched)
        if not is_patched:
            for number in _SIGNALS:
                setting = _Setting(partial(signal.getsignal, number), partial(signal.signal, number))
                self._settings[f"signal.{number.name}"] = setting
        self._saved = self._read()
        self.host_handlers = _list_handlers(self._saved)

    def _read(self) -> _Values:
        values: _Values = {}
        for name, setting in self._settings.items():
            with suppress(OSError):  # the working directory may have been deleted
                values[None, name] = setting.read()
        for logger in (logging.root, *logging.root.manager.loggerDict.values()):
            if isinstance(logger, logging.Logger):
                for name, default in _NEW_LOGGER.items():
                    if (value := getattr(logger, name)) != default:
                        values[logger, name] = copy(value)
        return values

    def _list_changes(self, before: _Values) -> Iterator[tuple[logging.Logger | None, str, Any, Any]]:
        """Yields the two parts of a key, the old value and the new one."""
        after = self._read()
        for key in before | after:
            default = _NEW_LOGGER.get(key[1])
            old = before.get(key, default)
            new = after.get(key, default)
            if old != new:
                yield *key, old, new

    @contextmanager
    def keep_changes(self) -> Iterator[None]:
        """Lets the block's changes outlast the run."""
        before = self._read()
        try:
            with self.registries.keep_changes():
                yield
        finally:
            for logger, name, old, new in self._list_changes(before):
                saved = self._saved.get((logger, name), _NEW_LOGGER.get(name))
                if isinstance(saved, list) and saved != old:  # a container has changed other items
                    kept = [each for each in saved if each in new or each not in old]
                    self._saved[logger, name] = kept + [each for each in new if each not in old]
                else:
                    self._saved[logger, name] = new

    def restore_functions(self) -> None:
        """Call it before the simulation's own patches are undone, and ``restore`` afterwards."""
        for name, is_restored in self.monkey_patches.restore(self._settings, self.mock_targets).items():
            self.note_change(name, is_restored=is_restored)

    def restore(self) -> None:
        self.cleanup.close()
        for name, is_restored in self.registries.restore(
            self.fresh, self.monkey_patches.marked_packages
        ).items():
            self.note_change(name, is_restored=is_restored)
        added_handlers = set(_list_handlers(self._read())).difference(_list_handlers(self._saved))
        for logger, name, old, new in self._list_changes(self._saved):
            if name in _IMPORT_HOOKS:
                self._restore_import_hooks(name, old, new)
                continue
            if name.endswith(".settrace") and any(map(_is_debugger, (old, new))):
                continue
            if logger is None:
                self._settings[name].write(old)
            elif name == "level":
                logger.setLevel(old)  # also clears the cache of isEnabledFor
            else:
                setattr(logger, name, copy(old))
            if not _is_harmless(name, old, new):
                self.note_change("logging" if logger or name.startswith("logging.") else name)
        for handler in added_handlers:
            if isinstance(handler, logging.FileHandler):
                handler.close()
        self.fresh.containers.clear()

    def _restore_import_hooks(self, name: str, old: list[Any], new: list[Any]) -> None:
        hooks = list(old)
        for index, hook in enumerate(new):
            if hook not in old and not self.fresh.defines(hook):
                hooks.insert(sum(each in hooks for each in new[:index]), hook)
        self._settings[name].write(hooks)
        # A library such as six adds a hook for its own modules at each import.
        changed = [each for each in old + new if (each in old) != (each in new)]
        if not all(map(self.fresh.is_of_library, changed)):
            self.note_change(name, is_restored=hooks == old)

    def note_change(self, name: str, *, is_restored: bool = True) -> None:
        self._findings.note(f"settings ({name}) {_RESTORED if is_restored else _KEPT}")

    def note_no_effect(self, name: str) -> None:
        self._findings.note(f"settings ({name}) {_NOT_ENFORCED}")


def get_settings() -> ProcessSettings:
    settings: ProcessSettings = SCOPE.settings or SCOPE.loop.settings
    return settings


def _is_debugger(trace_function: object) -> bool:
    return get_module_name(trace_function).startswith(_DEBUGGERS)


def _list_handlers(values: _Values) -> list[logging.Handler]:
    return [each for (_, name), value in values.items() if name == "handlers" for each in value]


def _is_harmless(name: str, old: Any, new: Any) -> bool:
    """Libraries in ``fresh_modules`` add a NullHandler, or a filter for their own copy of a warning's class."""
    if name == "handlers":
        return all(type(each) is logging.NullHandler for each in set(old) ^ set(new))
    if name == "warnings.filters":
        classes = {category for _, _, category, *_ in set(old) ^ set(new)}
        return all(
            getattr(sys.modules.get(each.__module__), each.__name__, None) is not each for each in classes
        )
    return False
