"""Validates user-supplied callbacks. An async function would silently do nothing if it were called but never
awaited.
"""

import inspect


def require_non_async_function(what: str, function: object) -> None:
    """Raises TypeError if ``function`` is async. ``what`` is the argument's name for the error message."""
    is_object = callable(function) and not isinstance(function, type)
    forms = (function, type(function).__call__) if is_object else ()
    if any(inspect.iscoroutinefunction(each) or inspect.isasyncgenfunction(each) for each in forms):
        raise TypeError(f"{what} is called but not awaited: pass a function without async")
