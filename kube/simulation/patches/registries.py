"""Restores the standard library's registries after a run, such as the adapters of SQLite."""

import mimetypes
import os
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

from kube.simulation.patches.ownership import FreshCode

_REGISTRIES: Final = frozendict(
    {
        "copyreg.pickle": "copyreg:dispatch_table",
        "csv.register_dialect": "_csv:_dialects",
        "logging.addLevelName": "logging:_levelToName logging:_nameToLevel",
        "mimetypes.add_type": "mimetypes:types_map mimetypes:common_types",
        "sqlite3.register_adapter": "sqlite3:adapters",
        "sqlite3.register_converter": "sqlite3:converters",
    }
)
"""The tables that each function fills. New entries stay unless fresh code has added them."""
_UVICORN_LEVEL: Final = frozendict({5: "TRACE", "TRACE": 5})
"""The server of every ASGI and WSGI application adds this."""

_Tables = dict[tuple[str, str], Any]
"""The key is the name of a setting, and the path of one of its tables."""


class Registries:
    def __init__(self) -> None:
        self._variables: dict[tuple[str, str], tuple[object, str]] = {}
        self._saved: _Tables = {}
        self._fresh_entries: list[tuple[tuple[str, str], Any]] = []
        self._shared_calls: list[Callable[[], object]] = []

    def save(self, *, has_environment: bool) -> None:
        if not mimetypes.inited:
            mimetypes.init()
        for name, paths in _REGISTRIES.items():
            with suppress(ImportError):  # Python can be built without SQLite
                for path in paths.split():
                    module, _, variable = path.partition(":")
                    self._variables[name, path] = (__import__(module), variable)
        if has_environment:
            self._variables["os.environ", "os:environ"] = (os, "environ")
        self._saved = self._copy()

    def _get_table(self, place: tuple[str, str]) -> Any:
        """``mimetypes.init`` replaces its tables."""
        return getattr(*self._variables[place])

    def _copy(self) -> _Tables:
        return {place: self._get_table(place).copy() for place in self._variables}

    def _list_changes(self, before: _Tables) -> Iterator[tuple[tuple[str, str], Any]]:
        """Yields the place of a table, and a key that was added, changed or removed."""
        for place, old in before.items():
            new = self._get_table(place)
            if new != old:
                yield from [(place, key) for key in {**old, **new} if old.get(key) != new.get(key)]

    def register(self, call: Callable[[], object], *, is_fresh: bool) -> None:
        if is_fresh:
            before = self._copy()
            call()
            self._fresh_entries += self._list_changes(before)
        else:
            call()
            self._shared_calls.append(call)

    @contextmanager
    def keep_changes(self) -> Iterator[None]:
        before = self._copy()
        try:
            yield
        finally:
            for place, key in self._list_changes(before):
                if key in self._get_table(place):
                    self._saved[place][key] = self._get_table(place)[key]
                else:
                    self._saved[place].pop(key, None)

    def restore(self, fresh: FreshCode, marked_packages: Collection[str]) -> dict[str, bool]:
        """Returns the names to report, and whether each is restored."""
        # An entry for a container's own class affects no other container.
        changes = [
            (place, key)
            for place, key in self._list_changes(self._saved)
            if (key, self._get_table(place).get(key)) not in _UVICORN_LEVEL.items() and not fresh.defines(key)
        ]
        for place, key in self._fresh_entries:
            if place[0].partition(".")[0] not in marked_packages:
                _remove(self._get_table(place), key, self._saved[place])
        if self._fresh_entries:
            for call in self._shared_calls:
                call()  # shared code may have registered the same key
        for place, key in self._list_changes(self._saved):
            if key in self._saved[place]:
                self._get_table(place)[key] = self._saved[place][key]
        self._fresh_entries.clear()
        self._shared_calls.clear()
        kept = {
            place[0]
            for place, key in changes
            if key in self._get_table(place) and key not in self._saved[place]
        }
        return {name: name not in kept for (name, _), _ in changes}


def _remove(table: dict[Any, Any], key: object, saved: dict[Any, Any]) -> None:
    """``mimetypes`` also has the inverse of each table."""
    value = table.pop(key, None)
    database = vars(mimetypes)["_db"]
    for types, extensions in zip(database.types_map, database.types_map_inv, strict=True):
        if types is table and value != saved.get(key) and key in extensions.get(value, ()):
            extensions[value].remove(key)
