"""Runs a coroutine on virtual time, with or without patches."""

import sys
import warnings
from collections.abc import Coroutine, Sequence
from importlib.util import find_spec
from typing import Any

from kube.base.arguments import require_lists
from kube.simulation.loop import VirtualTimeLoop, run_on_loop
lazy from kube.simulation.patches import install
lazy from kube.simulation.patches import loop as patched


def run[T](
    main: Coroutine[Any, Any, T], *, patch: bool = False, seed: int = 0, fresh_modules: Sequence[str] = ()
) -> T:
    """Runs a coroutine to completion on a new virtual-time loop and cancels the remaining tasks, like
    ``asyncio.run``. Unlike that, it also works where an event loop is running, as in a Jupyter cell, and blocks
    that loop until it returns.

    With ``patch``, each container behaves like a process, as in a test with the marker ``kube_simulation``. Then
    ``seed`` decides randomness and scheduling, and whatever the simulation has refused is raised even if it was caught.

    Raises DeadlockError if no callback is ready and no timer is pending.
    """
    try:
        if seed and not patch:
            raise ValueError(
                "seed has no effect without patch=True. To seed only the cluster, pass it to Cluster"
            )
        loop = create_loop(seed, patch=patch, fresh_modules=fresh_modules)
    except TypeError, ValueError:
        main.close()
        raise
    return run_strictly(main, loop) if patch else run_on_loop(main, loop)


def create_loop(
    seed: int, *, patch: object, fresh_modules: Sequence[str], checked_modules: Sequence[str] = ()
) -> VirtualTimeLoop:
    if not isinstance(patch, bool):
        raise TypeError(f"patch is True or False, not {patch!r}")
    _check_module_names("fresh_modules", fresh_modules, patch=patch)
    _check_module_names("checked_modules", checked_modules, patch=patch)
    for name in fresh_modules:
        if name == "kube" or name in sys.stdlib_module_names:
            raise ValueError(
                f"fresh_modules can't have {name}: containers share kube and the standard library"
            )
    return patched.PatchedLoop(seed, fresh_modules, checked_modules) if patch else VirtualTimeLoop()


def _check_module_names(argument: str, names: Sequence[str], *, patch: bool) -> None:
    if isinstance(names, str):
        raise TypeError(f"{argument} is a list of names: write [{names!r}]")
    require_lists("the simulation", **{argument: names})
    for name in names:
        if not patch:
            raise ValueError(f"{argument} has no effect without patch=True")
        if not str(name).isidentifier() or (name not in sys.modules and find_spec(name) is None):
            raise ValueError(
                f"{argument} takes the names of installed top-level modules, and {name!r} is not one"
            )


def run_strictly[T](main: Coroutine[Any, Any, T], loop: VirtualTimeLoop) -> T:
    """Runs the loop with its patches. A failure among its findings takes the place of the result."""
    __tracebackhide__ = True
    findings = loop.findings
    _ = loop.network  # from now on, sets of tasks have a repeatable order
    try:
        with install.install_patches(loop):
            result = run_on_loop(main, loop)
    except BaseException as error:
        if findings.failure is None or isinstance(error, KeyboardInterrupt):
            raise
    finally:
        for message in findings.warnings:
            warnings.warn(message, RuntimeWarning, stacklevel=3)
    if findings.failure is not None:
        raise findings.failure
    return result
