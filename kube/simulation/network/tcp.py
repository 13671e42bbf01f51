"""Non-blocking TCP sockets in memory, with the methods that asyncio calls. Errors and timeouts are those of Linux.

A connection is two ``ConnectedSocket``s that point at each other. Each has a queue of sent segments (data, FIN or
RST) with their times of arrival, and one timer for the first. There are no sequence numbers or acknowledgements: the
queue keeps the order, and reading opens the sender's window at once.

Loss is decided when a segment arrives. If the path is cut then, the whole queue waits and is retried with Linux's
backoff, until it gets through or the sender fails with ETIMEDOUT. A host that loses power sends nothing, so its peer
notices only by sending data or a keepalive probe. No descriptor is real, so ``ReadinessWatcher`` stands in for the selector.
"""

import asyncio
import errno
import math
import os
import socket
import sys
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextvars import Context
from enum import Enum
from typing import Any, Final, NamedTuple, Protocol

from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.simulation.network import options
from kube.simulation.network.findings import Findings
from kube.simulation.network.hosts import Address, SimulatedHost, SimulatedProcess
from kube.simulation.network.timeline import DeliveryTimeline

WINDOW_BYTES: Final = 256 * 1024
"""The most data that a socket can have sent and its peer has not read."""
_FIRST_RETRANSMISSION_SECONDS: Final = 0.2
_MAX_RETRANSMISSION_SECONDS: Final = 120.0
_MAX_RETRANSMISSIONS: Final = 15
"""Linux's ``tcp_retries2``, which amounts to 924.6 seconds."""
_PEEK: Final = int(socket.MSG_PEEK)
"""Operations on the enum would be slow."""


class PacketLostError(Exception):
    """A packet does not reach its destination, and the sender is not notified. The message says why."""


def build_os_error(number: int, reason: str = "") -> OSError:
    # Windows' C library has no messages for socket errors.
    message = errno.errorcode[number] if os.name == "nt" else os.strerror(number)
    return OSError(number, f"{message}: {reason}" if reason else message)


class Kernel(Protocol):
    """The state that all sockets of an event loop share."""

    loop: asyncio.AbstractEventLoop
    context: Context
    """The context of the network's own timers, which must outlive the process that started them."""
    sockets: dict[int, MemorySocket]
    findings: Findings

    def allocate_descriptor(self) -> int: ...


class TcpPath(NamedTuple):
    """What both ends of a connection share."""

    name: str
    latency: float
    get_delay: Callable[[SimulatedHost, SimulatedHost], float]
    """Returns the seconds that faults add to the latency. Raises PacketLostError."""
    timeline: DeliveryTimeline | None

    def report(self, problem: str) -> None:
        if self.timeline is not None:
            self.timeline.record_failure(f"{self.name}: {problem}")


class ReadinessWatcher:
    """Calls a reader or writer callback in each loop iteration while its socket is ready, as a selector does."""

    __slots__ = ("_is_ready", "_is_scheduled", "_kernel", "callback")

    def __init__(self, kernel: Kernel, is_ready: Callable[[], bool]) -> None:
        self.callback: tuple[Context, Callable[..., object], tuple[Any, ...]] | None = None
        self._kernel = kernel
        self._is_ready = is_ready
        self._is_scheduled = False

    def schedule(self) -> None:
        if self.callback is not None and not self._is_scheduled and self._is_ready():
            self._is_scheduled = True
            context = self.callback[0]
            self._kernel.loop.call_soon(self._run, context, context=context)

    def _run(self, context: Context) -> None:
        self._is_scheduled = False
        if self.callback is not None and self.callback[0] is context and self._is_ready():
            self.callback[1](*self.callback[2])
        self.schedule()


class MemorySocket:
    family = socket.AF_INET
    type = socket.SOCK_STREAM
    proto = socket.IPPROTO_TCP

    def __init__(self, kernel: Kernel, process: SimulatedProcess, address: Address) -> None:
        self.process = process
        self.is_closed = False
        self.reader = ReadinessWatcher(kernel, self.is_readable)
        self.writer = ReadinessWatcher(kernel, self.is_writable)
        self._kernel = kernel
        self._address = address
        self.options: dict[options.Option, int | bytes] = dict(options.DEFAULTS)
        self._descriptor = kernel.allocate_descriptor()
        kernel.sockets[self._descriptor] = self
        process.sockets[self] = None

    def is_readable(self) -> bool:
        return False

    def is_writable(self) -> bool:
        return False

    def fileno(self) -> int:
        return self._descriptor

    def getsockname(self) -> Address:
        return self._address

    def getpeername(self) -> Address:
        raise build_os_error(errno.ENOTCONN)

    def setblocking(self, flag: bool) -> None:
        """Does nothing, because these sockets never block."""

    def setsockopt(self, level: int, option: int, value: int | bytes) -> None:
        options.check_option((level, option), self._kernel.findings)
        if isinstance(value, bytes) and (level, option) in options.DEFAULTS:
            value = int.from_bytes(value, sys.byteorder)
        self.set_options({(level, option): value})

    def set_options(self, values: Mapping[options.Option, int | bytes]) -> None:
        self.options.update(values)

    def getsockopt(self, level: int, option: int, *_: int) -> int | bytes:
        return self.options.get((level, option), 0)

    def close(self) -> None:
        self.is_closed = True
        self.reader.callback = self.writer.callback = None
        self._kernel.sockets.pop(self._descriptor, None)
        self.process.sockets.pop(self, None)

    def close_with_process(self, *, is_killed: bool) -> None:  # noqa: ARG002  # for subclasses
        self.close()


class _Flag(Enum):
    FIN = 1
    RST = 2


class ConnectedSocket(MemorySocket):
    """One end of a connection."""

    def __init__(
        self,
        kernel: Kernel,
        process: SimulatedProcess,
        addresses: tuple[Address, Address],
        path: TcpPath,
        client: ConnectedSocket | None = None,
    ) -> None:
        """``addresses`` are the local and the remote address. The server's end is given the ``client``."""
        super().__init__(kernel, process, addresses[0])
        self._peer_address = addresses[1]
        self._path = path
        self._peer = client or self
        self._peer._peer = self  # noqa: SLF001  # the same class
        self._is_server = client is not None
        self._received: list[bytes] = []
        self._in_flight: deque[tuple[float, bytes | _Flag]] = deque()
        """The segments that were sent, with their times of arrival. A timer runs while there are any."""
        self._retransmissions = 0
        self._last_heard = kernel.loop.time()
        self._first_loss = 0.0
        self._keepalive: asyncio.TimerHandle | None = None
        self.window = WINDOW_BYTES
        self._has_sent_fin = False
        self._has_received_fin = False
        self.is_broken = False
        self._error = 0
        """The error that the next call raises, like SO_ERROR."""
        self._is_reply_pending = False
        """Whether the last data that this end has seen came from the client."""
        self._close_reason = f"{process.host} had closed the connection"

    def getpeername(self) -> Address:
        return self._peer_address

    def is_readable(self) -> bool:
        return bool(self._received) or self._has_received_fin or self.is_broken

    def is_writable(self) -> bool:
        return self.window > 0 or self.is_broken

    def recv(self, size: int, flags: int = 0) -> bytes:
        if self._received:
            data = b"".join(self._received)
            if flags & _PEEK:
                return data[:size]
            self._received.clear()
            if len(data) > size:
                self._received.append(data[size:])
                data = data[:size]
            self._peer.open_window(len(data))
            return data
        if not self.is_readable():
            raise BlockingIOError
        if self._error and not self._has_received_fin:
            raise self._take_error()
        return b""

    def recv_into(self, buffer: bytearray | memoryview) -> int:
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def send(self, data: bytes | bytearray | memoryview) -> int:
        if CURRENT_PROCESS.get() not in (self.process, None):
            self._kernel.findings.note_shared_connection()
        if self.is_broken or self._has_sent_fin:
            raise self._take_error()
        if not self.window:
            raise BlockingIOError
        segment = bytes(data[: self.window])[: self.window]  # a view's items may be wider than a byte
        self.window -= len(segment)
        self._is_reply_pending = not self._is_server
        self._transmit(segment)
        return len(segment)

    def sendmsg(self, buffers: Iterable[bytes | memoryview]) -> int:
        data = bytearray()
        for each in buffers:
            data += each[: max(self.window - len(data), 0)]
        return self.send(data)

    def shutdown(self, how: int) -> None:
        if self._is_finished:
            raise build_os_error(errno.ENOTCONN)
        if how != socket.SHUT_RD and not self._has_sent_fin:
            self._has_sent_fin = True
            self._transmit(_Flag.FIN)

    def close(self) -> None:
        if self.is_closed:
            return
        host = self.process.host
        self._stop_keepalive()
        if self._received:
            self.reset(f"{host} closed the connection with unread data")
        elif _is_zero_linger(self.getsockopt(socket.SOL_SOCKET, socket.SO_LINGER)):
            self.reset(f"{host} aborted the connection")
        elif not self._is_finished:
            # The last message to a database says goodbye, and has no reply.
            is_goodbye = self._peer.process.host.get_real_server() is not None
            if self._is_reply_pending and not self._has_received_fin and not is_goodbye:
                when = "without a reply" if self._is_server else "before it got a reply"
                self._path.report(f"{host} closed the connection {when}")
            self.shutdown(socket.SHUT_WR)
        super().close()

    def close_with_process(self, *, is_killed: bool) -> None:
        host = self.process.host
        if not host.has_power:
            self.is_broken = True
            self._close_reason = f"node {host.node} has restarted"
            if self._is_server and self._is_reply_pending:
                self._path.report(f"no reply will come, because node {host.node} is down")
        elif is_killed:
            self.reset(f"{self.process.name} was killed")
        else:
            self._close_reason = f"{self.process.name} had exited"
        self.close()

    def reset(self, reason: str) -> None:
        """Closes the socket, so that its peer gets a reset. ``reason`` goes into the timeline."""
        if not self._is_finished:
            self._close_reason = reason
            self.is_broken = True
            self._transmit(_Flag.RST)
        super().close()

    @property
    def _is_finished(self) -> bool:
        return self.is_broken or (self._has_sent_fin and self._has_received_fin)

    def _take_error(self) -> OSError:
        number = self._error or errno.EPIPE
        self._error = 0
        return build_os_error(number)

    def _fail(self, error: int, problem: str) -> None:
        if self._is_finished or self.is_closed:
            return
        self.is_broken = True
        self._error = error
        self._path.report(problem)
        self.reader.schedule()
        self.writer.schedule()

    # Keepalive

    def set_options(self, values: Mapping[options.Option, int | bytes]) -> None:
        super().set_options(values)
        if not values.keys().isdisjoint(options.DEFAULTS):
            self._stop_keepalive()
            # A probe within a host can't be lost, and its timer would hide a deadlock.
            if self.options[options.KEEPALIVE] and self._peer.process.host is not self.process.host:
                self._probe_at(self._last_heard + int(self.options[options.KEEP_IDLE]), 0)

    def _stop_keepalive(self) -> None:
        if self._keepalive is not None:
            self._keepalive.cancel()

    def _probe_at(self, time: float, lost: int) -> None:
        self._keepalive = self._kernel.loop.call_at(
            time, self._probe, time, lost, context=self._kernel.context
        )

    def _probe(self, now: float, lost: int) -> None:
        """``lost`` is the number of earlier probes without a response."""
        if self.is_closed or self._is_finished:
            return
        idle = max(int(self.options[options.KEEP_IDLE]), 1)
        if self._in_flight:  # then retransmissions decide
            self._last_heard = now
        if now < self._last_heard + idle:
            self._probe_at(self._last_heard + idle, 0)
            return
        is_exhausted = lost >= int(self.options[options.KEEP_COUNT])
        if self._user_timeout:
            is_exhausted = now >= self._last_heard + self._user_timeout
        if lost and is_exhausted:
            self._fail(errno.ETIMEDOUT, f"timed out, because {lost} keepalive probes were lost")
            return
        try:
            self._path.get_delay(self.process.host, self._peer.process.host)
        except PacketLostError:
            self._probe_at(now + int(self.options[options.KEEP_INTERVAL]), lost + 1)
            return
        if self._peer.is_broken:
            self._fail(errno.ECONNRESET, "reset, because a keepalive probe found that the peer is gone")
        self._last_heard = now
        self._probe_at(now + idle, 0)

    @property
    def _user_timeout(self) -> float:
        return int(self.options[options.USER_TIMEOUT]) / 1000

    # The wire

    def _transmit(self, segment: bytes | _Flag) -> None:
        path, kernel = self._path, self._kernel
        try:
            delay = path.get_delay(self.process.host, self._peer.process.host)
        except PacketLostError:
            delay = 0.0  # whether the segment is lost is decided when it arrives
        arrival = kernel.loop.time() + path.latency + delay
        if not self._in_flight:
            kernel.loop.call_at(arrival, self._deliver, arrival, context=kernel.context)
        self._in_flight.append((arrival, segment))

    def _deliver(self, now: float) -> None:
        peer, in_flight = self._peer, self._in_flight
        try:
            self._path.get_delay(self.process.host, peer.process.host)
        except PacketLostError as loss:
            self._retransmit(now, str(loss))
            return
        self._retransmissions = 0
        self._last_heard = peer._last_heard = now  # noqa: SLF001  # the same class
        while in_flight and in_flight[0][0] <= now:
            peer.receive_segment(in_flight.popleft()[1], self._close_reason)
        if in_flight:
            self._deliver_at(in_flight[0][0])
        peer.reader.schedule()

    def _deliver_at(self, time: float) -> None:
        self._kernel.loop.call_at(time, self._deliver, time, context=self._kernel.context)

    def _retransmit(self, now: float, reason: str) -> None:
        if not self._retransmissions:
            self._first_loss = now
        deadline = self._first_loss + (self._user_timeout or math.inf)
        is_exhausted = now >= deadline if self._user_timeout else self._retransmissions > _MAX_RETRANSMISSIONS
        if is_exhausted or not self.process.host.has_power:
            self._in_flight.clear()
            self._retransmissions = 0
            self._fail(errno.ETIMEDOUT, f"timed out, because {reason}")
            return
        if not self._retransmissions and isinstance(self._in_flight[0][1], bytes):
            self._path.report(f"data is lost, because {reason}")
        wait = min(_FIRST_RETRANSMISSION_SECONDS * 2**self._retransmissions, _MAX_RETRANSMISSION_SECONDS)
        self._retransmissions += 1
        self._deliver_at(min(now + wait, deadline))

    def receive_segment(self, segment: bytes | _Flag, reset_reason: str) -> None:
        if not isinstance(segment, bytes):
            if segment is _Flag.FIN:
                self._has_received_fin = True
            else:
                error = errno.EPIPE if self._has_received_fin else errno.ECONNRESET
                self._fail(error, f"reset, because {reset_reason}")
        elif self.is_closed or self.is_broken:
            if self._is_server and not self.is_broken:
                self._path.report(f"data arrived after {self._close_reason}")
            self.is_broken = True
            self._transmit(_Flag.RST)
        else:
            self._received.append(segment)
            self._is_reply_pending = self._is_server

    def open_window(self, size: int) -> None:
        self.window += size
        self.writer.schedule()


def _is_zero_linger(value: int | bytes) -> bool:
    """Reads a ``struct linger``. The size of its two fields depends on the platform."""
    if isinstance(value, int):
        return False
    middle = len(value) // 2
    return any(value[:middle]) and not any(value[middle:])


class ListeningSocket(MemorySocket):
    def __init__(
        self, kernel: Kernel, process: SimulatedProcess, address: Address, on_close: Callable[[], object]
    ) -> None:
        super().__init__(kernel, process, address)
        self.is_listening = False
        self._on_close = on_close
        self._backlog: deque[ConnectedSocket] = deque()

    def listen(self, _backlog: int) -> None:
        self.is_listening = True

    def is_readable(self) -> bool:
        return bool(self._backlog)

    def enqueue(self, connection: ConnectedSocket) -> None:
        connection.set_options(self.options)
        self._backlog.append(connection)
        self.reader.schedule()

    def accept(self) -> tuple[ConnectedSocket, Address]:
        if not self._backlog:
            raise BlockingIOError
        connection = self._backlog.popleft()
        return connection, connection.getpeername()

    def close(self) -> None:
        super().close()
        self._on_close()
        while self._backlog:
            self._backlog.popleft().reset(f"{self.process.host} stopped listening")
