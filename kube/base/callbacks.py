"""The boundary around the host program's functions.

The code that calls a user's function handles ``Exception`` as the failure of one pod, actor or call. The
boundary makes that enough. ``kube.base.concurrency.host_tasks`` does the same for coroutines.
"""

import inspect
import signal
import threading
import traceback
from collections.abc import Callable
from functools import partial
from types import FunctionType, MethodType
from typing import Any, Final

from kube.base.errors import HostFunctionError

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


def require_plain_callback(what: str, function: object) -> None:
    """Raises TypeError unless ``function`` is callable and not async."""
    if not callable(function):
        raise TypeError(f"{what} must be callable, not {type(function).__name__}")
    require_non_async_function(what, function)


def call_host_function[T](function: Callable[..., T], *arguments: Any) -> T:
    """Calls a user's function. Raises only an ``Exception``; see ``to_exception``."""
    try:
        return function(*arguments)
    except Exception:
        raise
    except BaseException as error:
        raise to_exception(error) from error


def to_exception(error: BaseException) -> Exception:
    """Wraps an error such as SystemExit or CancelledError in a HostFunctionError.

    Raises the error instead if it comes from a signal, because Ctrl-C is meant for the whole program.
    """
    if isinstance(error, Exception):
        return error
    if _is_from_signal(error):
        raise error
    wrapped = HostFunctionError(f"the function raised {error!r}")
    wrapped.__cause__ = error
    return wrapped


def _is_from_signal(error: BaseException) -> bool:
    if threading.current_thread() is not threading.main_thread():
        return False
    handlers = [signal.getsignal(number) for number in signal.valid_signals()]
    if isinstance(error, KeyboardInterrupt) and signal.default_int_handler in handlers:
        return True  # this handler leaves no frame
    functions = [each.func if isinstance(each, partial) else each for each in handlers]
    codes = {getattr(each, "__code__", None) for each in functions}
    return any(frame.f_code in codes for frame, _ in traceback.walk_tb(error.__traceback__))


def is_host_code(target: object) -> bool:
    """Returns whether a function or an object's class is defined outside this package. The project's own code
    skips the boundary on hot paths.
    """
    plain = target.func if isinstance(target, partial) else target
    return not str(getattr(plain, "__module__", "")).startswith("kube.")
