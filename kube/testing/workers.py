"""Gives the workers of ``multiprocessing`` the cluster that is current when they get their work.

A fork server keeps the variables of its own start, and a pool's workers keep theirs, so both outlive a test.
"""

import multiprocessing.pool
import multiprocessing.spawn
import os
import sys
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial, wraps
from typing import Any, Final

from kube.client.kubeconfig.environment import select_cluster_variables

type Redirect = Callable[[dict[str, str]], None]
"""Makes a worker's clients use the given cluster variables. It must be picklable."""

_RECEIVED: Final[list[dict[str, str]]] = []
"""In a worker, this has the variables that it last got from its parent."""


class _CalledWhenUnpickled(partial[None]):
    def __reduce__(self) -> tuple[Any, ...]:
        return self.func, self.args


def pass_on_cluster_variables(redirect: Redirect) -> None:
    """The patches stay, because a worker that has started during a test must leave its cluster afterwards."""
    prepare = multiprocessing.spawn.get_preparation_data

    @wraps(prepare)
    def prepare_with_variables(name: str) -> dict[str, Any]:
        variables = _CalledWhenUnpickled(_receive_variables, redirect, select_cluster_variables(os.environ))
        return prepare(name) | {"kube_cluster_variables": variables}

    multiprocessing.spawn.get_preparation_data = prepare_with_variables
    if sys.platform != "win32":
        os.register_at_fork(after_in_child=_record_inherited_variables)
    _wrap_submission(ProcessPoolExecutor, "submit", redirect)
    for name in ("apply_async", "_map_async", "imap", "imap_unordered"):  # the other methods call these
        _wrap_submission(multiprocessing.pool.Pool, name, redirect)


def _wrap_submission(pool_class: type, name: str, redirect: Redirect) -> None:
    submit = getattr(pool_class, name)

    @wraps(submit)
    def submit_with_variables(pool: object, /, *arguments: Any, **options: Any) -> Any:
        if isinstance(pool, multiprocessing.pool.ThreadPool):
            return submit(pool, *arguments, **options)
        function, *others = arguments or (options.pop("func"),)
        work = partial(_run_with_variables, redirect, select_cluster_variables(os.environ), function)
        return submit(pool, work, *others, **options)

    setattr(pool_class, name, submit_with_variables)


def _run_with_variables(
    redirect: Redirect,
    variables: dict[str, str],
    function: Callable[..., Any],
    /,
    *arguments: Any,
    **options: Any,
) -> Any:
    _receive_variables(redirect, variables)
    return function(*arguments, **options)


def _record_inherited_variables() -> None:
    _RECEIVED[:] = [select_cluster_variables(os.environ)]


def _receive_variables(redirect: Redirect, variables: dict[str, str]) -> None:
    """A cluster that the worker has chosen itself, as in a pool's initializer, stays."""
    own = select_cluster_variables(os.environ)
    if own != variables and _RECEIVED in ([], [own]):
        redirect(variables)
    _RECEIVED[:] = [variables]
