"""Relays in-memory connections to the real servers that image rules name.

After a request, virtual time first stands still. If no reply comes, it runs for a while at the speed of real time,
because the server may be waiting for another client or for its own clock. Real time here is that of a ``ServerClock``,
which stops while a server is busy.
"""

import errno
import math
import re
import selectors
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from kube.simulation.network.hosts import Address
from kube.simulation.network.server_clock import SAMPLE_SECONDS, ServerClock
from kube.simulation.network.tcp import WINDOW_BYTES, ConnectedSocket, Kernel, build_os_error
from kube.simulation.scope import use_real_functions

STANDSTILL_SECONDS: Final = 5.0
"""The real time for which the clock waits for a reply. It shrinks on a connection whose requests get none."""
_MIN_STANDSTILL_SECONDS: Final = 0.1
_CONTENDED_STANDSTILL_SECONDS: Final = 0.02
"""The standstill while other connections are in use. One may hold a lock, and the server's timeouts keep running."""
_PACED_SECONDS: Final = 30.0
"""How long after that the clock stays with real time."""
_SETTLING_SECONDS: Final = 2.0
_SETTLING_SPEED: Final = 5.0
"""More data may follow a reply, so the clock runs only this many times as fast as real time for a moment."""
_GREETING_SECONDS: Final = 0.05
"""A new client that is silent for this much virtual time waits for the server to speak first."""
_CONNECT_SECONDS: Final = 30.0
_BLOCKING_REDIS_COMMAND: Final = re.compile(
    rb"\*\d+\r\n\$\d+\r\n(B[LRZ]M?(POP|MOVE)|XREAD.*\r\nBLOCK\r\n)", re.IGNORECASE | re.DOTALL
)
"""Workers send these all the time, and the server is meant to hold back the reply."""
_Selector: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)


class _Relay:
    """The server's end of an in-memory connection, and the real connection behind it."""

    def __init__(
        self, kernel: Kernel, clock: ServerClock, inner: ConnectedSocket, real: socket.socket
    ) -> None:
        self.inner = inner
        self.real = real
        self.has_client_begun: bool | None = None
        """Whether the first data came from the client."""
        self._clock = clock
        self._now = kernel.loop.time
        self._standstill = STANDSTILL_SECONDS
        self._unsent = b""
        self._has_client_finished = False
        self._has_server_finished = False
        self._is_reply_due = False
        self._limit_clock(0.0, 0.0)

    def _limit_clock(self, standstill: float, duration: float, speed: float = 1.0) -> None:
        self._real_start = self._clock.now + standstill
        self._virtual_start = self._now()
        self._duration = duration
        self._speed = speed

    def expect_greeting(self) -> None:
        self._limit_clock(self._standstill, 0.0)
        self._virtual_start += _GREETING_SECONDS

    def end_standstill(self) -> None:
        if self._is_reply_due:
            self._real_start = min(self._real_start, self._clock.now)

    def get_time_limit(self) -> float:
        """Returns the virtual time that the clock may have reached by now."""
        elapsed = (self._clock.now - self._real_start) * self._speed
        if elapsed >= self._duration or not self.events:
            return math.inf
        return self._virtual_start + max(elapsed, 0.0)

    def get_wait(self, target: float) -> float:
        """Returns the real seconds until the clock may reach ``target``."""
        if target <= self.get_time_limit():
            return 0.0
        span = min(target - self._virtual_start, self._duration)
        return self._real_start + span / self._speed - self._clock.now

    @property
    def events(self) -> int:
        events = selectors.EVENT_WRITE if self._unsent else 0
        if self.inner.window and not self._has_server_finished:
            events |= selectors.EVENT_READ
        return events

    @property
    def has_request(self) -> bool:
        return self.inner.is_readable() and not self._unsent and not self._has_client_finished

    def transfer(self, *, is_server_ready: bool) -> None:
        try:
            with suppress(BlockingIOError):
                self._forward_requests()
            if is_server_ready and self.events & selectors.EVENT_READ:
                with suppress(BlockingIOError):
                    self._forward_reply()
        except OSError as error:
            self.inner.reset(f"the connection to the real server failed: {error}")
        if self._has_client_finished and self._has_server_finished:
            self.inner.close()

    def _forward_requests(self) -> None:
        while self._unsent or self.has_request:
            self._unsent = self._unsent or self.inner.recv(WINDOW_BYTES)
            if self._unsent:
                self._expect_reply()
                self._unsent = self._unsent[self.real.send(self._unsent) :]
            else:
                self._has_client_finished = True
                self.real.shutdown(socket.SHUT_WR)

    def _expect_reply(self) -> None:
        self._shorten_standstill_if_missed()
        if self.has_client_begun is None:
            self.has_client_begun = True
        self._is_reply_due = not _BLOCKING_REDIS_COMMAND.match(self._unsent)
        self._limit_clock(self._standstill if self._is_reply_due else 0.0, _PACED_SECONDS)

    def _shorten_standstill_if_missed(self) -> None:
        if self._is_reply_due and self._now() > self._virtual_start:
            self._standstill = max(self._standstill / 4, _MIN_STANDSTILL_SECONDS)
        self._is_reply_due = False

    def _forward_reply(self) -> None:
        if data := self.real.recv(self.inner.window):
            self.inner.send(data)
            self.has_client_begun = bool(self.has_client_begun)
            self._shorten_standstill_if_missed()
            self._limit_clock(0.0, _SETTLING_SECONDS, _SETTLING_SPEED)
        else:
            self._has_server_finished = True
            self.inner.shutdown(socket.SHUT_WR)


class RealServers:
    def __init__(self, kernel: Kernel) -> None:
        self.used: dict[Address, bool] = {}
        """The servers that were reached, and whether each may speak before its client."""
        self.relays: dict[_Relay, Address] = {}
        self._kernel = kernel
        self._clock = ServerClock(kernel.findings)

    def connect(self, address: Address) -> socket.socket:
        """Raises OSError."""
        with use_real_functions():
            try:
                real = socket.create_connection(address, _CONNECT_SECONDS)
            except OSError as error:
                reason = f"start the real server at {address[0]}:{address[1]}, which an image rule names"
                raise build_os_error(errno.ECONNREFUSED, reason) from error
            real.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            real.setblocking(False)
            if address not in self.used:
                with suppress(OSError):  # the server has reset the connection
                    self._clock.watch(real.getpeername())
        return real

    def add_relay(self, address: Address, real: socket.socket, inner: ConnectedSocket) -> None:
        with use_real_functions():
            relay = _Relay(self._kernel, self._clock, inner, real)
            if self.used.setdefault(address, True):
                relay.expect_greeting()
        self.relays[relay] = address
        self._kernel.findings.note(
            f"a real server on {address[0]} has its own clock and data, so a seed may not replay, "
            "and its work took no virtual time. Reset its data for each seed, and slow it with faults.delay_traffic."
        )

    def wait(self, target: float, set_time: Callable[[float], None]) -> bool:
        """Waits until the clock may advance to ``target``, and returns whether it may. If a server sends
        something first, this sets the time of that, and the loop has new work.
        """
        with use_real_functions(), _Selector() as selector:
            self._clock.update()
            if self._forward_requests():
                return False
            for relay in self.relays:
                if relay.events:
                    selector.register(relay.real, relay.events, relay)
            if not selector.get_map():
                return True
            start = self._clock.now
            while True:
                seconds = max(relay.get_wait(target) for relay in self.relays)
                ready = {key.data for key, _ in selector.select(min(seconds, SAMPLE_SECONDS))}
                silence = self._clock.now - start  # without this step, in which a reply may just have come
                self._clock.update()
                if ready or seconds <= 0:
                    break
                if silence >= _CONTENDED_STANDSTILL_SECONDS:
                    self._let_other_clients_continue()
            limit = min(relay.get_time_limit() for relay in self.relays)
            if limit < math.inf:
                set_time(min(limit, target))
            for relay in filter(ready.__contains__, self.relays):
                relay.transfer(is_server_ready=True)
            return not ready

    def _let_other_clients_continue(self) -> None:
        in_use = [relay for relay in self.relays if relay.has_client_begun is not None]
        if len(in_use) > 1:
            for relay in in_use:
                relay.end_standstill()

    def _forward_requests(self) -> bool:
        """Returns whether that may have given the loop new work."""
        has_changed = False
        for relay, address in tuple(self.relays.items()):
            if relay.inner.is_closed or (relay.inner.is_broken and not relay.has_request):
                relay.inner.close()
                relay.real.close()
                del self.relays[relay]
            elif relay.has_request:
                relay.transfer(is_server_ready=False)
                has_changed = True
                if relay.has_client_begun:
                    self.used[address] = False
        return has_changed

    def close(self) -> None:
        while self.relays:
            self.relays.popitem()[0].real.close()
