"""Restores the standard library's process-wide settings after a run, and names those that have changed.

Many are plain variables, so they are compared before and after the run. That costs nothing while it goes on.
"""

import csv
import gc
import locale
import logging
import mimetypes
import os
import pkgutil
import socket
import sys
import tempfile
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from functools import partial
from typing import Any, Final, NamedTuple

from kube.simulation.network.findings import Findings

_VARIABLES: Final = {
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
_FUNCTIONS: Final = (
    ("sys", "getrecursionlimit", "setrecursionlimit"),
    ("sys", "getswitchinterval", "setswitchinterval"),
    ("sys", "get_int_max_str_digits", "set_int_max_str_digits"),
    ("os", "getcwd", "chdir"),
    ("calendar", "firstweekday", "setfirstweekday"),
)
_REGISTRIES: Final = (
    "csv.register_dialect",
    "logging.addLevelName",
    "mimetypes.add_type",
    "sqlite3.register_adapter",
    "sqlite3.register_converter",
)
"""New entries in these stay, because code that initializes itself once would miss them in the next run."""
_NEW_LOGGER: Final = {"level": 0, "disabled": False, "propagate": True, "handlers": [], "filters": []}
_UVICORN_LEVEL: Final = (5, "TRACE")
"""The server of every ASGI and WSGI application adds this."""

_Values = dict[tuple[logging.Logger | None, str], Any]
"""The key is a logger with one of its attributes, or None with the name of a setting."""


class _Setting(NamedTuple):
    read: Callable[[], Any]
    write: Callable[[Any], object]


def _build_settings() -> dict[str, _Setting]:
    if not mimetypes.inited:
        mimetypes.init()
    settings = {
        "logging.disable": _Setting(lambda: logging.root.manager.disable, logging.disable),
        "logging.addLevelName": _track_dict(logging._levelToName, ignored=_UVICORN_LEVEL),  # noqa: SLF001  # nothing public removes a name
        "warnings.filters": _Setting(lambda: list(warnings.filters), _set_warning_filters),
        "socket.setdefaulttimeout": _Setting(socket.getdefaulttimeout, socket.setdefaulttimeout),
        "locale.setlocale": _Setting(*[partial(locale.setlocale, locale.LC_ALL)] * 2),
        "gc.disable": _Setting(gc.isenabled, lambda is_enabled: gc.enable() if is_enabled else gc.disable()),
        "gc.set_threshold": _Setting(gc.get_threshold, lambda values: gc.set_threshold(*values)),
        "csv.field_size_limit": _Setting(csv.field_size_limit, csv.field_size_limit),
        "os.umask": _Setting(_read_umask, os.umask),
        "tempfile.tempdir": _Setting(tempfile.gettempdir, partial(setattr, tempfile, "tempdir")),
        "mimetypes.add_type": _track_dict(mimetypes.types_map),
        "sys.argv": _Setting(sys.argv.copy, partial(sys.argv.__setitem__, slice(None))),
        "sys.path": _Setting(sys.path.copy, partial(sys.path.__setitem__, slice(None))),
    }
    settings["csv.register_dialect"] = _track_dict(pkgutil.resolve_name("_csv:_dialects"))
    for path, names in _VARIABLES.items():
        owner = pkgutil.resolve_name(path)
        for name in names.split():
            setting = _Setting(partial(getattr, owner, name, None), partial(setattr, owner, name))
            settings[f"{path.replace(':', '.')}.{name}"] = setting
    for path, getter, setter in _FUNCTIONS:
        owner = pkgutil.resolve_name(path)
        settings[f"{path}.{setter}"] = _Setting(getattr(owner, getter), getattr(owner, setter))
    with suppress(ImportError):  # Python can be built without it
        settings["sqlite3.register_adapter"] = _track_dict(pkgutil.resolve_name("sqlite3:adapters"))
        settings["sqlite3.register_converter"] = _track_dict(pkgutil.resolve_name("sqlite3:converters"))
    return settings


def _track_dict(table: dict[Any, Any], ignored: object = None) -> _Setting:
    def write(items: list[Any]) -> None:
        table.clear()
        table.update(items)

    return _Setting(lambda: [item for item in table.items() if item != ignored], write)


def _read_umask() -> int:
    mask = os.umask(0o077)
    os.umask(mask)
    return mask


def _set_warning_filters(filters: list[Any]) -> None:
    warnings.resetwarnings()  # this also invalidates the record of the warnings that were shown
    warnings.filters[:] = filters  # type: ignore[index]  # it is a list


class ProcessSettings:
    def __init__(self, findings: Findings) -> None:
        self._findings = findings
        self._settings: dict[str, _Setting] = {}
        self._saved: _Values = {}
        self.host_handlers: list[logging.Handler] = []
        """The log handlers from before the run, such as pytest's."""

    def save(self) -> None:
        self._settings = _build_settings()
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
            yield
        finally:
            for logger, name, old, new in self._list_changes(before):
                saved = self._saved.get((logger, name), _NEW_LOGGER.get(name))
                if isinstance(saved, list) and saved != old:  # a container has changed other items
                    kept = [each for each in saved if each in new or each not in old]
                    self._saved[logger, name] = kept + [each for each in new if each not in old]
                else:
                    self._saved[logger, name] = new

    def restore(self) -> None:
        added_handlers = set(_list_handlers(self._read())).difference(_list_handlers(self._saved))
        for logger, name, old, new in self._list_changes(self._saved):
            if name in _REGISTRIES and dict(new).keys() - dict(old):
                self._settings[name].write([*new, *old])
                self.note_change(name, is_restored=False)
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

    def note_change(self, name: str, *, is_restored: bool = True) -> None:
        extent = "until the test ended" if is_restored else "and for later tests"
        self._findings.note(
            f"a setting ({name}) was changed for all containers at once, {extent}. "
            "If they need different values, run the test on real time with module:name."
        )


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
