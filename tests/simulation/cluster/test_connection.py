"""A component's connection under faults keeps the order of late events, and loses a request or its answer,
never both.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.errors import ApiError
from kube.base.chance import SeededRandom
from kube.client.errors import ConnectionFailedError
from kube.client.interface import ApiRequest, WatchSink
from kube.simulation import loop
from tests.simulation.cluster.connection import Conditions, Connection
from tests.simulation.trace import Trace

PODS = build_builtin_resource_table().by_kind("", "v1", "Pod")
assert PODS is not None
REQUEST = ApiRequest(verb="create", resource=PODS)


class Server:
    """Stands in for the API server: counts calls, and sends what the test gives it."""

    def __init__(self) -> None:
        self.calls = 0
        self.sink: Any = None
        self.cancelled = False

    async def call(self, _: ApiRequest) -> Any:
        self.calls += 1
        return self.calls

    async def watch(self, _: ApiRequest, sink: WatchSink) -> Server:
        self.sink = sink
        return self

    def cancel(self) -> None:
        self.cancelled = True

    async def aclose(self) -> None: ...


class Receiver:
    def __init__(self, room: int = 1000) -> None:
        self.room = room
        self.got: list[Any] = []
        self.ends: list[ApiError | None] = []

    def deliver(self, events: Sequence[Any]) -> bool:
        self.got += events
        return len(self.got) < self.room

    def closed(self, error: ApiError | None) -> None:
        self.ends.append(error)


def simulated(test: Callable[[Connection, Server], Any]) -> None:
    async def main() -> None:
        server = Server()
        trace = Trace(asyncio.get_running_loop().time)
        await test(Connection(server, "scheduler", SeededRandom(1), trace), server)

    loop.run(main())


def test_a_late_watch_keeps_its_order() -> None:
    async def test(connection: Connection, server: Server) -> None:
        receiver = Receiver()
        await connection.watch(REQUEST, receiver)
        connection.conditions = Conditions(lag=3.0)
        for number in range(50):
            assert server.sink.deliver([number])
        assert receiver.got == []
        await asyncio.sleep(3.0)
        server.sink.closed(None)
        assert receiver.ends == []
        await asyncio.sleep(3.0)
        assert receiver.got == list(range(50))
        assert receiver.ends == [None]

    simulated(test)


def test_a_receiver_that_is_full_ends_the_watch() -> None:
    async def test(connection: Connection, server: Server) -> None:
        connection.conditions = Conditions(lag=1.0)
        receiver = Receiver(room=1)
        await connection.watch(REQUEST, receiver)
        server.sink.deliver([1])
        server.sink.deliver([2])
        await asyncio.sleep(2.0)
        assert (receiver.got, receiver.ends, server.cancelled) == ([1], [], True)
        assert not server.sink.deliver([3])

    simulated(test)


def test_a_broken_watch_loses_the_events_that_were_on_their_way() -> None:
    async def test(connection: Connection, server: Server) -> None:
        receiver = Receiver()
        await connection.watch(REQUEST, receiver)
        connection.conditions = Conditions(lag=3.0)
        server.sink.deliver([1])
        assert connection.break_watches(1.0) == 1
        await asyncio.sleep(3.0)
        assert (receiver.got, len(receiver.ends), server.cancelled) == ([], 1, True)

    simulated(test)


@pytest.mark.parametrize(
    ("conditions", "calls", "refused"),
    [(Conditions(lost=1.0), 0, {True, False}), (Conditions(unanswered=1.0), 20, {False})],
    ids=["lost", "unanswered"],
)
def test_a_request_that_times_out_may_have_been_carried_out(
    conditions: Conditions, calls: int, refused: set[bool]
) -> None:
    async def test(connection: Connection, server: Server) -> None:
        connection.conditions = conditions
        seen = set()
        for _ in range(20):
            with pytest.raises(ConnectionFailedError) as failed:
                await connection.call(REQUEST)
            assert ("timed out" in str(failed.value)) is not failed.value.refused
            seen.add(failed.value.refused)
        assert (server.calls, seen) == (calls, refused)

    simulated(test)


def test_the_events_of_a_cut_connection_arrive_when_it_heals() -> None:
    async def test(connection: Connection, server: Server) -> None:
        receiver = Receiver()
        await connection.watch(REQUEST, receiver)
        connection.cut()
        server.sink.deliver([1])
        calling = asyncio.ensure_future(connection.call(REQUEST))
        await asyncio.sleep(5.0)
        assert (receiver.got, server.calls) == ([], 0)
        connection.heal()
        assert (receiver.got, await calling) == ([1], 1)

    simulated(test)
