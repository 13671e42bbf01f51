"""Requests and answers, as handlers see them."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from types import MappingProxyType
from typing import Any, ClassVar, Final, Protocol
from urllib.parse import parse_qsl, unquote

from msgspec import Raw, Struct
from multidict import CIMultiDict

from kube.apimachinery.errors import bad_request, request_entity_too_large
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.base.cost import spend
from kube.base.offload import offload
from kube.base.tasks import TaskOwner
from kube.client.errors import ConnectionFailedError

MAX_TARGET: Final = 256 * 1024
"""The most bytes of a path with its query. kubectl gets a selector as an argument, which has at most half as many."""

_SHORT_TARGET: Final = 8 * 1024
"""The longest path with its query that is decoded on the event loop."""

MAX_PARAMETERS: Final = 10_000
"""Go's limit of the parameters in a query."""

Query = Mapping[str, Sequence[str]]
"""All parameters with their values, in order, including empty values."""

NO_QUERY: Final[Query] = {}

Piece = bytes | Callable[[], bytes]
"""A piece of a long body, or a function that makes it. The function may be called twice (see `offload`)."""

JSON: Final = "application/json"
TEXT: Final = "text/plain; charset=utf-8"


def split_target(raw: str) -> tuple[str, Query]:
    """The decoded path and the parameters of a request line's target."""
    spend(5 * len(raw))
    path, mark, query = raw.partition("?")
    if "%" in path:
        path = unquote(path)
    return path, parse_query(query) if mark and query else NO_QUERY


def parse_query(query: str) -> Query:
    """Upstream ignores a query with too many parameters, and so does this."""
    if query.count("&") >= MAX_PARAMETERS:
        return NO_QUERY
    found: dict[str, list[str]] = {}
    for key, value in parse_qsl(query, keep_blank_values=True):
        found.setdefault(key, []).append(value)
    return found


def first(query: Query, key: str) -> str:
    """The first value, or an empty string."""
    values = query.get(key)
    return values[0] if values else ""


class ConnectionDroppedError(ConnectionFailedError):
    """The server closes the connection without an answer. Callers in this process get the error itself."""


class HttpRequest:
    """A request. Its handler starts when the head is complete; the body may still be arriving.

    Its strings have no surrogates, so they can be logged, stored and encoded. Bytes that are not UTF-8 are
    percent-encoded in the target, and are U+FFFD in the path, the query and the headers, as in Go's JSON.
    """

    originals: Mapping[tuple[str, str], bytes] = MappingProxyType({})
    """The values as they were sent, by name and value of the headers that are not UTF-8."""

    def __init__(
        self,
        method: str,
        target: str,
        headers: CIMultiDict[str],
        *,
        certificate: bytes | None = None,
        remote: str = "",
        upgrade: str = "",
        invite: Callable[[], None] | None = None,
    ) -> None:
        """`certificate`: the client's verified certificate (DER). `upgrade`: the requested protocol in lower
        case, or empty.

        `invite` asks for the body if the client waits for that (`Expect: 100-continue`).
        """
        self.method = method
        self.target = target
        self.headers = headers
        self.certificate = certificate
        self.remote = remote
        self.upgrade = upgrade
        self.path: str
        self.query: Query
        if len(target) <= _SHORT_TARGET:
            self.path, self.query = split_target(target)
        self.complete = False
        self.broken = False
        self.is_authenticated = False
        self.audit: Any = None
        """The request's record in the audit log, if it has one."""
        self.observation: Any = None
        """What the backend reports about the request to the audit log and the metrics."""
        self.served = False
        """Whether the request has reached its resource. Metrics count only such requests."""
        self._invite = invite
        self._pieces: list[bytes] = []
        self._size = 0
        self._waiter: asyncio.Future[None] | None = None
        self.ended: list[Callable[[], None]] = []
        """Called when the answer is sent, or its stream has ended."""
        self.ends_with_client = False
        """Whether the handler is cancelled when the client disconnects."""

    @contextmanager
    def ending_with_client(self) -> Iterator[None]:
        """The handler waits for another server in this block, whose answer is useless after the client has
        disconnected.
        """
        self.ends_with_client = True
        try:
            yield
        finally:
            self.ends_with_client = False

    async def read_target(self) -> None:
        """Sets the path and the query of a request whose target is long."""
        if len(self.target) > _SHORT_TARGET:
            self.path, self.query = await offload(partial(split_target, self.target))

    def header(self, name: str) -> str:
        return self.headers.get(name, "")

    def add(self, piece: bytes) -> None:
        self._size += len(piece)
        if self._size <= MAX_BYTES:
            self._pieces.append(piece)
        else:
            self._wake()

    def end(self, *, broken: bool = False) -> None:
        self.complete = True
        self.broken = broken
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    async def body(self) -> bytes:
        """The whole body. Raises ApiError 413 if it is too long, and 400 if it ended early."""
        if not self.complete and self._size <= MAX_BYTES:
            if self._invite is not None:
                self._invite()
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        if self._size > MAX_BYTES:
            raise request_entity_too_large(f"limit is {MAX_BYTES}")
        if self.broken:
            raise bad_request("unexpected EOF")
        return b"".join(self._pieces)


class HttpResponse:
    """An answer. If the body is an iterator, its pieces are sent as they are made.

    An asynchronous generator may take any time. It is closed when the client disconnects, and raises
    ConnectionError if it can't go on.

    The content type is empty if there is no body: a client that receives 304 would otherwise take it for the
    type of the document that it has.

    ``document`` is the API object in the body, for the audit log, which has it in JSON whatever the body's format is.
    """

    __slots__ = ("body", "content_type", "document", "headers", "status")

    def __init__(
        self,
        status: int,
        body: bytes | Iterator[Piece] | AsyncGenerator[bytes, None] = b"",
        content_type: str = JSON,
        headers: Iterable[tuple[str, str]] = (),
        *,
        document: Struct | Raw | None = None,
    ) -> None:
        self.status = status
        self.document = document
        self.body = body
        self.content_type = content_type
        self.headers: list[tuple[str, str]] = list(headers)


Later = Callable[[], Awaitable[HttpResponse]]
"""Makes an answer that takes long."""


class StreamWriter(Protocol):
    """The sending side of a stream. All methods are called on the event loop and do not block."""

    def write(self, frame: bytes) -> None:
        """Send one frame, or several pieces of a chunked body at once. Ignored after the client has disconnected."""
        ...

    @property
    def congested(self) -> bool:
        """Whether earlier frames are still waiting to be sent. `Stream.resumed` is called when they have been."""
        ...

    def abort(self) -> None:
        """Close the connection immediately and discard unsent frames. `Stream.lost` is not called."""
        ...


class Stream(Protocol):
    """The source of a stream: it writes from `opened` until `lost`, or until it calls `finish`."""

    def opened(self, writer: StreamWriter, finish: Callable[[], None]) -> None:
        """The head of the answer is sent. `finish` ends the stream normally."""
        ...

    def resumed(self) -> None:
        """The writer is no longer congested."""
        ...

    def lost(self) -> None:
        """The client has disconnected or the server stops. This is the last call."""
        ...


class HttpStream:
    """An answer that stays open: a watch. Over a WebSocket, each frame is one text message."""

    __slots__ = ("content_type", "headers", "stream", "websocket")
    status: ClassVar = 200

    def __init__(
        self,
        stream: Stream,
        content_type: str = JSON,
        *,
        websocket: bool = False,
        headers: Iterable[tuple[str, str]] = (),
    ) -> None:
        self.stream = stream
        self.content_type = content_type
        self.websocket = websocket
        self.headers: list[tuple[str, str]] = list(headers)


class Upgradable(Protocol):
    """What the protocols that follow an upgrade need of ``connection.Connection``, which describes the methods."""

    tasks: TaskOwner

    def working(self) -> AbstractContextManager[None]: ...
    async def hand_over(self, successor: asyncio.Protocol, data: bytes = b"") -> None: ...
    def open_stream(self, stream: Stream, writer: StreamWriter, ended: Callable[[], None]) -> None: ...
    def end_stream(self) -> None: ...
    def close(self) -> None: ...
    def abort(self) -> None: ...


class HttpUpgrade:
    """An answer that changes the protocol of the connection. ``run`` has the connection until it ends, and writes
    the answer 101 with these headers.
    """

    __slots__ = ("headers", "run")
    status: ClassVar = 101

    def __init__(self, run: "Callable[[Upgradable, HttpRequest, HttpUpgrade], Awaitable[None]]") -> None:
        self.run = run
        self.headers: list[tuple[str, str]] = []


Answer = HttpResponse | HttpStream | HttpUpgrade
Handler = Callable[[HttpRequest], Awaitable[Answer]]


def text(status: int, body: str) -> HttpResponse:
    return HttpResponse(status, body.encode(), TEXT, (("X-Content-Type-Options", "nosniff"),))
