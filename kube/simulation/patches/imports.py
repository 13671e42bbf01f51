"""Follows the imports during a run."""

import sys
from contextlib import nullcontext
from contextvars import ContextVar
from typing import Any, Final

from kube.simulation.patches.loop import get_loop, get_process

IS_SHARED_IMPORT: Final = ContextVar("kube_shared_import", default=False)
"""Whether a module is being imported that all containers and later runs will use. Only the first run does that."""


def load_module(real: Any, name: str, *arguments: Any, **options: Any) -> Any:
    __tracebackhide__ = True
    loop = get_loop()
    package = name.partition(".")[0]
    for state in loop.states.values():
        if state.modules is not None and package in state.modules.packages:
            state.modules.names.add(name)
    current = loop.states.get(get_process())  # creating the state may import a module itself
    own = current.modules if current else None
    is_shared = own is None or package not in own.packages
    # No later run repeats the settings that a library makes at import. Some code retries a missing module often.
    is_new = name not in sys.modules and name not in loop.attempted_imports
    keeps_settings = is_new and is_shared and not IS_SHARED_IMPORT.get()
    loop.attempted_imports.add(name)
    token = IS_SHARED_IMPORT.set(is_shared)
    try:
        with loop.settings.keep_changes() if keeps_settings else nullcontext():
            module = real(name, *arguments, **options)
    finally:
        IS_SHARED_IMPORT.reset(token)
    loop.after_import(name)
    return module
