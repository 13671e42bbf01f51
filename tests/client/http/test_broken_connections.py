"""A write is sent once, and never on a connection that the server has already closed."""

import select
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from kube.base.outgoing import connections
from kube.client.errors import ConnectionFailedError
from kube.client.http.codec import HTTPRequest
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection

pytestmark = pytest.mark.parametrize("method", ["PUT", "DELETE", "POST", "PATCH"])


@pytest.fixture
async def peer(method):
    """Yields a function that sends a request, and the server's socket for each request that has arrived."""
    arrived = []

    def handle(self):
        arrived.append(self.connection)
        self.close_connection = self.path == "/break"
        if not self.close_connection:
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    handler = type("Handler", (BaseHTTPRequestHandler,), {f"do_{method}": handle})
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        transport = HTTPTransport(Connection(f"http://127.0.0.1:{server.server_port}"))
        yield lambda path: transport.send_raw(HTTPRequest(method, path, (), b"", "")), arrived
        await transport.aclose()
        server.shutdown()


async def test_a_write_whose_response_is_lost_is_not_repeated(peer):
    send, arrived = peer
    await send("/")
    with pytest.raises(ConnectionFailedError):
        await send("/break")
    assert arrived == [arrived[0]] * 2


async def test_a_write_avoids_an_idle_connection_whose_end_the_loop_has_not_seen(peer, monkeypatch):
    def create_socket(address):
        made = socket.socket(*address[:3])
        descriptors.append(made.fileno())
        return made

    descriptors = []
    monkeypatch.setattr(connections, "_socket_with_keepalive", create_socket)
    send, arrived = peer
    await send("/")
    arrived[0].shutdown(socket.SHUT_RDWR)
    select.select(descriptors, [], [], 60)
    assert await send("/") == (200, b"")
    assert len(arrived) == 2
