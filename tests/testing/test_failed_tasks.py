import asyncio

import pytest

from kube.testing.seeded_run import SeededRun
from tests.cri.programs.workloads import build_pod


async def fail(text):
    raise KeyError(text)


async def start_failing_tasks(pod=None):
    forgotten = asyncio.create_task(fail("forgotten"))
    await asyncio.gather(fail("handled"), return_exceptions=True)
    await asyncio.sleep(1)
    forgotten.cancel()


def test_a_task_of_the_test_fails_it_even_if_it_is_only_cancelled():
    with pytest.raises(KeyError, match="forgotten"):
        SeededRun(0, is_verbose=False).call(start_failing_tasks, {})


def test_a_failed_task_of_a_pod_is_in_the_timeline():
    run = SeededRun(0, is_verbose=True, programs={"web": start_failing_tasks}, manifests=build_pod())
    run.call(lambda: asyncio.sleep(5), {})
    assert "of web raised KeyError('forgotten')" in run.report
    assert "handled" not in run.report
