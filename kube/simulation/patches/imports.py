"""Follows the imports during a run."""

import inspect
import sys
from contextlib import nullcontext
from contextvars import ContextVar
from typing import Any, Final

from kube.simulation.patches.loop import get_process
from kube.simulation.patches.ownership import is_infrastructure
from kube.simulation.patches.settings import get_settings

IS_SHARED_IMPORT: Final = ContextVar("kube_shared_import", default=False)
"""Whether a module is being imported that all containers and later runs will use. Only the first run does that."""


def run_import_statement(real: Any, name: str, *arguments: Any, **options: Any) -> Any:
    """Unlike ``load_module``, this also sees the import of a module that is loaded already."""
    __tracebackhide__ = True
    is_relative = arguments[3] if len(arguments) > 3 else options.get("level")
    if not is_relative:
        _prepare_import(name)
    return real(name, *arguments, **options)


def import_module(real: Any, name: str, *arguments: Any, **options: Any) -> Any:
    __tracebackhide__ = True
    _prepare_import(name)
    return real(name, *arguments, **options)


def _prepare_import(name: object) -> None:
    own = get_settings().fresh.containers.get(get_process())
    if own is None or not isinstance(name, str) or not (package := name.partition(".")[0]):
        return
    frame = inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").startswith("kube.simulation.patches."):
        frame = frame.f_back
    if frame is not None:
        own.prepare_import(package, frame.f_globals)


def load_module(real: Any, name: str, *arguments: Any, **options: Any) -> Any:
    __tracebackhide__ = True
    settings = get_settings()
    package = name.partition(".")[0]
    for modules in settings.fresh.containers.values():
        if package in modules.packages:
            modules.names.add(name)
    own = settings.fresh.containers.get(get_process())
    is_shared = own is None or package not in own.packages
    # No later run repeats the settings that a library makes at import. Some code retries a missing module often.
    is_new = name not in sys.modules and name not in settings.attempted_imports
    keeps_settings = is_new and is_shared and not IS_SHARED_IMPORT.get()
    keeps_patches = keeps_settings and not is_infrastructure(name)
    settings.attempted_imports.add(name)
    token = IS_SHARED_IMPORT.set(is_shared)
    try:
        with (
            settings.keep_changes() if keeps_settings else nullcontext(),
            settings.monkey_patches.keep_changes() if keeps_patches else nullcontext(),
        ):
            module = real(name, *arguments, **options)
    finally:
        IS_SHARED_IMPORT.reset(token)
    settings.after_import(name)
    settings.monkey_patches.add_module(name)
    return module
