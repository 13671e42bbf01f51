"""Tells the code that takes part in a simulation from the code that does not."""

import os
import sysconfig
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import CodeType
from typing import Any, Final

_LIBRARY_PREFIXES: Final = (
    "<frozen ",
    f"{Path(os.__file__).parent}{os.sep}",
    f"{sysconfig.get_path('scripts')}{os.sep}",  # the command pytest imports Bottle from there
    f"{Path(__file__).parents[1]}{os.sep}",
)


class _Scope(threading.local):
    loop: Any = None
    """The ``PatchedLoop`` that this thread belongs to. While it is None, every patch calls the real function."""
    thread: Any = None
    """The ``SimulatedThread``, or None in the loop's own thread."""
    settings: Any = None
    """The ``ProcessSettings`` of a run with ``patch=False``, which has no such loop."""


SCOPE: Final = _Scope()


@contextmanager
def use_real_functions() -> Iterator[None]:
    """Turns the patches off for this thread. Virtual time stands still, however long the block takes."""
    loop = SCOPE.loop
    if loop is None:
        yield
        return
    SCOPE.loop = None
    loop.scheduler.is_in_real_call = True
    try:
        yield
    finally:
        loop.scheduler.is_in_real_call = False
        SCOPE.loop = loop


def is_user_code(code: CodeType) -> bool:
    return is_user_file(code.co_filename)


def is_user_file(path: str) -> bool:
    """Returns whether the file is from neither the standard library nor an installed package."""
    return "-packages" not in path and not path.startswith(_LIBRARY_PREFIXES)
