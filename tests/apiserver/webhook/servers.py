"""An HTTPS server on the loopback interface that answers as a test says, with raw bytes."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom


@dataclass
class Received:
    method: str
    target: str
    headers: dict[str, str]
    """With lower-case names."""
    body: bytes


Handler = Callable[[Received], Awaitable[bytes]]


def answer(body: bytes = b"", status: str = "200 OK", *fields: str) -> bytes:
    """A whole HTTP answer."""
    head = [f"HTTP/1.1 {status}", f"Content-Length: {len(body)}", *fields]
    return "\r\n".join([*head, "", ""]).encode() + body


@dataclass
class HTTPSServer:
    port: int
    ca: bytes
    """The certificate of the authority that signed the server's."""
    received: list[Received] = field(default_factory=list)
    connections: int = 0

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"


@asynccontextmanager
async def serve(
    handler: Handler, names: Iterable[str] = ("127.0.0.1",), clients: bytes = b""
) -> AsyncIterator[HTTPSServer]:
    """Serve until the block ends. An empty answer closes the connection. `clients` signs clients' certificates."""
    now = time.time()
    authority = CertificateAuthority.create(SeededRandom(1))
    tls = create_server_context(authority.issue_server_cert(now, names), clients or authority.certificate)
    found = HTTPSServer(0, authority.certificate)
    tasks: set[asyncio.Task[None] | None] = set()

    async def meet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.add(asyncio.current_task())
        found.connections += 1
        try:
            while head := await reader.readuntil(b"\r\n\r\n"):
                first, *lines = head.decode().strip().split("\r\n")
                method, target, _ = first.split(" ")
                headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
                body = await reader.readexactly(int(headers.get("content-length", 0)))
                request = Received(method, target, headers, body)
                found.received.append(request)
                # Every server in Go refuses a request without this field.
                reply = await handler(request) if "host" in headers else answer(status="400 Bad Request")
                if not reply:
                    return
                writer.write(reply)
                await writer.drain()
        except asyncio.IncompleteReadError, asyncio.CancelledError, OSError:
            pass
        finally:
            writer.close()

    server = await asyncio.start_server(meet, "127.0.0.1", 0, ssl=tls)
    found.port = server.sockets[0].getsockname()[1]
    try:
        yield found
    finally:
        server.close()
        for task in tasks:
            if task is not None:
                task.cancel()
        await server.wait_closed()
