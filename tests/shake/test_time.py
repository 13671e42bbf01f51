"""Slow operators and slow clusters, with the default settings: planted bugs are found, and correct operators pass."""

import asyncio
import sys
from contextlib import suppress
from typing import Any

import pytest

from kube import AlreadyExistsError, ApiError, Client, Informer
from kube.apiserver.endpoints import filters
from kube.shake.core.report import exit_status
from kube.testing import shake
from tests.shake.test_shaker import forever, found, put, shaken

pytestmark = pytest.mark.long


async def order(client: Client) -> None:
    await put(client, "order")
    await client.wait_for("cm", "part", lambda _: True, timeout=60)


@pytest.mark.parametrize("jobs", [1, 2])
@pytest.mark.parametrize("forgets", [False, True])
def test_an_operator_that_polls_is_waited_for(forgets: bool, jobs: int) -> None:
    async def operator(client: Client) -> None:
        has_created = False
        while True:
            names = {each.metadata.name for each in await client.list("cm")}
            if "part" in names and (has_created or not forgets):
                await client.patch("cm", "order", {"data": {"ready": "yes"}})
            elif "order" in names:
                has_created = await put(client, "part")
            await asyncio.sleep(5)

    result = shaken(operator, order, only="kill", jobs=jobs)
    assert found(result) == ["ConfigMap default/order differs in data.ready"] * forgets
    assert (result.trials, exit_status(result)) == (2, int(forgets))
    assert "5 s in its work" in result.notes[0]


@pytest.mark.parametrize("jobs", [1, 4])
def test_a_period_is_learned_from_the_end_of_one_pause(jobs: int) -> None:
    starts = 0

    async def operator(client: Client) -> None:
        nonlocal starts
        starts += 1
        has_created = False
        await put(client, "started")
        while True:
            names = {each.metadata.name for each in await client.list("cm")}
            if has_created:
                await client.patch("cm", "order", {"data": {"ready": "yes"}})
            elif "order" in names:
                has_created = await put(client, "part")
            await asyncio.sleep(30)

    async def late_order(client: Client) -> None:
        await asyncio.sleep(21)
        await order(client)

    result = shaken(operator, late_order, only="kill:create * default/part", jobs=jobs)
    assert found(result) == ["ConfigMap default/order differs in data.ready"]
    # No run is wasted: two to learn, the patient one if it is extra, two trials with a restart, and one to confirm.
    assert starts == 7 + (jobs > 1)


@pytest.mark.parametrize("jobs", [1, 2])
def test_harm_that_comes_after_the_pause_at_the_start_is_found(jobs: int) -> None:
    async def operator(client: Client) -> None:
        await client.list("cm")
        await asyncio.sleep(8)
        if not await put(client, "part"):
            await client.patch("cm", "part", {"data": {"reset": "yes"}})
        await forever()

    result = shaken(operator, only="kill", jobs=jobs)
    assert found(result) == ["ConfigMap default/part differs in data.reset"]


def test_an_operator_that_connects_later_than_the_timeout_is_waited_for() -> None:
    async def operator(client: Client) -> None:
        await asyncio.sleep(35)
        await put(client, "first")
        await put(client, "second")
        await forever()

    assert exit_status(shaken(operator, only="kill:create ConfigMap default/first")) == 0


@pytest.mark.parametrize("forgets", [False, True])
def test_work_after_a_readiness_delay_is_learned(forgets: bool) -> None:
    container = {
        "name": "c",
        "image": "c",
        "readinessProbe": {"initialDelaySeconds": 25, "tcpSocket": {"port": 80}},
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": {"containers": [container]}}

    async def operator(client: Client) -> None:
        with suppress(AlreadyExistsError):
            await client.create(pod)
        await client.wait_for("pod", "db", "Ready", timeout=None)
        while True:
            try:
                await put(client, "ready")
            except ApiError:
                if not forgets:
                    continue
            await forever()

    cluster: dict[str, Any] = {"nodes": 1, "scheduler": True, "controllers": ["*"]}
    result = shaken(operator, only="fail:create ConfigMap *", **cluster)
    assert (found(result), exit_status(result)) == (
        ["ConfigMap default/ready is missing"] * forgets,
        int(forgets),
    )


@pytest.mark.parametrize("goes_on", [False, True])
def test_a_state_is_hidden_until_the_test_stops_waiting_for_the_operator(goes_on: bool) -> None:
    async def operator(client: Client) -> None:
        async with Informer[Any](client, "configmaps", field_selector="metadata.name=order") as orders:
            is_paused = asyncio.Event()
            orders.listen(lambda _, new: is_paused.set() if new and new.data.get("paused") else None)
            await is_paused.wait()
            await put(client, "backup")
            await forever()

    async def test(client: Client) -> None:
        await put(client, "order", paused="yes")
        await asyncio.sleep(5)
        with suppress(*[TimeoutError] * goes_on):
            await client.wait_for("cm", "backup", lambda _: True, timeout=30)
        await client.patch("cm", "order", {"data": {"paused": ""}})

    result = shaken(operator, test, only="hide")
    assert (found(result), exit_status(result)) == (
        ["ConfigMap default/backup is missing"] * goes_on,
        goes_on,
    )


DELETING_TEST = """
import asyncio, kube

async def main():
    async with kube.Client.from_kubeconfig() as client:
        await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "order"}})
        await client.delete("cm", "order")

asyncio.run(main())
"""


def test_a_deletion_waits_for_longer_than_the_server_allows_a_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def operator(client: Client) -> None:
        await put(client, "part")
        await forever()

    monkeypatch.setattr(filters, "REQUEST_TIMEOUT", 4.0)
    test = [sys.executable, "-c", DELETING_TEST]
    # The budget leaves only the runs without faults. The first one waits for the patience at the deletion.
    small: dict[str, Any] = {"jobs": 1, "runs": 2, "nodes": 0, "controllers": ()}
    result = shake(operator, test, patience=6, quiet=0.1, budget=0.001, check=False, **small)
    assert result.planned
