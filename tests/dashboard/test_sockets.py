"""What the kernel reports about a client that does not read."""

import socket
from contextlib import contextmanager, suppress

import pytest

from kube.dashboard.control_plane import sockets
from kube.dashboard.control_plane.sockets import SocketBacklog, open_sock_diag
from tests.models import for_each_seed
from tests.platforms import needs

pytestmark = needs.sock_diag


@contextmanager
def open_connection(host="127.0.0.1"):
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as listener:
        listener.bind((host, 0))
        listener.listen()
        with socket.create_connection(listener.getsockname()[:2]) as client, listener.accept()[0] as server:
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            yield server, client, SocketBacklog(server.getsockname(), server.getpeername())


def sample(backlog):
    with open_sock_diag() as netlink:
        backlog.sample(netlink)
    return backlog.unread, backlog.is_behind


@pytest.mark.parametrize("host", ["127.0.0.1", "::ffff:127.0.0.1"])
@for_each_seed
def test_a_client_is_behind_only_if_the_same_bytes_wait_at_two_samples(rng, host):
    with open_connection(host) as (server, client, backlog):
        unread = 0
        for _ in range(20):
            old = rng.choice([0, unread // 2, unread])
            client.recv(unread - old, socket.MSG_WAITALL)
            unread = old + server.send(bytes(rng.choice([0, 1, 300])))
            client.recv(unread, socket.MSG_WAITALL | socket.MSG_PEEK)
            assert sample(backlog) == (unread, old > 0)
    assert sample(backlog) == (0, False)


def test_a_client_whose_socket_is_not_visible_is_behind_when_its_buffer_is_full():
    with open_connection() as (server, _, backlog):
        # As for a remote client, no connection matches. The listener on that port must not be taken for one.
        backlog._client_request = sockets._encode_request(server.getsockname(), server.getsockname())
        server.send(b"event")
        assert [sample(backlog), sample(backlog)] == [(0, False)] * 2
        with suppress(BlockingIOError):
            while True:
                server.send(bytes(65536), socket.MSG_DONTWAIT)
        assert [sample(backlog)[1], sample(backlog)[1]] == [False, True]
