"""Applies the table for the length of a run, and undoes it."""

import _thread
import gc
import inspect
import pkgutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from types import FunctionType, ModuleType
from typing import Any, Final

from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.patches.locks import EarlierLocks
from kube.simulation.patches.loop import PatchedLoop
from kube.simulation.patches.references import Reference, find_references, list_foreign_holders
from kube.simulation.patches.settings import ProcessSettings
from kube.simulation.patches.table import CONTEXT_MANAGERS, TABLE, PatchRow
from kube.simulation.scope import SCOPE, is_user_code

_CLOCK_PATHS: Final = ("time:monotonic", "time:perf_counter")


class _Switch:
    """Stands in for a module's function or class. Outside of the simulation it calls the real one, so a reference
    that is taken during a run is harmless afterwards.
    """

    __slots__ = ("__weakref__", "__wrapped__", "_is_for_settings", "_path", "_replacement")

    def __init__(self, path: str, real: Any, row: PatchRow) -> None:
        self.__wrapped__ = real
        self._path = path
        self._replacement = row.replacement
        self._is_for_settings = row.is_for_settings

    def __call__(self, /, *arguments: Any, **options: Any) -> Any:
        __tracebackhide__ = True
        if SCOPE.loop is None and not (self._is_for_settings and SCOPE.settings):
            return self.__wrapped__(*arguments, **options)
        return self._replacement(self.__wrapped__, *arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    def __reduce__(self) -> tuple[Any, ...]:
        return pkgutil.resolve_name, (self._path,)


class _ClassSwitch(_Switch):
    """Also works in annotations, in ``isinstance`` and as a base class."""

    __slots__ = ()

    def __getitem__(self, parameters: Any) -> Any:
        return self.__wrapped__[parameters]

    def __or__(self, other: Any) -> Any:
        return self.__wrapped__ | other

    def __ror__(self, other: Any) -> Any:
        return other | self.__wrapped__

    def __mro_entries__(self, _: Any) -> tuple[Any]:
        return (self.__wrapped__,)

    def __instancecheck__(self, instance: object) -> bool:
        return isinstance(instance, self.__wrapped__)


def _wrap_method(real: Any, row: PatchRow) -> Any:
    if isinstance(real, property):
        return property(_wrap_method(real.fget, row))
    if isinstance(real, classmethod):
        return classmethod(_wrap_method(real.__func__, row))

    def method(*arguments: Any, **options: Any) -> Any:
        __tracebackhide__ = True
        if SCOPE.loop is None and not (row.is_unconditional or (row.is_for_settings and SCOPE.settings)):
            return real(*arguments, **options)
        return row.replacement(real, *arguments, **options)

    return method


class _Aliases:
    """The other variables that hold the replaced functions. A search takes longer than a typical run, so its result
    is kept until a module is imported, or a function's reference count shows that it is in a new place.
    """

    def __init__(self) -> None:
        self.switches: dict[str, _Switch] = {}
        self._references: list[tuple[_Switch, Reference]] = []
        self._counts: dict[_Switch, int] = {}
        self._module_count = 0
        self.real_clock_holders: set[str] = set()

    @contextmanager
    def replace(self) -> Iterator[None]:
        try:
            self._apply()
            if stale := self._find_stale_switches():
                self._search(stale)
                self._apply()
                clocks = {self.switches[path] for path in self.switches if path.startswith(_CLOCK_PATHS)}
                if not stale.isdisjoint(clocks):
                    self.real_clock_holders = self._name_unchangeable_holders(clocks)
            self._counts = self._count_references()
            yield
        finally:
            self._undo()
            self._module_count = len(sys.modules)

    def _name_unchangeable_holders(self, switches: set[_Switch]) -> set[str]:
        holders = list_foreign_holders([each.__wrapped__ for each in switches])
        if holders:  # another thread may have created them after the search
            self._search(switches)
            self._apply()
        targets = {id(each.__wrapped__) for each in switches}
        kinds = {type(each) for each in holders if targets.intersection(map(id, gc.get_referents(each)))}
        return {f"{each.__module__}.{each.__name__}" for each in kinds}

    def _count_references(self) -> dict[_Switch, int]:
        """Leaves out classes, because each instance refers to its class."""
        return {
            each: sys.getrefcount(each.__wrapped__)
            for each in self.switches.values()
            if type(each) is _Switch
        }

    def _find_stale_switches(self) -> set[_Switch]:
        stale = {each for each, count in self._count_references().items() if count != self._counts.get(each)}
        if len(sys.modules) != self._module_count:
            stale.update(each for each in self.switches.values() if type(each) is _ClassSwitch)
        return stale

    def _search(self, stale: set[_Switch]) -> None:
        self._undo()
        by_id = {id(each.__wrapped__): each for each in stale}
        self._references = [each for each in self._references if id(each[0].__wrapped__) not in by_id]
        found = find_references([each.__wrapped__ for each in stale])
        self._references += [(by_id[target], reference) for target, reference in found]

    def _apply(self) -> None:
        for switch, reference in self._references:
            reference.replace(switch.__wrapped__, switch)

    def _undo(self) -> None:
        for switch, reference in self._references:
            reference.replace(switch, switch.__wrapped__)


_ALIASES: Final = _Aliases()
_IN_USE: Final = _thread.allocate_lock()


def _apply_row(row: PatchRow, undo: ExitStack) -> None:
    module, _, attribute = row.owner.partition(":")
    owner = getattr(sys.modules[module], attribute, None) if attribute else sys.modules[module]
    for name in row.names.split():
        real: Any = (
            inspect.getattr_static(owner, name, None)
            if isinstance(owner, type)
            else getattr(owner, name, None)
        )
        if owner is None or real is None or isinstance(real, _Switch) or _is_mock(real):
            continue
        if isinstance(owner, ModuleType):
            path = f"{module}:{name}"
            switch = _ALIASES.switches.get(path)
            if switch is None or switch.__wrapped__ is not real:
                kind = _ClassSwitch if isinstance(real, type) else _Switch
                switch = _ALIASES.switches[path] = kind(path, real, row)
        else:
            switch = _wrap_method(real, row)
        undo.callback(
            partial(setattr, owner, name, real) if name in vars(owner) else partial(delattr, owner, name)
        )
        setattr(owner, name, switch)


def _is_mock(function: object) -> bool:
    """The test's own replacement has priority."""
    if isinstance(function, FunctionType) and is_user_code(function.__code__):
        return True
    return hasattr(function, "mock_calls")


def _apply_rows(rows: dict[str, list[PatchRow]], patched: set[object], undo: ExitStack, name: str) -> None:
    """Applies the rows of a module once to each copy of it. ``patched`` has those copies."""
    if name in rows and (module := sys.modules.get(name)) is not None and module not in patched:
        patched.add(module)
        for row in rows[name]:
            _apply_row(row, undo)


def _restore_after_containers(loop: VirtualTimeLoop, restore: Callable[[], None]) -> None:
    if loop.network.has_had_containers:
        restore()


@contextmanager
def install_patches(any_loop: VirtualTimeLoop) -> Iterator[None]:
    """Unless the loop is a ``PatchedLoop``, only the unconditional rows and those for settings apply."""
    loop = any_loop if isinstance(any_loop, PatchedLoop) else None
    if not _IN_USE.acquire(blocking=False):
        raise RuntimeError(
            "another simulation with patches is running: run them in turn, or in separate processes"
        )
    with ExitStack() as undo:
        undo.callback(_IN_USE.release)
        # time-machine looks for the real functions, so it starts first.
        if loop is not None:
            for manager in CONTEXT_MANAGERS:
                undo.enter_context(manager())
        settings = ProcessSettings(any_loop.findings) if loop is None else loop.settings
        settings.save(is_patched=loop is not None)
        undo.callback(_restore_after_containers, any_loop, settings.restore)
        rows: dict[str, list[PatchRow]] = {}
        for row in TABLE:
            if loop is not None or row.is_unconditional or row.is_for_settings:
                rows.setdefault(row.owner.partition(":")[0], []).append(row)
        apply_rows = partial(_apply_rows, rows, set(), undo)
        for module in rows:
            apply_rows(module)
        if loop is not None:
            gc.unfreeze()  # the search for references can't see frozen objects
            undo.enter_context(_ALIASES.replace())
            for holder in sorted(_ALIASES.real_clock_holders):
                loop.findings.warn(
                    f"A {holder} keeps the real time.monotonic or time.perf_counter, and can't be changed. "
                    "Give it a function such as `lambda: time.monotonic()`, or run the application as module:name."
                )
            loop.before_wait = EarlierLocks(loop).wrap_held_locks
        else:
            SCOPE.settings = settings
            undo.callback(setattr, SCOPE, "settings", None)
        settings.after_import = apply_rows
        with settings.monkey_patches.watch():
            try:
                yield
            finally:
                _restore_after_containers(any_loop, settings.restore_functions)
