"""However a user's function misbehaves, the user hears of it, and the cluster and its data are unharmed."""

import asyncio
import contextlib
import logging
import re
import traceback

import pytest

from kube import Cluster
from kube.actors.runtime.errors import StopTimeoutError
from kube.base.logging import _is_from_user_code
from kube.scheduler.framework.extension_points import METHODS_BY_EXTENSION_POINT
from tests.docs.test_callbacks import MADE_BY_THE_PROJECT, list_parameters
from tests.host.callbacks import OUTSIDE_OF_A_CLUSTER, ROWS, SAME_AS
from tests.host.trial import ERRORS, HANGS, RESULTS, Trial, assert_healthy, assert_readable

pytestmark = pytest.mark.long


def test_every_public_callback_has_a_test_case():
    found = {
        name
        for name, annotation in list_parameters()
        if re.search(r"Callable|Coroutine", str(annotation)) and not name.startswith(MADE_BY_THE_PROJECT)
    }
    found |= {f"plugin.{each}" for methods in METHODS_BY_EXTENSION_POINT.values() for each in methods}
    assert found - {*ROWS, *SAME_AS, *OUTSIDE_OF_A_CLUSTER} == set()
    assert set(SAME_AS.values()) <= ROWS.keys()


async def trigger(row, trial):
    """Returns the exception that the user's own call raised, as text."""
    try:
        await row.trigger(trial)
    except BaseException:  # noqa: BLE001  # a direct call raises what the function raises
        return traceback.format_exc()
    return ""


async def wait_until_reported(row, trial, call, caplog):
    expected = "." if trial.name in row.refused else ""
    if trial.name in ERRORS:
        expected = f"planted {trial.name}"
    seen = ""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(20):
            while not (trial.was_called and re.search(expected, seen)):
                await asyncio.sleep(0.005)
                # Only these records are printed by a program that has not configured logging.
                printed = filter(_is_from_user_code, caplog.records)
                seen = "".join(map(logging.Formatter().format, printed)) + await trial.read_pod_errors()
                seen += call.result() if call.done() else ""
            return
    pytest.fail(f"{trial.name} was not reported (called: {trial.was_called}): {seen[-1000:]}")


@pytest.mark.parametrize("name", ROWS)
async def test_a_callback_that_misbehaves_fails_alone_and_is_reported(name, tmp_path, caplog, monkeypatch):
    monkeypatch.setattr("kube.apiserver.followed_file._POLL_SECONDS", 0.01)
    row = ROWS[name]
    trials = {}
    calls = []
    tasks = asyncio.all_tasks()
    with contextlib.suppress(*[StopTimeoutError] if row.is_async else []):
        async with (
            Cluster(data_dir=tmp_path, **row.settings(trials)) as cluster,
            contextlib.AsyncExitStack() as parts,
        ):
            for way in (*RESULTS, *ERRORS, *(HANGS if row.is_async else ())):
                caplog.clear()
                trial = trials[way] = Trial(way, cluster, parts)
                calls.append(asyncio.create_task(trigger(row, trial)))
                await wait_until_reported(row, trial, calls[-1], caplog)
            await assert_healthy(cluster)
            trials.clear()
    assert not trials, "StopTimeoutError has replaced an earlier failure"
    await asyncio.gather(*calls)
    assert asyncio.all_tasks() == tasks
    await assert_readable(tmp_path)
