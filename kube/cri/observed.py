"""Wraps a CRI service to record metrics or traces for its calls."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import wraps
from inspect import iscoroutinefunction
from typing import Any, cast

Around = Callable[[str], AbstractContextManager[object] | None]
"""Returns the context manager to wrap around calls to the named method, or None if the method is not instrumented."""


class _InstrumentedService:
    def __init__(self, service: object, around: Around) -> None:
        self._service = service
        self._around = around

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._service, name)
        if not iscoroutinefunction(found) or self._around(name) is None:
            return found

        @wraps(found)
        async def wrapper(*arguments: Any, **options: Any) -> Any:
            around = self._around(name)
            assert around is not None
            with around:
                return await found(*arguments, **options)

        setattr(self, name, wrapper)
        return wrapper


def instrument_service[S](service: S, around: Around) -> S:
    """Returns an instrumented proxy for ``service``. The proxy caches each wrapped method."""
    return cast("S", _InstrumentedService(service, around))
