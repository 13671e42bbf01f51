"""Validates user-supplied callbacks. An async function would silently do nothing if it were called but never
awaited.
"""

import inspect
from functools import partial
from types import FunctionType, MethodType
from typing import Final

_ASYNC_FLAGS: Final = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


def require_non_async_function(what: str, function: object) -> None:
    """Raises TypeError if ``function`` is async. ``what`` is the argument's name for the error message."""
    if function is None:
        return
    plain = function.func if type(function) is partial else function
    plain = plain.__func__ if isinstance(plain, MethodType) else plain
    if isinstance(plain, FunctionType) and not plain.__dict__ and not plain.__code__.co_flags & _ASYNC_FLAGS:
        return  # a cluster registers hundreds of callbacks, and inspect is slow
    is_object = callable(function) and not isinstance(function, type)
    forms = (function, type(function).__call__) if is_object else ()
    if any(inspect.iscoroutinefunction(each) or inspect.isasyncgenfunction(each) for each in forms):
        raise TypeError(f"{what} is called but not awaited: pass a function without async")
