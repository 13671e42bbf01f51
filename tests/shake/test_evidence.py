"""Objects that come and go are compared, the budget is a limit, and a finding keeps all of its evidence."""

import asyncio
from contextlib import suppress
from itertools import count

import pytest

from kube import Client
from kube.apimachinery.errors import ApiError
from kube.shake.core.records import ObjectRef, RecordedRun, RecordedWrite
from kube.shake.core.report import Finding, exit_status, format_finding, format_report, format_writes
from tests.shake.test_shaker import careless, forever, found, put, shaken


@pytest.mark.long
@pytest.mark.parametrize(
    ("attempts", "expected"),
    [
        ("aa", []),
        ("a", ["ConfigMap default/task was never created"]),
        ("ab", ["ConfigMap default/task differs in data.work"]),
    ],
    ids=["retries", "gives up", "retries with other content"],
)
def test_an_object_that_is_gone_again_is_compared(attempts: str, expected: list[str]) -> None:
    async def operator(client: Client) -> None:
        for work in attempts:
            with suppress(ApiError):
                await put(client, "task", work=work)
                await client.delete("configmap", "task")
                break
        await forever()

    assert found(shaken(operator, only="fail:create *")) == expected


@pytest.mark.long
def test_a_run_without_faults_that_goes_on_and_on_is_stopped_after_the_budget() -> None:
    async def test(client: Client) -> None:
        for number in count():
            await put(client, f"step-{number}")
            await asyncio.sleep(5)

    result = shaken(careless, test, budget=10, timeout=20)
    assert (exit_status(result), result.seconds) == (3, pytest.approx(30, abs=1))
    assert "0 of 2 runs without faults are done" in format_report(result)


@pytest.mark.long
def test_a_write_that_changes_only_the_uid_of_an_owner_is_shown() -> None:
    async def operator(client: Client) -> None:
        await put(client, "child")
        for digit in "12":
            owner = {
                "apiVersion": "v1",
                "kind": "Pod",
                "name": "a",
                "uid": f"{digit * 8}-0000-4000-8000-{digit * 12}",
            }
            await client.patch("configmap", "child", {"metadata": {"ownerReferences": [owner]}}, type="merge")
        await careless(client)

    (finding,) = shaken(operator, only="kill:create ConfigMap default/first").findings
    assert "operator patch ConfigMap default/child (metadata.ownerReferences)" in finding.writes


def test_the_text_shows_the_last_stale_restart_and_the_data_has_every_write() -> None:
    writes = tuple(
        RecordedWrite(
            by="operator", verb="patch", ref=ObjectRef("Thing", "", f"n{each}"), fields=tuple("abcde")
        )
        for each in range(40)
    )
    lines = format_writes(RecordedRun(writes=writes, fault_at=2, stale_restarts=(2, 20)))
    assert sum(line.endswith("(a, b, c, d, e)") for line in lines) == 40
    text = format_finding(1, Finding(trial="", fault="", differences=[], writes=lines, log=[], replay=""))
    assert "-- the fault --\n    operator patch Thing n20 " in text
    assert "and 14 more" in text
