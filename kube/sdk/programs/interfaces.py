"""Guesses from an object's signature how its usual server would call it, and adapts it to ``PodProgram.serve``."""

import inspect
import sys
from contextlib import suppress
from typing import Any, Final

from kube.sdk.programs.serving import accepts_arguments, is_aiohttp_application

_ARGV_NAMES: Final = ("argv", "_argv", "args")
_MAX_DECORATORS: Final = 20


def guess_interface(found: Any) -> str:
    """Returns a value of a rule's ``interface``, or an empty string for anything else, such as a factory."""
    if is_aiohttp_application(found) or _is_aiohttp_runner(found):
        return "aiohttp"
    if not callable(found):
        return ""
    inner = _unwrap(found)
    first = _get_first_parameter(inner)
    is_async = _is_async(found) or _is_async(inner)
    if first == "scope":
        return "asgi" if accepts_arguments(inner, 3) else "asgi2"
    if first == "pod":
        return "coroutine"
    # Werkzeug's decorator makes an application of a function that takes a request.
    if not is_async and accepts_arguments(found, 2) and first in ("environ", "request", "req"):
        return "wsgi"
    return _guess_by_count(inner, is_async=is_async)


def _guess_by_count(function: Any, *, is_async: bool) -> str:
    if _is_variadic(function):
        return "coroutine"
    if accepts_arguments(function, 0) and (not is_async or "app" in getattr(function, "__name__", "")):
        return ""  # as create_app(config=None)
    if accepts_arguments(function, 1):
        return "coroutine"
    if accepts_arguments(function, 3):
        return "asgi"
    if accepts_arguments(function, 2):
        return "coroutine" if is_async else "wsgi"
    return ""


def takes_argv(found: object) -> bool:
    """Recognizes the factory of ``python -m aiohttp.web``."""
    inner = _unwrap(found)
    return (
        inspect.isfunction(inner)
        and _get_first_parameter(inner) in _ARGV_NAMES
        and accepts_arguments(inner, 1)
    )


def adapt_application(app: Any, interface: str) -> object:
    """Returns an application whose signature leaves no doubt about its interface."""

    async def call_asgi2(scope: object, receive: object, send: object) -> None:
        await app(scope)(receive, send)

    if interface == "asgi2":
        return call_asgi2
    if interface == "wsgi":
        return lambda environ, start_response: app(environ, start_response)  # noqa: PLW0108  # for its signature
    return app.app if _is_aiohttp_runner(app) else app


def _is_aiohttp_runner(found: object) -> bool:
    web = sys.modules.get("aiohttp.web")
    return web is not None and isinstance(found, web.AppRunner)


def _unwrap(found: Any) -> Any:
    """Looks through decorators and middleware that take ``*args``, if it is clear what they wrap."""
    for _ in range(_MAX_DECORATORS):
        wrapped = _list_wrapped(found) if _is_variadic(found) else []
        if len(wrapped) != 1:
            break
        found = wrapped[0]
    return found


def _list_wrapped(wrapper: Any) -> list[Any]:
    if hasattr(wrapper, "__wrapped__"):
        return [wrapper.__wrapped__]
    values = list(getattr(wrapper, "__dict__", {}).values())
    for cell in getattr(wrapper, "__closure__", None) or ():
        with suppress(ValueError):  # the variable has no value yet
            values.append(cell.cell_contents)
    return list(filter(callable, values))


def _list_parameters(function: Any) -> list[inspect.Parameter]:
    try:
        return list(inspect.signature(function, follow_wrapped=False).parameters.values())
    except TypeError, ValueError:
        return []


def _is_variadic(function: object) -> bool:
    return any(each.kind is each.VAR_POSITIONAL for each in _list_parameters(function)[:1])


def _get_first_parameter(function: object) -> str:
    return "" if _is_variadic(function) else next((each.name for each in _list_parameters(function)), "")


def _is_async(function: Any) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
