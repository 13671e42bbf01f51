"""Calls that leave the simulation. Each is reported, because the code under test may hide its effects."""

import asyncio
import inspect
import traceback
from contextvars import Context
from typing import Any

from kube.simulation.network.findings import REAL_TIME_ADVICE
from kube.simulation.patches.imports import IS_SHARED_IMPORT
from kube.simulation.patches.loop import get_loop, get_process
from kube.simulation.scope import SCOPE, use_real_functions


def call_real(real: Any, /, *arguments: Any, **options: Any) -> Any:
    with use_real_functions():
        return real(*arguments, **options)


def refuse(what: str, remedy: str) -> Any:
    def call(*_: Any, **__: Any) -> None:
        raise get_loop().findings.refuse(what, f"{remedy}, or {REAL_TIME_ADVICE}")

    return call


def warn_of_native_client(library: str, alternative: str) -> Any:
    def call(real: Any, /, *arguments: Any, **options: Any) -> Any:
        get_loop().native_sockets.is_watching = False
        get_loop().findings.warn(
            f"{library} connects from C, so it uses the real network, without the cluster's names, virtual time or "
            f"faults. Use {alternative}, or {REAL_TIME_ADVICE}."
        )
        return call_real(real, *arguments, **options)

    return call


def start_subprocess(real: Any, /, *arguments: Any, **options: Any) -> Any:
    if get_process() and not IS_SHARED_IMPORT.get():
        get_loop().findings.warn(
            "A container has started a subprocess, which has the real host's clock, network and environment "
            f"variables. Call a function in its place, or {REAL_TIME_ADVICE}."
        )
    return call_real(real, *arguments, **options)


def run_event_loop(real: Any, /, *arguments: Any, **options: Any) -> Any:
    if get_loop().is_running():
        for coroutine in filter(inspect.iscoroutine, arguments):
            coroutine.close()
        remedy = (
            "let the image's rule name the ASGI application, or the coroutine that asyncio.run gets, as in worker:run(), "
            "use asyncio.run_coroutine_threadsafe in a thread"
        )
        refuse("a second event loop", remedy)()
    return real(*arguments, **options)


def record_outcome(real: Any, outcome: BaseException, *arguments: Any, **options: Any) -> None:
    """Notices ``pytest.fail`` and its relatives when they are created, since servers catch every exception."""
    real(outcome, *arguments, **options)
    loop: Any = SCOPE.loop or asyncio._get_running_loop()  # noqa: SLF001  # unlike get_running_loop, this returns None outside a loop
    if not hasattr(loop, "findings"):
        return
    callers = [frame.f_globals.get("__name__") for frame, _ in traceback.walk_stack(inspect.currentframe())]
    if "pytest_timeout" in callers:
        Context().run(loop.findings.fail, outcome)
    elif get_process():
        loop.findings.fail(outcome)
