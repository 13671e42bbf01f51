"""The connections of a run: watches, and pools for requests. Only the fields that a run needs are decoded."""

import time
from array import array
from bisect import insort
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from msgspec import DecodeError, Struct
from msgspec.json import Decoder

from kube.bench.errors import BenchmarkError
from kube.bench.http.connection import ApiEndpoint, LoadConnection
from kube.bench.http.load import Caller, Generator

WATCH_SECONDS = 30 * 86_400
RETRY_SECONDS = 1.0
FAILOVER_RETRY_SECONDS = 0.01
"""It is short, because it becomes part of the measured pause."""


class Metadata(Struct, rename="camel", gc=False):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: int = 0


class Object(Struct, gc=False):
    metadata: Metadata


class StreamEvent[T](Struct, gc=False):
    type: str
    object: T


decode_object = Decoder(Object, strict=False).decode


class TimedWatch(LoadConnection):
    """Records when each event arrives.

    kube-apiserver ends watches during a burst, until its buffers have grown. Such a watch resumes and misses no
    event. One that expires, breaks, or ends without progress raises BenchmarkError.

    ``on_event`` gets the event as ``form``, its line, and its time.
    """

    def __init__(
        self,
        generator: Generator,
        endpoint: ApiEndpoint,
        query: str,
        version: int,
        *,
        form: Any = StreamEvent[Object],
        on_event: Callable[[StreamEvent[Any], bytes, float], None] | None = None,
    ) -> None:
        super().__init__(endpoint)
        self.resource = query.partition("?")[0].rpartition("/")[2]
        self.version = version
        self.versions = array("q")
        self.times = array("d")
        self._decode = Decoder(form, strict=False).decode
        self._on_event = on_event
        self._is_open = False
        self._rest = b""
        self.resumptions = 0
        self._endpoint = endpoint
        self._query = query
        try:
            self._request_events()
            while not self._is_open:
                self.receive()
                self.check()
        finally:
            generator.add(self, self._read_events)

    def _request_events(self) -> None:
        self._requested_version = self.version
        path = f"{self._query}watch=1&resourceVersion={self.version}&timeoutSeconds={WATCH_SECONDS}"
        self.send(self._endpoint.request("GET", path))

    def on_headers_complete(self) -> None:
        self._is_open |= self._parser.get_status_code() == 200

    def _read_events(self) -> None:
        self.receive()
        self.dispatch()

    def dispatch(self) -> None:
        """Handles the events that have been received."""
        now = time.perf_counter()
        *lines, self._rest = b"".join([self._rest, *self.body]).split(b"\n")
        self.body.clear()
        for line in lines:
            try:
                event = self._decode(line)
            except DecodeError:
                event = None
            if event is None or event.type == "ERROR":
                raise self.broken(line[:300].decode(errors="replace"))
            self.version = event.object.metadata.resource_version
            self.versions.append(self.version)
            self.times.append(now)
            if self._on_event:
                self._on_event(event, line, now)
        if self.status:
            if self._rest or self.version == self._requested_version:
                raise self.broken("the server ended it")
            self.resumptions += 1
            self._request_events()

    def broken(self, why: object) -> BenchmarkError:
        if not getattr(self, "_is_open", False):
            return super().broken(why)
        return BenchmarkError(f"a watch of {self.resource} was lost, so later times are unknown: {why}")


@dataclass(slots=True)
class TimedCall:
    """A request. Its latency counts from ``due``. Without ``on_response``, the response's body is not kept."""

    request: bytes
    due: float
    latencies: array[float]
    on_response: Callable[[bytes, float], None] | None = None
    allowed: tuple[int, ...] = ()
    """The unsuccessful statuses that are no error."""
    renewals: int = 0
    """The endpoint's count when the call was sent."""
    was_unauthorized: bool = False
    has_failed: bool = False
    created_path: str = ""
    """Where to read the object if a create has taken effect although it failed."""


class CallPool:
    """Connections for calls. Like client-go, it repeats a call that gets 429, and renews its credentials
    after 401. With ``expects_failures``, it also repeats a call that gets a server error. Other failures raise BenchmarkError.
    """

    def __init__(
        self, generator: Generator, endpoint: ApiEndpoint, size: int, *, expects_failures: bool = False
    ) -> None:
        self.free = [Caller(generator, endpoint, self._handle_response) for _ in range(size)]
        self.calls: dict[Caller, TimedCall] = {}
        self.throttled = 0
        self.failed = 0
        self._expects_failures = expects_failures
        self._endpoint = endpoint
        self._retries: deque[tuple[float, Caller]] = deque()

    def send(self, call: TimedCall) -> None:
        """Requires a free connection."""
        caller = self.free.pop()
        self.calls[caller] = call
        self._transmit(caller)

    def send_retries(self, now: float) -> None:
        while self._retries and self._retries[0][0] <= now:
            self._transmit(self._retries.popleft()[1])

    def close(self) -> None:
        for caller in (*self.free, *self.calls):
            caller.close()

    def _transmit(self, caller: Caller) -> None:
        call = self.calls[caller]
        call.renewals = self._endpoint.renewals
        caller.send(self._endpoint.reauthorize(call.request) if call.renewals else call.request, call.due)
        if call.on_response is None:
            caller.connection.body = deque(maxlen=4)  # enough for an error, whereas a list can be huge

    def _handle_response(self, caller: Caller) -> None:
        now = time.perf_counter()
        connection = caller.connection
        if connection.status == 429:
            self.throttled += 1
            self._retries.append((now + RETRY_SECONDS, caller))
            return
        call = self.calls[caller]
        if connection.status >= 500 and self._expects_failures:
            self.failed += 1
            call.has_failed = True
            insort(self._retries, (now + FAILOVER_RETRY_SECONDS, caller), key=lambda each: each[0])
            return
        if connection.status == 409 and call.has_failed and call.created_path:
            call.request = self._endpoint.request("GET", call.created_path)
            self._transmit(caller)
            return
        if connection.status == 401 and not call.was_unauthorized:
            call.was_unauthorized = True
            if call.renewals == self._endpoint.renewals:
                self._endpoint.renew_credentials()
            caller.close()  # a client certificate belongs to the connection
            self._transmit(caller)
            return
        if connection.status not in call.allowed:
            connection.check()
        del self.calls[caller]
        call.latencies.append(now - call.due)
        self.free.append(caller)
        if call.on_response:
            call.on_response(b"".join(connection.body), now)
