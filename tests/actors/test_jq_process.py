"""The process that evaluates jq expressions."""

import asyncio

import pytest

from kube.actors import jq_process
from kube.actors.jq_process import JqProcess
from kube.simulation.loop import run
from tests.store.waiting import until


async def test_a_cancelled_query_leaves_no_result_for_the_next_one(tmp_path, monkeypatch):
    """Its start is given up, too. The files of the user's folder have no part in it."""
    (tmp_path / "json.py").write_text("raise SystemExit")
    monkeypatch.chdir(tmp_path)
    jq = JqProcess()
    given_up = asyncio.create_task(jq.evaluate(".", b"1"))
    await until(lambda: jq._process is not None)
    given_up.cancel()
    await asyncio.wait([given_up])
    assert await jq.evaluate(".name", '{"name": "Zoë"}'.encode()) == "Zoë"
    await jq.aclose()


async def test_a_query_can_be_cancelled_at_any_moment_of_the_subprocess_start():
    jq = JqProcess()
    for milliseconds in range(0, 80, 2):
        query = asyncio.create_task(jq.evaluate("last(repeat(.))", b"1"))
        await asyncio.sleep(milliseconds / 1000)  # the delay is the input of this test
        query.cancel()
        await asyncio.wait([query])
        assert query.cancelled()
    assert await jq.evaluate(".", b"2") == 2
    await jq.aclose()


@pytest.mark.parametrize("runner", [asyncio.run, run], ids=["real time", "virtual time"])
def test_an_endless_expression_is_aborted(runner, monkeypatch):
    monkeypatch.setattr(jq_process, "TIMEOUT", 0.3)

    async def main():
        jq = JqProcess()
        with pytest.raises(TimeoutError):
            await jq.evaluate("last(repeat(.))", b"1")
        monkeypatch.undo()
        assert await jq.evaluate(".", b"2") == 2
        await jq.aclose()

    runner(main())
