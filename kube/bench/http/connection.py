"""HTTP/1.1 over TLS, with as little work per request as Python allows.

Reading from the socket and decrypting are separate steps, so that a benchmark can defer decryption.
"""

import json
import re
import socket
import ssl
from collections.abc import Callable, Iterator, MutableSequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import httptools

from kube.api.protobuf import json_to_protobuf
from kube.bench.errors import BenchmarkError

TIMEOUT = 60.0
"""How long a server may send nothing, in seconds."""
JSON = "application/json"
PROTOBUF = "application/vnd.kubernetes.protobuf"
MERGE_PATCH = "application/merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"
RECORD = 16_384
"""The maximum size of a TLS record, in bytes."""


class RefusedError(BenchmarkError):
    """An unsuccessful response. ``message`` is the server's own."""

    def __init__(self, url: str, asked: str, status: int, message: str) -> None:
        super().__init__(url, asked, status, message)
        self.status = status
        self.message = message

    def __str__(self) -> str:
        return "{} answered {} with {}: {}".format(*self.args)


@dataclass(eq=False)
class ApiEndpoint:
    """An API server, and the credentials for it."""

    url: str
    tls: ssl.SSLContext | None
    headers: tuple[tuple[str, str], ...] = ()
    server_name: str = ""
    reload: "Callable[[], ApiEndpoint] | None" = None
    """Fetches the credentials again."""
    renewals: int = 0
    _idle: "list[LoadConnection] | None" = field(default=None, init=False)

    @contextmanager
    def keep_alive(self) -> Iterator[None]:
        """Lets the calls in the block share a connection. They must not pause, or the server may close it."""
        self._idle = []
        try:
            yield
        finally:
            for connection in self._idle:
                connection.close()
            self._idle = None

    def renew_credentials(self) -> None:
        if self.reload:
            fresh = self.reload()
            self.tls = fresh.tls
            self.headers = fresh.headers
            self.renewals += 1

    def reauthorize(self, request: bytes) -> bytes:
        """Puts the current token into a request that was built earlier."""
        line = f"\r\nAuthorization: {dict(self.headers).get('Authorization')}".encode()
        return re.sub(rb"\r\nAuthorization: [^\r]*", lambda _: line, request, count=1)

    def request(self, method: str, path: str, body: Any = None, content_type: str = JSON) -> bytes:
        """Returns the bytes to send. ``body`` may already be JSON bytes. With ``PROTOBUF``, the response is protobuf too."""
        address = urlsplit(self.url)
        accept = PROTOBUF if content_type == PROTOBUF else JSON
        headers = [
            ("Host", address.netloc),
            ("Accept", accept),
            ("User-Agent", "kube-bench/1"),
            *self.headers,
        ]
        content = b"" if body is None else body
        if not isinstance(content, bytes):
            content = json.dumps(body, separators=(",", ":")).encode()
        if content and content_type == PROTOBUF:
            content = json_to_protobuf(content)
        if content:
            headers += [("Content-Type", content_type), ("Content-Length", str(len(content)))]
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers)
        return f"{method} {address.path.rstrip('/')}{path} HTTP/1.1\r\n{lines}\r\n".encode() + content

    def call(self, method: str, path: str, body: Any = None, *, allowed: int = 0) -> Any:
        """Sends one request. Returns None for the status ``allowed``. Raises BenchmarkError."""
        connection = self._exchange(method, path, body)
        if connection.status == 401 and self.reload:
            self.renew_credentials()
            connection = self._exchange(method, path, body)
        if connection.status == allowed:
            return None
        connection.check()
        content = b"".join(connection.body)
        return json.loads(content) if content.startswith(b"{") else content

    def _exchange(self, method: str, path: str, body: Any) -> "LoadConnection":
        connection = self._idle.pop() if self._idle else LoadConnection(self)
        with ExitStack() as cleanup:
            cleanup.callback(connection.close)
            connection.send(self.request(method, path, body))
            while not connection.status:
                connection.receive()
            # After a 401, a renewed client certificate needs a new handshake.
            if self._idle is not None and connection.is_reusable and connection.status != 401:
                self._idle.append(connection)
                cleanup.pop_all()
        return connection


class LoadConnection:
    """``status`` is 0 until the response to the last request is complete. All methods raise BenchmarkError."""

    def __init__(self, endpoint: ApiEndpoint) -> None:
        self.status = 0
        self.is_reusable = True
        self.body: MutableSequence[bytes] = []
        self._url = endpoint.url
        self._request = b""
        self._parser = httptools.HttpResponseParser(self)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls: ssl.SSLObject | None = None
        address = urlsplit(endpoint.url)
        try:
            port = address.port or (443 if endpoint.tls else 80)
            self.socket = socket.create_connection((address.hostname, port), TIMEOUT)
        except OSError as error:
            raise self.broken(error) from None
        try:
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if endpoint.tls is not None:
                name = endpoint.server_name or address.hostname
                self._tls = endpoint.tls.wrap_bio(self._incoming, self._outgoing, server_hostname=name)
                self._shake_hands(self._tls)
        except OSError as error:
            self.close()
            raise self.broken(error) from None

    def _shake_hands(self, tls: ssl.SSLObject) -> None:
        while True:
            try:
                tls.do_handshake()
                return self.socket.sendall(self._outgoing.read())
            except ssl.SSLWantReadError:
                self.socket.sendall(self._outgoing.read())
                if not self._incoming.write(self.socket.recv(RECORD)):
                    self._incoming.write_eof()

    def send(self, request: bytes) -> None:
        self.status, self.body, self._request = 0, [], request
        try:
            if self._tls is not None:
                self._tls.write(request)
                request = self._outgoing.read()
            self.socket.sendall(request)
        except OSError as error:
            raise self.broken(error) from None

    def receive(self) -> None:
        try:
            data = self.socket.recv(4 * RECORD)
        except OSError as error:
            raise self.broken(error) from None
        self.feed(data)

    def feed(self, data: bytes | memoryview) -> None:
        """Decrypt and parse what was read from the socket."""
        if not data:
            raise self.broken("the server closed it")
        try:
            if self._tls is None:
                self._parser.feed_data(data)
                return
            self._incoming.write(data)
            while self._incoming.pending and (plain := self._tls.read(RECORD)):
                self._parser.feed_data(plain)
        except ssl.SSLWantReadError:
            return  # the rest of the TLS record arrives later
        except (ssl.SSLError, httptools.HttpParserError) as error:
            raise self.broken(error) from None

    def on_body(self, data: bytes) -> None:
        self.body.append(data)

    def on_message_complete(self) -> None:
        self.status = self._parser.get_status_code()
        self.is_reusable = self._parser.should_keep_alive()

    def check(self) -> None:
        """Raises BenchmarkError unless the response is successful."""
        if self.status < 300:
            return
        asked = self._request.partition(b" HTTP/")[0].decode()
        said = b"".join(self.body).decode(errors="replace")
        if said.startswith("{"):
            said = json.loads(said).get("message", said)
        raise RefusedError(self._url, asked, self.status, said[:500].strip())

    def broken(self, why: object) -> BenchmarkError:
        return BenchmarkError(f"the connection to {self._url} failed: {why}")

    def close(self) -> None:
        self.socket.close()
