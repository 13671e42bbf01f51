"""The servers' processor time for the same work over HTTP/1.1 and HTTP/2, by turns, for `kube bench versus`.

Like Go's client, the load generator compresses its headers, and opens an HTTP/2 connection for each 100 streams.
"""

import asyncio
import json
import os
import ssl
import subprocess
from abc import ABC, abstractmethod
from argparse import Namespace
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median
from typing import Any, cast
from urllib.parse import urlsplit

import hpack
from httptools import HttpResponseParser

from benchmarks.apiserver.servers import Kubernetes
from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError
from benchmarks.store import http2
from kube.bench.http.connection import TIMEOUT
from kube.bench.processes import processor_seconds

PROTOCOLS = {"HTTP/1.1": "http/1.1", "HTTP/2": "h2"}
_TURNS = 5
_STREAMS = 100
_MANAGER_SECONDS = 6.0
"""A controller manager has filled its caches by then."""
_TICK_SECONDS = 0.01
"""The longest interval between the kernel's timer ticks."""


@dataclass
class _Response:
    has_started: asyncio.Future[int] = field(default_factory=asyncio.Future)
    has_ended: asyncio.Future[None] = field(default_factory=asyncio.Future)
    lines: int = 0


class _Client(asyncio.Protocol, ABC):
    def __init__(self, headers: Sequence[tuple[str, str]]) -> None:
        self._headers = headers

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    @abstractmethod
    def send(self, method: str, path: str, body: bytes = b"") -> _Response: ...

    async def call(self, method: str, path: str, body: Any = None) -> None:
        response = self.send(method, path, b"" if body is None else json.dumps(body).encode())
        await response.has_ended
        if (status := response.has_started.result()) >= 300:
            raise BenchmarkError(f"{method} {path} got the status {status}")

    def _list_headers(self, method: str, body: bytes) -> list[tuple[str, str]]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return [
            *self._headers,
            *((("content-type", kind), ("content-length", str(len(body)))) if body else ()),
        ]


class _Http1Client(_Client):
    def send(self, method: str, path: str, body: bytes = b"") -> _Response:
        self._response, self._parser = _Response(), HttpResponseParser(self)
        lines = "".join(f"{name}: {value}\r\n" for name, value in self._list_headers(method, body))
        self.transport.write(f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{lines}\r\n".encode() + body)
        return self._response

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def on_headers_complete(self) -> None:
        self._response.has_started.set_result(self._parser.get_status_code())

    def on_body(self, data: bytes) -> None:
        self._response.lines += data.count(b"\n")

    def on_message_complete(self) -> None:
        self._response.has_ended.set_result(None)


class _Http2Client(_Client):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._encoder, self._decoder = hpack.Encoder(), hpack.Decoder()
        self._responses: dict[int, _Response] = {}
        self._buffer, self._received = b"", 0
        settings = http2.frame(http2.SETTINGS, 0, 0, b"\0\4" + http2.MAX_WINDOW.to_bytes(4))
        self.transport.write(http2.PREFACE + settings)
        self._give_credit(1 << 30)

    def _give_credit(self, size: int) -> None:
        self.transport.write(http2.frame(http2.WINDOW_UPDATE, 0, 0, size.to_bytes(4)))

    def send(self, method: str, path: str, body: bytes = b"") -> _Response:
        stream = 2 * len(self._responses) + 1
        first = {":authority": "localhost", ":method": method, ":path": path, ":scheme": "https"}
        block = self._encoder.encode([*first.items(), *self._list_headers(method, body)])
        data = http2.frame(
            http2.HEADERS, http2.END_HEADERS | (0 if body else http2.END_STREAM), stream, block
        )
        self.transport.write(
            data + (http2.frame(http2.DATA, http2.END_STREAM, stream, body) if body else b"")
        )
        return self._responses.setdefault(stream, _Response())

    def data_received(self, data: bytes) -> None:
        data, start = self._buffer + data, 0
        while (end := start + 9 + int.from_bytes(data[start : start + 3])) <= len(data):
            stream = int.from_bytes(data[start + 5 : start + 9])
            self._on_frame(data[start + 3], data[start + 4], stream, data[start + 9 : end])
            start = end
        self._buffer = data[start:]

    def _on_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == http2.SETTINGS and not flags & http2.ACK:
            self.transport.write(http2.frame(http2.SETTINGS, http2.ACK, 0, b""))
        elif kind == http2.HEADERS:
            self._responses[stream].has_started.set_result(int(self._decoder.decode(payload)[0][1]))
        elif kind == http2.DATA:
            self._responses[stream].lines += payload.count(b"\n")
            self._received += len(payload)
            if self._received > http2.REPLENISH:
                self._give_credit(self._received)
                self._received = 0
        if kind in (http2.HEADERS, http2.DATA) and flags & http2.END_STREAM:
            self._responses[stream].has_ended.set_result(None)


@asynccontextmanager
async def _connect(target: Target, protocol: str, count: int) -> AsyncIterator[list[_Client]]:
    """Yields a client for each of ``count`` concurrent requests."""
    context = ssl._create_unverified_context()  # noqa: SLF001  # the benchmark has started the server
    context.set_alpn_protocols([protocol])
    url, headers = (
        urlsplit(target.endpoint.url),
        [(name.lower(), value) for name, value in target.endpoint.headers],
    )
    kind, streams = (_Http2Client, _STREAMS) if protocol == "h2" else (_Http1Client, 1)
    clients: list[_Client] = []
    async with AsyncExitStack() as stack:
        while len(clients) < count:
            transport, client = await asyncio.get_running_loop().create_connection(
                lambda: kind(headers), url.hostname or "", url.port or 443, ssl=context
            )
            stack.callback(transport.abort)
            if transport.get_extra_info("ssl_object").selected_alpn_protocol() != protocol:
                raise BenchmarkError(f"the server does not offer {protocol}")
            await client.call("GET", "/version")
            clients += [client] * streams
        yield clients[:count]


async def _read_processor_seconds(target: Target) -> float:
    # The kernel counts a running thread's time only at a tick, so the last request could seem to cost nothing.
    await asyncio.sleep(_TICK_SECONDS)
    return processor_seconds(target.pids)


async def _send(target: Target, protocol: str, workers: int, requests: list[tuple[Any, ...]]) -> float:
    """Returns the processor seconds for each request."""
    remaining = iter(requests)

    async def work(client: _Client) -> None:
        for request in remaining:
            await client.call(*request)

    async with _connect(target, protocol, workers) as clients:
        before = await _read_processor_seconds(target)
        await asyncio.gather(*map(work, clients))
        return (await _read_processor_seconds(target) - before) / len(requests)


async def _write_to_watches(target: Target, protocol: str, count: int, writes: int) -> float:
    async def wait_for_lines(lines: int) -> None:
        while any(each.lines < lines for each in watches):  # noqa: ASYNC110  # only the server's time counts
            await asyncio.sleep(0.001)

    async with _connect(target, protocol, count) as clients, _connect(target, protocol, 1) as (writer,):
        watches = [
            each.send("GET", f"{target.pods}?watch=1&fieldSelector=metadata.name%3Dfirst-0")
            for each in clients
        ]
        await wait_for_lines(1)
        before = await _read_processor_seconds(target)
        for number in range(writes):
            patch = {"metadata": {"annotations": {"write": os.urandom(6).hex()}}}
            await writer.call("PATCH", f"{target.pods}/first-0", patch)
            await wait_for_lines(number + 2)
        return (await _read_processor_seconds(target) - before) / writes


async def _start_manager(target: Target, protocol: str, program: Path, kubeconfig: Path) -> float:
    environment = os.environ | ({} if protocol == "h2" else {"DISABLE_HTTP2": "true"})
    flags = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=5000"]
    # The kubeconfig has no CA, so this controller and the cluster's own would overwrite each other without end.
    flags.append("--controllers=*,-root-ca-certificate-publisher-controller")
    before = processor_seconds(target.pids)
    manager = await asyncio.create_subprocess_exec(
        program, *flags, env=environment, stderr=subprocess.DEVNULL
    )
    try:
        await asyncio.sleep(_MANAGER_SECONDS)
        if manager.returncode is not None:
            raise BenchmarkError(f"{program} has ended with the status {manager.returncode}")
        return processor_seconds(target.pids) - before
    finally:
        if manager.returncode is None:
            manager.kill()
        await manager.wait()


def compare_protocols(
    target: Target, kubeconfig: Path, options: Namespace, wait_until_idle: Callable[[], None]
) -> Iterator[tuple[str, dict[str, float], float]]:
    """Yields each kind of work, its median processor seconds by protocol, and the median of the turns' ratios."""

    def measure(work: str, run: Callable[[str], Awaitable[float]]) -> tuple[str, dict[str, float], float]:
        samples: dict[str, list[float]] = {name: [] for name in PROTOCOLS}
        for turn in range(_TURNS):
            for name in sorted(PROTOCOLS, reverse=bool(turn % 2)):
                wait_until_idle()
                samples[name].append(asyncio.run(asyncio.wait_for(run(PROTOCOLS[name]), TIMEOUT)))
        ratio = median(new / old for old, new in zip(*samples.values(), strict=True))
        return work, {name: median(each) for name, each in samples.items()}, ratio

    def create(protocol: str) -> Awaitable[float]:
        names = (f"new-{os.urandom(6).hex()}" for _ in range(max(1, pods // 4)))
        return _send(target, protocol, 64, [("POST", target.pods, target.pod(name)) for name in names])

    if options.kubernetes is not None:  # first, because the manager lists all pods
        manager = Kubernetes.find(options.kubernetes, options.etcd).folder / "kube-controller-manager"
        yield measure(
            "a controller manager's start", lambda each: _start_manager(target, each, manager, kubeconfig)
        )
    target = replace(target, namespace="protocols")
    target.create_namespace()
    pods, count = max(1, options.pods // 7), options.watchers
    target.fill("first", pods)
    gets = [("GET", f"{target.pods}/first-{number % pods}") for number in range(max(1, options.gets // 5))]
    writes = max(1, options.patches // 5)
    yield measure(
        f"one write to {count:,} watches", lambda each: _write_to_watches(target, each, count, writes)
    )
    yield measure("a single GET", lambda each: _send(target, each, 1, gets))
    yield measure("GETs, 64 at a time", lambda each: _send(target, each, 64, gets))
    yield measure(f"LIST {pods:,} pods", lambda each: _send(target, each, 1, [("GET", target.pods)] * 10))
    yield measure("creates, 64 at a time", create)
