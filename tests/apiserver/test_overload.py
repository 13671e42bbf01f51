"""Requests that arrive faster than the processor answers them wait or get 429, and other clients go on."""

import asyncio
import contextlib
import socket
from collections import Counter

import pytest

from kube.apiserver.flowcontrol import controller
from kube.apiserver.flowcontrol.controller import OVERLOAD_WAIT_SECONDS, WORK_LIMIT_PER_ITERATION
from kube.simulation.loop import run
from tests.apiserver.wire import served
from tests.base.test_acceptor import CLIENTS, Listening
from tests.integration.hot_paths import calls_of

MAPS = "/api/v1/namespaces/default/configmaps"
NAMESPACE = "/api/v1/namespaces/default"
QUEUED = 6 * 50
"""The places of one flow in the queues of the default priority level."""


async def slow_turns(seconds: float) -> None:
    """Let each turn of the loop take this long, as if the processor were busy."""
    while True:
        asyncio.get_running_loop()._now += seconds
        await asyncio.sleep(0)


def test_a_flood_of_reads_is_refused_while_other_users_nodes_and_administrators_are_served():
    async def main() -> None:
        async with served() as (_, connect):
            flood = [connect("operator") for _ in range(500)]
            others = [connect(token) for token in ("other", "node", *["admin"] * 100)]
            assert await connect("operator").send("GET", NAMESPACE) == 200
            await asyncio.sleep(1)
            answers = [wire.send("GET", NAMESPACE) for wire in flood]
            assert set(await asyncio.gather(*[wire.send("GET", NAMESPACE) for wire in others])) == {200}
            assert sum(not answer.done() for answer in answers) > QUEUED / 2
            served_at_last = WORK_LIMIT_PER_ITERATION + QUEUED
            assert Counter(await asyncio.gather(*answers)) == {200: served_at_last, 429: 500 - served_at_last}
            assert b"\r\nRetry-After: 1\r\n" in flood[-1].received[0]
            assert await flood[-1].send("GET", NAMESPACE) == 200

    run(main())


@pytest.mark.parametrize(("burst_seconds", "statuses"), [(1e9, {200}), (0.0, {200, 429})])
def test_a_burst_waits_but_an_overload_leaves_no_backlog(burst_seconds, statuses, monkeypatch):
    monkeypatch.setattr(controller, "BURST_SECONDS", burst_seconds)

    async def main() -> None:
        async with served() as (_, connect), asyncio.TaskGroup() as tasks:
            flood, loop = [connect("operator") for _ in range(QUEUED)], asyncio.get_running_loop()
            assert await connect("operator").send("GET", NAMESPACE) == 200
            began, busy = loop.time(), tasks.create_task(slow_turns(OVERLOAD_WAIT_SECONDS / 2))
            assert set(await asyncio.gather(*[wire.send("GET", NAMESPACE) for wire in flood])) == statuses
            assert loop.time() - began > OVERLOAD_WAIT_SECONDS
            busy.cancel()
            again = [wire.send("GET", NAMESPACE) for wire in flood]  # no seat was lost
            assert set(await asyncio.gather(*again)) == {200}

    run(main())


def test_long_answers_hold_up_new_requests_unless_their_clients_have_stopped_reading(monkeypatch):
    monkeypatch.setattr("kube.apiserver.endpoints.encoding.PIECE", 1)
    roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles"

    async def main() -> None:
        async with served() as (_, connect):
            readers, late = (
                [connect("operator") for _ in range(WORK_LIMIT_PER_ITERATION)],
                connect("operator"),
            )
            await asyncio.gather(*[wire.send("GET", roles) for wire in readers])
            await asyncio.sleep(0)
            answer = late.send("GET", NAMESPACE)
            for _ in range(10):
                await asyncio.sleep(0)
            assert not answer.done()
            for wire in readers:
                wire.connection.pause_writing()
            assert await answer == 200
            assert not any(wire.received[-1] == b"0\r\n\r\n" for wire in readers)

    run(main())


def test_a_stalled_watcher_adds_less_than_a_tenth_to_the_work_for_the_others():
    async def main() -> None:
        async with served() as (_, connect):
            writer, (stalled, *readers) = connect("admin"), [connect("admin") for _ in range(20)]
            await writer.send("POST", MAPS, {"metadata": {"name": "a"}})
            await asyncio.gather(*[wire.send("GET", f"{MAPS}?watch=1") for wire in (stalled, *readers)])

            async def write(_: int) -> None:
                data = {"data": {"count": str(len(readers[0].received))}}
                assert await writer.send("PATCH", f"{MAPS}/a", data, "application/merge-patch+json") == 200

            before = await calls_of(write)
            stalled.connection.pause_writing()
            for number in range(200):
                await write(number)
                await asyncio.sleep(0.01)
            assert await calls_of(write) < 1.1 * before
            assert min(len(wire.received) for wire in readers) - len(stalled.received) == 220

    run(main())


def test_waiting_connections_are_accepted_together_on_uvloop():
    async def count_iterations() -> int:
        async with Listening(tls=False) as server:
            with contextlib.ExitStack() as clients:
                for _ in range(CLIENTS):
                    clients.enter_context(socket.create_connection(("127.0.0.1", server.port)))
                iterations = 0
                while len(server.made) < CLIENTS:
                    iterations += 1
                    await asyncio.sleep(0)
                return iterations

    assert pytest.importorskip("uvloop").run(count_iterations()) < CLIENTS / 2
