"""Observes the calls that change a process-wide setting, where a comparison after the run is not enough."""

import codecs
import logging
from contextlib import nullcontext
from functools import partial
from typing import Any

from kube.simulation.network.hosts import SimulatedProcess
from kube.simulation.patches.imports import IS_SHARED_IMPORT
from kube.simulation.patches.loop import get_process
from kube.simulation.patches.mocks import list_targets
from kube.simulation.patches.process import only_in_containers
from kube.simulation.patches.settings import get_settings


def keep_changes_of_test(real: Any, /, *arguments: Any, **options: Any) -> None:
    """``caplog`` and ``monkeypatch`` undo their own changes, which are no container's settings."""
    is_of_test = get_process() is None and not IS_SHARED_IMPORT.get()
    with get_settings().keep_changes() if is_of_test else nullcontext():
        real(*arguments, **options)


@only_in_containers
def close_log_handler(_: SimulatedProcess, real: Any, handler: logging.Handler) -> None:
    """``dictConfig`` closes all handlers in the interpreter, including that of ``pytest --log-file``."""
    if handler not in get_settings().host_handlers:
        real(handler)


def observe_setter(variable: str = "") -> Any:
    """For a setting that can't be compared. ``variable`` is the global that keeps it, and is restored after the run."""

    @only_in_containers
    def call(_: SimulatedProcess, real: Any, /, *arguments: Any, **options: Any) -> Any:
        if not IS_SHARED_IMPORT.get():
            get_settings().note_change(real.__name__)
            if variable:
                get_settings().cleanup.callback(
                    real.__globals__.update, {variable: real.__globals__[variable]}
                )
        return real(*arguments, **options)

    return call


def observe_mock(real: Any, patcher: object, /, *arguments: Any, **options: Any) -> Any:
    result = real(patcher, *arguments, **options)
    if get_process() is None:
        get_settings().mock_targets += list_targets(patcher)
    return result


def register(real: Any, /, *arguments: Any, **options: Any) -> None:
    settings = get_settings()
    is_fresh = settings.fresh.is_calling(get_process())
    settings.registries.register(partial(real, *arguments, **options), is_fresh=is_fresh)


@only_in_containers
def register_codec(process: SimulatedProcess, real: Any, search: Any) -> None:
    real(search)
    settings = get_settings()
    if settings.fresh.is_calling(process):
        settings.cleanup.callback(codecs.unregister, search)
        if not settings.fresh.is_of_library(search):
            settings.note_change("codecs.register")
    elif not IS_SHARED_IMPORT.get():
        settings.note_change("codecs.register", is_restored=False)


@only_in_containers
def register_error_handler(_: SimulatedProcess, real: Any, name: str, handler: Any) -> None:
    """Python can replace a codec's error handler, but not remove it."""
    if not IS_SHARED_IMPORT.get():
        settings = get_settings()
        is_builtin = hasattr(codecs, f"{name}_errors") or name in ("surrogateescape", "surrogatepass")
        if is_builtin:
            settings.cleanup.callback(real, name, codecs.lookup_error(name))
        settings.note_change("codecs.register_error", is_restored=is_builtin)
    real(name, handler)


@only_in_containers
def add_audit_hook(process: SimulatedProcess, real: Any, hook: Any) -> None:
    """Python can't remove an audit hook, so a wrapper selects the events that reach it."""
    settings = get_settings()
    if IS_SHARED_IMPORT.get():
        real(hook)
    elif settings.fresh.is_calling(process):
        hooks = {process: hook}
        settings.cleanup.callback(hooks.clear)
        real(partial(_call_own_hook, hooks))
    else:
        settings.note_change("sys.addaudithook", is_restored=False)
        real(lambda *event: get_process() and hook(*event))


def _call_own_hook(hooks: dict[Any, Any], *event: Any) -> None:
    if hooks and (hook := hooks.get(get_process())):
        hook(*event)
