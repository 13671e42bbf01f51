"""``kube shake`` as a function for tests."""

from collections.abc import Sequence
from typing import Any

from kube.shake.core.report import ShakeResult, exit_status, text
from kube.shake.settings import Code, settings_of
from kube.shake.shaker import Shaker
from kube.simulation import loop
from kube.testing.blocking import LoopThread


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
    budget: float | str | None = None,
    runs: int = 3,
    quiet: float | str = 0.5,
    patience: float | str = 10.0,
    timeout: float | str = 60.0,
    virtual_time: bool = False,
    check: bool = True,
    **cluster: Any,
) -> ShakeResult:
    """Run the test against the operator with one fault at a time, as ``kube shake`` does. This call blocks.

    Each of the two is a line for the shell, a list of a program and its arguments, or an async function that takes a
    ``Client``. ``setup`` and ``samples`` are what ``Client.apply`` takes, kustomize folders or Helm charts. Without a test, one
    is derived from the samples. With ``image``, the operator runs for the pod in the set-up that has this image. With ``virtual_time``
    waiting costs nothing, but the functions can reach only their client. Further keywords are those of ``Cluster``.

    Raises AssertionError with the report if there are findings, or trials that were not reached or not confirmed, unless
    ``check`` is False. Raises ShakeSetupError if the test does not pass without faults.
    """
    __tracebackhide__ = True
    settings = settings_of(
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
        runs=runs,
        quiet=quiet,
        patience=patience,
        timeout=timeout,
        virtual_time=virtual_time,
        cluster=cluster,
    )
    shaker = Shaker(settings)
    if virtual_time:
        loop.run(shaker.shake())
    else:
        with (thread := LoopThread()).running():  # the caller's thread may have a running loop
            thread.call(shaker.shake)
    if check and exit_status(shaker.result):
        raise AssertionError(text(shaker.result))
    return shaker.result
