"""The load generator: many connections in one thread. It also measures its own CPU time."""

import gc
import selectors
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Self

from kube.base.process.descriptors import raise_open_file_limit
from kube.bench.errors import BenchmarkError
from kube.bench.http.connection import TIMEOUT, ApiEndpoint, LoadConnection
from kube.bench.processes import processor_seconds
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import GENERATOR_CHART, percentile

TIMER_RESOLUTION = 0.001
BUSY = 0.85
"""A generator that uses more of a core than this may keep the server waiting."""
BUSY_ALONE = 0.5
"""The limit in place of ``BUSY`` for one connection, where the generator and the server alternate."""
GENERATOR_WAS_THE_LIMIT = (
    "The load generator was the limit in '{}', so the server may be faster than that row says."
)


@dataclass
class Sample:
    """One measured phase. ``count`` is the number of requests or events. Times are in seconds."""

    count: int = 0
    seconds: float = 0.0
    latencies: Sequence[float] = field(default_factory=list)
    server: float | None = None
    """The server's CPU time, if known."""
    generator: float = 0.0
    """The fraction of a core that the generator used."""
    most: float = BUSY
    dropped: int = 0
    """The number of watches that the server closed."""

    @property
    def rate(self) -> float:
        return self.count / self.seconds

    def milliseconds(self, rank: int) -> float:
        return percentile(self.latencies, rank) * 1e3

    def add_to(self, report: Report, name: str) -> None:
        """Add rows for the rate, the latencies and the costs."""
        report.row(name, "1/s", better="more", chart="Throughput").samples.append(self.rate)
        for rank in (50, 99):
            report.row(f"{name}: p{rank}", "ms", chart="Latency").samples.append(self.milliseconds(rank))
        self.add_costs_to(report, name)

    def add_costs_to(self, report: Report, name: str, side: int = 0) -> None:
        """Add the CPU time of the server and the generator, and a note if the generator was the bottleneck."""
        if self.server is not None:
            row = report.row(f"{name}: CPU", "us", chart="The server's processor time for each", side=side)
            row.samples.append(self.server / self.count * 1e6)
        row = report.row(
            f"{name}: generator", "% of a core", chart=GENERATOR_CHART, side=side, is_detail=True
        )
        row.samples.append(100 * self.generator)
        if self.dropped:
            report.note(f"The server ended {self.dropped} watches that fell behind in one run of '{name}'.")
        if self.generator > self.most:
            report.note(GENERATOR_WAS_THE_LIMIT.format(name))


class Generator:
    """Owns connections, and calls a callback for each one that has data. ``pids`` are the server's processes."""

    def __init__(self, pids: tuple[int, ...] = ()) -> None:
        self._pids = pids
        self._selector = selectors.DefaultSelector()
        self._connections: list[LoadConnection] = []
        self.began = 0.0
        self.idle = 0.0
        """The seconds spent waiting for data, without the time by which a wait overran its timeout."""

    def __enter__(self) -> Self:
        raise_open_file_limit()
        gc.disable()
        return self

    def __exit__(self, *_: object) -> None:
        for connection in self._connections:
            connection.close()
        self._selector.close()
        gc.enable()

    def add(self, connection: LoadConnection, on_data: Callable[[], None]) -> None:
        self._connections.append(connection)
        connection.socket.settimeout(None)  # with a timeout, each read would be two system calls
        self._selector.register(connection.socket, selectors.EVENT_READ, on_data)

    def remove(self, connection: LoadConnection) -> None:
        self._selector.unregister(connection.socket)
        self._connections.remove(connection)
        connection.close()

    def poll(self, timeout: float) -> bool:
        """Handle the first data that arrives. Returns False on timeout."""
        began = time.perf_counter()
        ready = self._selector.select(timeout)
        self.idle += min(time.perf_counter() - began, timeout + TIMER_RESOLUTION)
        for key, _ in ready:
            key.data()
        return bool(ready)

    def wait(self) -> None:
        """Like ``poll``, but raises BenchmarkError if nothing arrives."""
        if not self.poll(TIMEOUT):
            raise BenchmarkError(f"the server has sent nothing for {TIMEOUT:.0f} s")

    def start_clock(self) -> None:
        self._server = processor_seconds(self._pids) if self._pids else None
        self._own, self.began = time.process_time(), time.perf_counter()

    def sample(
        self, count: int, latencies: Sequence[float], until: tuple[float, float] | None = None
    ) -> Sample:
        """Returns the phase since ``start_clock``.

        ``until`` is its end as ``perf_counter`` and ``process_time`` values, and defaults to now.
        """
        end, own = until or (time.perf_counter(), time.process_time())
        server = None if self._server is None else processor_seconds(self._pids) - self._server
        seconds = end - self.began
        most = BUSY if len(self._connections) > 1 else BUSY_ALONE
        return Sample(count, seconds, latencies, server, (own - self._own) / seconds, most)


class Caller:
    """A connection with one request in flight at a time. Calls ``on_answer`` with itself when it is free again.

    If the server closes the connection while it is idle, or with a response, the next request opens a new one.
    """

    def __init__(
        self, generator: Generator, endpoint: ApiEndpoint, on_answer: Callable[[Caller], None]
    ) -> None:
        self.connection = LoadConnection(endpoint)
        self.since = 0.0
        """When the current request was due."""
        self._generator, self._endpoint, self._on_answer = generator, endpoint, on_answer
        self._is_closed = False
        self._is_waiting = False
        generator.add(self.connection, self._receive)

    def send(self, request: bytes, since: float) -> None:
        if self._is_closed:
            self.connection, self._is_closed = LoadConnection(self._endpoint), False
            self._generator.add(self.connection, self._receive)
        self.since = since
        self._is_waiting = True
        self.connection.send(request)

    def close(self) -> None:
        if not self._is_closed:
            self._generator.remove(self.connection)
            self._is_closed = True

    def _receive(self) -> None:
        was_answered = bool(self.connection.status)
        if was_answered:  # no response is due, so the server's idle timeout has passed
            self.close()
            return
        try:
            self.connection.receive()
        except BenchmarkError:
            if self._is_waiting:
                raise
            self.close()  # the same, before the first request
        if self.connection.status and self._is_waiting:
            self._is_waiting = False
            if not self.connection.is_reusable:
                self.close()
            self._on_answer(self)


class ClosedLoop:
    """Each connection sends its next request after the previous response. An unsuccessful response is an error."""

    def __init__(
        self, generator: Generator, endpoint: ApiEndpoint, requests: Iterable[bytes], connections: int
    ) -> None:
        self._requests = list(requests)[::-1]
        self._callers = [Caller(generator, endpoint, self._answered) for _ in range(connections)]
        self.left = len(self._requests)
        self.latencies: list[float] = []
        self.ended = 0.0

    def start(self) -> None:
        for caller in self._callers[: self.left]:
            caller.send(self._requests.pop(), time.perf_counter())

    def _answered(self, caller: Caller) -> None:
        caller.connection.check()
        self.ended = now = time.perf_counter()
        self.latencies.append(now - caller.since)
        self.left -= 1
        if self._requests:
            caller.send(self._requests.pop(), now)


class OpenLoop:
    """Sends each request when it is due, or later when a connection is free. An unsuccessful response is an error."""

    def __init__(self, generator: Generator, endpoint: ApiEndpoint, connections: int) -> None:
        self._free = deque(Caller(generator, endpoint, self._answered) for _ in range(connections))
        self._waiting: deque[tuple[bytes, float, list[float]]] = deque()
        self._busy: dict[Caller, list[float]] = {}

    @property
    def unanswered(self) -> int:
        return len(self._waiting) + len(self._busy)

    def send(self, request: bytes, due: float, latencies: list[float]) -> None:
        """Appends the seconds from ``due`` until the response to ``latencies``."""
        if self._free:
            caller = self._free.popleft()
            self._busy[caller] = latencies
            caller.send(request, due)
        else:
            self._waiting.append((request, due, latencies))

    def _answered(self, caller: Caller) -> None:
        caller.connection.check()
        self._busy.pop(caller).append(time.perf_counter() - caller.since)
        self._free.append(caller)
        if self._waiting:
            self.send(*self._waiting.popleft())


def closed_loop(
    endpoint: ApiEndpoint, requests: Iterable[bytes], connections: int, pids: tuple[int, ...] = ()
) -> Sample:
    """Timing starts when the connections are open. Raises BenchmarkError."""
    with Generator(pids) as generator:
        loop = ClosedLoop(generator, endpoint, requests, connections)
        generator.start_clock()
        loop.start()
        while loop.left:
            generator.wait()
        return generator.sample(len(loop.latencies), loop.latencies)
