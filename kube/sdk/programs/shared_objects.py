"""Tells a pod's own tasks from those of an object that it shares with the host, such as a connection pool.

A pool starts its background tasks at its first use, so they inherit the context of whichever pod came first. Nothing
records whom they work for. But the pool keeps a reference to them, and the pod's function can reach the pool through
its globals or its closure.
"""

import gc
import sys
from collections.abc import Iterator
from contextvars import Context
from functools import cached_property
from types import CodeType, CoroutineType, FrameType, FunctionType, ModuleType
from typing import Any, Final

from kube.base.unpatched import asyncio

_MAX_DEPTH: Final = 10
_MAX_OBJECTS: Final = 50_000
_OPAQUE_TYPES: Final = (
    *(str, bytes, int, float, CodeType, CoroutineType, FrameType, Context),
    *(asyncio.Future, asyncio.Handle, asyncio.AbstractEventLoop),
)
"""These hold no pool, or lead to every task of the process."""


class HostObjects:
    """What a pod's function can reach without having been called. It is searched at the first question."""

    def __init__(self, function: object) -> None:
        self._function = function

    def has(self, value: object) -> bool:
        return id(value) in self._reached

    def owns_task(self, task: asyncio.Task[Any]) -> bool:
        """A task in a plain global list does not count: that only keeps it from the garbage collector."""
        frame = getattr(task.get_coro(), "cr_frame", None)
        if frame is None or not self._reached.get(id(task)):
            return False
        if _is_library(frame.f_globals):
            return True
        return "self" in frame.f_locals and self.has(frame.f_locals["self"])

    @cached_property
    def _reached(self) -> dict[int, bool]:
        """Maps the ID of each object to whether an instance of a class holds it."""
        reached: dict[int, bool] = {}
        level: list[tuple[object, bool]] = [(self._function, False)]
        for _ in range(_MAX_DEPTH):
            following: list[tuple[object, bool]] = []
            for value, is_held in level:
                if reached.get(id(value), -1) >= is_held:
                    continue
                reached[id(value)] = is_held
                if len(reached) + len(following) < _MAX_OBJECTS:
                    holds = is_held or type(value).__module__ not in ("builtins", "functools")
                    following += ((each, holds) for each in _list_references(value))
            level = following
        return reached


def _list_references(value: object) -> list[object]:
    kind = type(value)  # a proxy may compute its __class__
    if issubclass(kind, _OPAQUE_TYPES):
        return []
    if isinstance(value, FunctionType) and kind is FunctionType:
        namespace = {} if _is_library(value.__globals__) else value.__globals__
        return [*(value.__closure__ or ()), *(value.__defaults__ or ()), *_list_variables(namespace)]
    if issubclass(kind, ModuleType):
        return [] if _is_library(vars(value)) else _list_variables(vars(value))
    module = value.__module__ if issubclass(kind, type) else kind.__module__
    if issubclass(kind, type) and _is_library(getattr(sys.modules.get(module), "__dict__", {})):
        return []
    if module.startswith(("kube.", "_pytest.", "logging")):
        return []
    return gc.get_referents(value)


def _list_variables(namespace: dict[str, Any]) -> list[object]:
    """Copying the dict does not resolve its lazy imports."""
    return [value for name, value in namespace.copy().items() if not name.startswith("__")]


def _is_library(namespace: dict[str, Any]) -> bool:
    package = str(namespace.get("__name__", "")).partition(".")[0]
    return (
        package == "kube"
        or package in sys.stdlib_module_names
        or "-packages" in str(namespace.get("__file__"))
    )


def list_locals(task: asyncio.Task[Any]) -> Iterator[object]:
    """Yields the variables of a task's suspended coroutines, and the attributes of each ``self``."""
    coroutine: Any = task.get_coro()
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if not _is_library(frame.f_globals):
            yield from frame.f_locals.values()
            yield from getattr(frame.f_locals.get("self"), "__dict__", {}).values()
        coroutine = coroutine.cr_await
