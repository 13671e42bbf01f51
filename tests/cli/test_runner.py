"""How a command's coroutine ends."""

import asyncio

import pytest

from kube.actors.runtime.errors import RestartIntensityError, StopTimeoutError, UnrecoverableError
from kube.cli.errors import CommandError
from kube.cli.runner import run, run_until_stopped


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (UnrecoverableError("the directory is gone"), "^the directory is gone$"),
        (RestartIntensityError("/store-1", 5, 60, OSError("no")), "^/store-1 failed more than 5 times"),
    ],
)
async def test_actors_that_failed_permanently_are_reported_in_one_line(error: Exception, said: str) -> None:
    async def running() -> None:
        raise error

    with pytest.raises(CommandError, match=said) as refused:
        await run_until_stopped(asyncio.Event(), running())
    assert refused.value.exit_code == 1
    assert refused.value.__suppress_context__


async def test_other_errors_are_raised_unchanged() -> None:
    async def running() -> None:
        raise ValueError("a bug")

    with pytest.raises(ValueError, match="a bug"):
        await run_until_stopped(asyncio.Event(), running())


def test_an_actor_that_does_not_stop_is_reported_in_one_line() -> None:
    async def ending() -> None:
        raise StopTimeoutError(["/kubelet-n1"])

    with pytest.raises(CommandError, match=r"^did not stop in time: /kubelet-n1$"):
        run(ending())
