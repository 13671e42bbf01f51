"""Adapts a WSGI application to ASGI.

WSGI servers run neither on the host's event loop nor on virtual time, so a2wsgi does the translation.
This module adds the parts of PEP 3333 that it lacks.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final

from a2wsgi import WSGIMiddleware
from a2wsgi.wsgi import WSGIResponder

from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio

_EXCHANGE: Final = "kube.exchange"


class _DisconnectedError(ConnectionResetError):
    def __init__(self) -> None:
        super().__init__("the client has disconnected")


class WSGIAdapter:
    def __init__(self, app: Any, threads: int) -> None:
        if threads < 1:
            raise ValueError(f"a WSGI application needs at least one thread, not {threads}")
        self._app = app
        self._middleware = WSGIMiddleware(self._respond, workers=threads)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http":
            await self._middleware(scope, receive, send)
            return
        exchange = scope[_EXCHANGE] = _Exchange(send)
        async with TaskOwner("WSGI request") as tasks:
            tasks.start(exchange.read_ahead(receive), name="receive")
            responder = _Responder(self._respond, self._middleware.executor, self._middleware.send_queue_size)
            try:
                with suppress(_DisconnectedError):
                    await responder(scope, exchange.receive, exchange.send)
            finally:  # after a cancellation, the thread may still wait to read or to write
                exchange.close()
                responder.close()
        if exchange.error is not None:
            raise exchange.error

    def _respond(self, environ: Any, start_response: Any) -> _Body:
        """Runs in a thread."""
        environ["wsgi.input_terminated"] = True  # otherwise, frameworks ignore a body without a length
        response = _Response(start_response, environ["asgi.scope"][_EXCHANGE])
        return _Body(self._app(environ, response.start), response)

    def close(self) -> None:
        self._middleware.executor.shutdown(wait=False, cancel_futures=True)


class _Responder(WSGIResponder):
    _is_closed = False

    def send(self, message: Any) -> None:
        if self._is_closed:
            raise _DisconnectedError
        super().send(message)

    def close(self) -> None:
        """Makes room for the one message that the thread may be sending."""
        self._is_closed = True
        while not self.send_queue.empty():
            self.send_queue.get_nowait()


class _Exchange:
    """The ASGI side of one request. An ASGI server reports a disconnect only to a reader."""

    def __init__(self, send: Any) -> None:
        self.is_closed = False
        self.error: Exception | None = None
        self._send = send
        self._messages: asyncio.Queue[Any] = asyncio.Queue(4)

    async def read_ahead(self, receive: Any) -> None:
        while not self.is_closed:
            message = await receive()
            self.is_closed = message["type"] == "http.disconnect"
            await self._messages.put(message)

    def close(self) -> None:
        self.is_closed = True
        if self._messages.empty():
            self._messages.put_nowait({"type": "http.disconnect"})

    async def receive(self) -> Any:
        """Raises if the upload was cut short, because the application would take it as complete."""
        if not (self.is_closed and self._messages.empty()):
            message = await self._messages.get()
            if message["type"] != "http.disconnect":
                return message
        raise _DisconnectedError

    async def send(self, message: Any) -> None:
        try:
            await self._send(message)
        except RuntimeError as error:  # after an invalid response, a2wsgi would block the thread forever
            self.error = self.error or error


class _Response:
    """Holds the headers back until the first chunk, so that an error can still replace them."""

    def __init__(self, start_response: Any, exchange: _Exchange) -> None:
        self._start_response = start_response
        self._exchange = exchange
        self._head: tuple[str, Any] | None = None
        self._write: Callable[[bytes], None] | None = None

    def start(self, status: str, headers: Any, exc_info: Any = None) -> Callable[[bytes], None]:
        if exc_info and self._write is not None:
            raise exc_info[1]
        self._head = status, headers
        return self.write

    def send_headers(self) -> Callable[[bytes], None]:
        if self._head is None:
            raise RuntimeError("the WSGI application has not called start_response")
        self._write = self._write or self._start_response(*self._head)
        return self._write

    def write(self, chunk: object) -> None:
        if self._exchange.is_closed or self._exchange.error is not None:
            raise _DisconnectedError
        if not isinstance(chunk, bytes | bytearray | memoryview):
            raise TypeError(f"a WSGI response consists of bytes, not of {type(chunk).__name__}")
        self.send_headers()(bytes(chunk))


class _Body:
    """a2wsgi ends the response before it calls ``close``, so the client does not wait for that."""

    def __init__(self, chunks: Any, response: _Response) -> None:
        self._chunks = chunks
        self._response = response

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._chunks:
            self._response.write(chunk)
        self._response.send_headers()
        return iter(())

    def close(self) -> None:
        if hasattr(self._chunks, "close"):
            self._chunks.close()
