"""On virtual time, the budget and the progress follow real time, and a racy fault gets more attempts."""

import asyncio
from itertools import count

import pytest

from tests.shake.test_shaker import KILL, careless, forever, put, shaken

pytestmark = pytest.mark.long


@pytest.fixture
def budget_in_loop_time():
    """These tests use the real clock."""


def test_virtual_waits_do_not_use_up_the_budget_and_progress_is_shown(monkeypatch, capsys):
    async def test(_):
        await asyncio.sleep(130)

    monkeypatch.setattr("kube.testing.shaking._PROGRESS_SECONDS", 0)
    result = shaken(careless, test, only=KILL, budget="2m", timeout="5m")
    assert (result.planned, result.trials) == (1, 1)
    assert "s, 0 of 1 trials are done." in capsys.readouterr().err


def test_a_write_that_depends_on_a_race_is_tried_until_it_comes():
    async def operator(client):
        await put(client, "always")
        if next(starts) not in range(2, 7):
            await put(client, "first")
            await client.delete("configmap/first")
        await forever()

    starts = count()
    assert [each.verdict for each in shaken(operator, only=KILL).outcomes] == ["clean"]
