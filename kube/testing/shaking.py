"""The Python API of ``kube shake``, for use in tests."""

import sys
from collections.abc import Callable, Sequence
from time import perf_counter
from typing import Any, Final

from kube.base.durations import Span
from kube.shake.core.report import ShakeResult, exit_status, format_report
from kube.shake.settings import Code, build_settings
from kube.shake.shaker import FaultTrialRunner
from kube.simulation import loop
from kube.testing.blocking import LoopThread

_PROGRESS_SECONDS: Final = 10


def shake(
    operator: Code,
    test: Code | None = None,
    *,
    setup: Any = None,
    samples: Any = None,
    image: str = "",
    ignore: str | Sequence[str] = (),
    only: str | Sequence[str] = (),
    jobs: int | None = None,
    budget: Span | None = None,
    min_coverage: float | str = 0.1,
    runs: int = 3,
    quiet: Span = 0.5,
    patience: float | str = 10.0,
    timeout: Span = 60.0,
    virtual_time: bool = False,
    check: bool = True,
    **cluster: Any,
) -> ShakeResult:
    """Runs the test against the operator with one fault at a time, as ``kube shake`` does. This call blocks.

    ``operator`` and ``test`` are each a shell command line, an argument list, or an async function that takes
    a ``Client``. If ``test`` is omitted, a test is generated from ``samples``.

    ``setup`` and ``samples`` accept any source that ``Client.apply`` accepts, as well as kustomize
    directories and Helm charts. ``image`` identifies the container in ``setup`` that the operator replaces.

    With ``virtual_time``, waiting takes no real time, but the async functions can do I/O only through their
    client. Other keyword arguments are passed to ``Cluster``, such as ``runtime`` and ``programs`` for real pods.

    ``budget`` is always real time. Progress goes to standard error every ten seconds.

    Unless ``check`` is False, raises AssertionError with the report if there are findings, if any trial was
    inconclusive, if a kind of fault had no trial with a verdict, or if less than the share ``min_coverage`` of the
    plan had one. Raises ShakeSetupError if the test does not pass without faults.
    """
    __tracebackhide__ = True
    settings = build_settings(
        operator=operator,
        test=test,
        replay=lambda trial: f"shake(..., only={trial!r})",
        setup=setup,
        samples=samples,
        image=image,
        ignore=ignore,
        only=only,
        jobs=jobs,
        budget=budget,
        min_coverage=min_coverage,
        runs=runs,
        quiet=quiet,
        patience=patience,
        timeout=timeout,
        virtual_time=virtual_time,
        cluster=cluster,
    )
    shaker = FaultTrialRunner(settings)
    show_progress = _build_progress_printer(shaker)
    if virtual_time:
        loop.run(shaker.run(show_progress))
    else:
        with (
            thread := LoopThread()
        ).run_in_background():  # the caller's thread may already have a running event loop
            thread.call(lambda: shaker.run(show_progress))
    if check and exit_status(shaker.result):
        raise AssertionError(format_report(shaker.result))
    return shaker.result


def _build_progress_printer(shaker: FaultTrialRunner) -> Callable[[], None]:
    began = shown = perf_counter()

    def show_if_due() -> None:
        nonlocal shown
        if perf_counter() - shown >= _PROGRESS_SECONDS:
            shown = perf_counter()
            sys.stderr.write(f"After {shown - began:.0f} s, {shaker.describe_progress()}.\n")

    return show_if_due
