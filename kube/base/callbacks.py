"""Checks the functions that programs pass. A coroutine function that is called but never awaited would do nothing."""

import inspect


def require_sync(what: str, function: object) -> None:
    """Raise TypeError for an ``async`` function. ``what`` names the argument."""
    is_object = callable(function) and not isinstance(function, type)
    forms = (function, type(function).__call__) if is_object else ()
    if any(inspect.iscoroutinefunction(each) or inspect.isasyncgenfunction(each) for each in forms):
        raise TypeError(f"{what} is called but not awaited: pass a function without async")
