"""What the user asks of ``kube shake``."""

import inspect
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kube.apiserver.testbench.spans import seconds_of
from kube.sdk.client import Client
from kube.shake.core.installation import Deployed
from kube.shake.core.plan import check_action

Command = str | Sequence[str | os.PathLike[str]]
"""A line for the shell, or a program with its arguments."""
Code = Command | Callable[[Client], Awaitable[object]]

_OWN: Final = ("listen", "tokens", "clock", "test_bench", "data_dir", "store", "etcd_listen", "seed")
"""The arguments of ``Cluster`` that ``kube shake`` sets itself, or that would make the runs depend on each other."""


class ShakeSetupError(Exception):
    """The trials can't begin or go on: the manifests, the operator or the test don't work even without faults."""


class Settings(Struct, frozen=True, kw_only=True):
    """See ``kube.testing.shake``. Times are in seconds. Raises TypeError and ValueError."""

    operator: Code
    test: Code | None
    """None until it has been derived from ``samples``."""
    replay: Callable[[str], str]
    """Says how the user can replay the trial with this name."""
    setup: Any
    ignore: Sequence[str]
    only: Sequence[str]
    runs: int
    jobs: int
    budget: float | None
    quiet: float
    patience: float
    timeout: float
    cluster: Mapping[str, Any]
    virtual_time: bool = False
    shard: tuple[int, int] = (1, 1)
    samples: Any = None
    image: str = ""
    """That of the container in the set-up for which the operator runs."""
    deployed: Deployed | None = None
    """That container, once the set-up has been read."""

    def __post_init__(self) -> None:
        given: dict[str, object] = {"operator": self.operator}
        if self.test is not None or not self.samples:
            given["test"] = self.test
        for name, code in given.items():
            if inspect.iscoroutine(code):
                code.close()
                raise TypeError(f"pass the {name}'s function without calling it: each trial calls it anew")
            if not callable(code) and not (isinstance(code, Sequence) and code):
                raise TypeError(
                    f"the {name} is a command, or an async function that takes a client, not {code!r}"
                )
            if callable(code) and not _takes_one_argument(code):
                raise TypeError(f"the {name}'s function takes one argument, a Client")
        if self.image and callable(self.operator):
            raise TypeError("only a command can run for a pod: give one as the operator, or leave out image")
        if self.image and "programs" in self.cluster:
            raise ValueError("the operator is the only program of a pod: leave out programs or image")
        for pattern in self.only:
            check_action(pattern)
        if self.runs < 2:
            raise ValueError("runs is 2 or more, because one run does not show what differs from run to run")
        if self.jobs < 1:
            raise ValueError(f"jobs is 1 or more, not {self.jobs}")
        if self.timeout <= self.learning_quiet:
            raise ValueError(
                f"the timeout of {self.timeout:g} s must be more than four times quiet ({self.quiet:g} s)"
            )
        if self.virtual_time and self.has_commands:
            raise ValueError(
                "a command can't run in virtual time: give async functions, or leave out virtual_time"
            )
        for name in sorted(self.cluster.keys() & _OWN):
            raise ValueError(f"each trial has a cluster of its own: leave out {name}")

    @property
    def has_commands(self) -> bool:
        return not (callable(self.operator) and (self.test is None or callable(self.test)))

    @property
    def learning_quiet(self) -> float:
        """The silence that ends a run without faults if it has no state to wait for, or ends differently."""
        return 4 * self.quiet


def _takes_one_argument(function: Callable[..., object]) -> bool:
    try:
        inspect.signature(function).bind(None)
    except TypeError:
        return False
    return True


def settings_of(**given: Any) -> Settings:
    """Takes times as numbers or durations, one pattern in place of several, and None for the default ``jobs``."""
    for name in ("budget", "quiet", "patience", "timeout"):
        if given[name] is not None:
            given[name] = seconds_of(given[name], name)
    for name in ("ignore", "only"):
        if isinstance(given[name], str):
            given[name] = [given[name]]
    if given["jobs"] is None:
        # A trial waits for about two thirds of its time. All clusters share one thread, which more trials would overload.
        given["jobs"] = min(3 * (os.cpu_count() or 1), 8)
    return Settings(**given)
