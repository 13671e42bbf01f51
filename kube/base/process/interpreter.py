"""The Python interpreter for child processes.

In an application that a tool such as PyInstaller has packaged, ``sys.executable`` is the application itself, so
running it would start the application again.
"""

import sys


class NoInterpreterError(OSError):
    """An OSError, like the other reasons why a process can't be started."""


def can_start_python() -> bool:
    return not getattr(sys, "frozen", False)


def require_python() -> str:
    """Returns the path of this interpreter. Raises NoInterpreterError."""
    if not can_start_python():
        raise NoInterpreterError(
            "this needs a Python process, which a packaged application can't start: run it from a Python installation"
        )
    return sys.executable
