"""Phases in which the server sends faster than Python can decrypt and parse: watches and large lists.

The generator only stores the bytes with their arrival time, and parses them when the server has stopped sending.
"""

import json
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import msgspec

from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError
from kube.base.wire.protowire import iter_fields
from kube.bench.http.connection import JSON, MERGE_PATCH, ApiEndpoint, LoadConnection
from kube.bench.http.load import Caller, ClosedLoop, Generator, Sample

QUIET = 0.1
"""The stored bytes are parsed after this many seconds without new data."""
MOST_BYTES = 1 << 30
READ_BYTES = 1 << 20
ADDED, MODIFIED = b'{"type":"ADDED"', b'{"type":"MODIFIED"'


class Recorded(LoadConnection):
    arrival = 0.0
    """The arrival time of the bytes being parsed."""
    missing = 0
    """The bytes still to be received before the recording counts this connection as served."""


class Recording:
    """Buffers ``expected`` bytes. Any more are parsed immediately, which shows in the generator's CPU time."""

    def __init__(self, generator: Generator, expected: int) -> None:
        self._generator = generator
        # The multiplication touches every page now, rather than during the measurement.
        self._space = memoryview(bytearray(1) * (min(expected, MOST_BYTES) + 2 * READ_BYTES))
        self._used = 0
        self._pieces: deque[tuple[Recorded, float, int, int]] = deque()
        self.unserved = 0
        self.until = (0.0, 0.0)
        """When the last bytes arrived, as ``perf_counter`` and ``process_time`` values."""

    def add(self, connection: Recorded) -> None:
        self._generator.add(connection, partial(self._record, connection))

    def _record(self, connection: Recorded) -> None:
        if self._used + READ_BYTES > len(self._space):
            self._replay(len(self._pieces))
        begin = self._used
        try:
            size = connection.socket.recv_into(self._space[begin:], READ_BYTES)
        except OSError as error:
            raise connection.broken(error) from None
        if not size:
            self._replay(len(self._pieces))
            raise connection.broken("the server closed it")
        self._used = begin + size
        self._pieces.append((connection, time.perf_counter(), begin, self._used))
        if 0 < connection.missing <= size:
            self.unserved -= 1
        connection.missing -= size

    def _replay(self, pieces: int) -> None:
        for _ in range(min(pieces, len(self._pieces))):
            connection, connection.arrival, begin, end = self._pieces.popleft()
            connection.feed(self._space[begin:end])
        if not self._pieces:
            self._used = 0

    def finish(self, is_done: Callable[[], object]) -> None:
        """Record and replay until everything is parsed and ``is_done`` returns true."""
        while self._pieces or not is_done():
            if not self._pieces:
                self._generator.wait()
            self.until = time.perf_counter(), time.process_time()
            while self._generator.poll(QUIET):
                self.until = time.perf_counter(), time.process_time()
            while self._pieces and not self._generator.poll(0):
                self._replay(20)


class Watcher(Recorded):
    """A watch that records the times of its events. ``status`` is set when the server closes it.

    Without a ``path``, it only connects.
    """

    def __init__(self, endpoint: ApiEndpoint, path: str = "") -> None:
        super().__init__(endpoint)
        self.is_open = False
        self.arrivals: list[float] = []
        self.additions: list[float] = []
        self.last = b""
        self._rest = b""
        if path:
            self.open(endpoint.request("GET", path))

    def open(self, request: bytes) -> None:
        self.send(request)
        while not self.is_open:
            self.receive()

    def on_headers_complete(self) -> None:
        self.is_open = self._parser.get_status_code() == 200

    def on_body(self, data: bytes) -> None:
        *events, self._rest = (self._rest + data).split(b"\n") if self.is_open else (data, b"")
        for self.last in events:
            if self.last.startswith(ADDED):
                self.additions.append(self.arrival)
            elif not self.last.startswith(MODIFIED):
                self.body.append(self.last)
            self.arrivals.append(self.arrival)

    def feed(self, data: bytes | memoryview) -> None:
        super().feed(data)
        if self.status:
            self.check()
        if self.is_open and self.body:
            raise self.broken(f"a watch failed: {self.body[0][:300].decode(errors='replace')}")


class Watchers:
    """``count`` watches of a namespace's pods. ``pod`` names an existing pod. ``events`` is the maximum per phase."""

    def __init__(self, generator: Generator, target: Target, pod: str, count: int, events: int) -> None:
        self._generator, self._target, self._path = generator, target, f"{target.pods}/{pod}"
        endpoint = target.endpoint
        self._size = len(json.dumps(endpoint.call("GET", self._path), separators=(",", ":")))
        self._recording = Recording(generator, count * events * (self._size + 400))
        version = endpoint.call("GET", f"{target.pods}?limit=1")["metadata"]["resourceVersion"]
        paths = [f"{target.pods}?watch=1&resourceVersion={version}"] * count
        with ThreadPoolExecutor(2) as threads:  # so that both ends work on the TLS handshakes at once
            self._all = list(threads.map(partial(Watcher, endpoint), paths))
        for watcher in self._all:
            self._recording.add(watcher)

    def single_writes(self, patches: int) -> Sample:
        """Patch the pod repeatedly, each time after all watchers have the event. Latency is that of the last watcher."""
        generator, recording, endpoint = self._generator, self._recording, self._target.endpoint
        bodies = [{"metadata": {"annotations": {"turn": f"turn-{number}"}}} for number in range(patches)]
        requests = [endpoint.request("PATCH", self._path, body, MERGE_PATCH) for body in bodies]
        writer = Caller(generator, endpoint, lambda caller: caller.connection.check())
        sent, last = [], b'"turn-%d"' % (patches - 1)
        for watcher in self._all:
            watcher.arrivals.clear()
        generator.start_clock()
        for request in requests:
            recording.unserved = len(self._all)
            for watcher in self._all:
                watcher.missing = (
                    self._size * 9 // 10
                )  # this only sets the pace; the events have their own times
            sent.append(time.perf_counter())
            writer.send(request, sent[-1])
            while recording.unserved or not writer.connection.status:
                generator.wait()
        recording.finish(lambda: all(each.status or last in each.last for each in self._all))
        if wrong := [len(each.arrivals) for each in self._all if len(each.arrivals) != patches]:
            raise BenchmarkError(f"a watcher had {wrong[0]} events for {patches} patches")
        arrivals = zip(*(watcher.arrivals for watcher in self._all), strict=True)
        latencies = [max(times) - begin for begin, times in zip(sent, arrivals, strict=True)]
        return generator.sample(patches, latencies, recording.until)

    def burst(self, pods: int, connections: int) -> tuple[Sample, float]:
        """Create pods as fast as possible. Also returns the creates per second.

        The sample counts all events until the last watcher has the last pod. A server may close a watch that falls
        behind, and its events count until then.
        """
        generator, watchers = self._generator, self._all
        loop = ClosedLoop(generator, self._target.endpoint, self._target.creates("burst", pods), connections)
        generator.start_clock()
        loop.start()
        self._recording.finish(
            lambda: not loop.left and all(each.status or len(each.additions) >= pods for each in watchers)
        )
        if wrong := [len(each.additions) for each in watchers if len(each.additions) > pods]:
            raise BenchmarkError(f"a watcher had {wrong[0]} new pods instead of {pods}")
        sample = generator.sample(0, loop.latencies, self._recording.until)
        sample.dropped = sum(len(each.additions) < pods for each in watchers)
        begin, end = generator.began, max(arrival for each in watchers for arrival in each.additions[-1:])
        sample.count = sum(begin < arrival <= end for each in watchers for arrival in each.arrivals)
        sample.seconds = end - begin
        return sample, pods / (loop.ended - begin)


class _List(msgspec.Struct):
    items: list[msgspec.Raw]


def whole_list(target: Target, items: int, media: str = JSON) -> Sample:
    """Times one list of all pods, from the request to the last byte. The list must have ``items`` pods."""
    endpoint, collection = target.endpoint, target.pods
    with Generator(target.pids) as generator:
        recording, connection = Recording(generator, items * 6_000), Recorded(endpoint)
        recording.add(connection)
        generator.start_clock()
        connection.send(endpoint.request("GET", collection, content_type=media))
        recording.finish(lambda: connection.status)
        sample = generator.sample(1, [connection.arrival - generator.began], recording.until)
    connection.check()
    body = b"".join(connection.body)
    if media == JSON:
        found = len(msgspec.json.decode(body, type=_List).items)
    else:
        # Field 2 of the envelope is the list, and field 2 of that is an item.
        found = sum(
            number == 2 for number, _ in iter_fields(dict(iter_fields(body.removeprefix(b"k8s\0")))[2])
        )
    if found != items:
        raise BenchmarkError(f"a list had {found} pods instead of {items}")
    return sample
