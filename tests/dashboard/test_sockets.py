"""What the kernel reports about a client that does not read."""

import socket
from contextlib import contextmanager, suppress
from unittest.mock import Mock

import pytest

from kube.dashboard.control_plane import sockets
from kube.dashboard.control_plane.sockets import SocketBacklog, sample_backlogs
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
            yield server, client, SocketBacklog(server.getsockname()[:2], server.getpeername()[:2])


def sample(backlog):
    sample_backlogs([backlog])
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


def test_only_a_client_with_unread_bytes_is_looked_up_by_itself(monkeypatch):
    measure = Mock(wraps=sockets._measure_backlog)
    monkeypatch.setattr(sockets, "_measure_backlog", measure)
    with open_connection() as (server, client, stalled), open_connection() as (_, _, reading):
        server.send(b"event")
        client.recv(1, socket.MSG_PEEK)
        sample_backlogs([reading, stalled])
    assert (reading.unread, stalled.unread, measure.call_count) == (0, 5, 1)


def test_a_client_whose_socket_is_not_visible_is_behind_when_its_buffer_is_full():
    with open_connection() as (server, _, backlog):
        # As for a remote client, no connection matches. The listener on that port must not be taken for one.
        backlog.client_id = SocketBacklog(server.getsockname(), server.getsockname()).client_id
        server.send(b"event")
        assert [sample(backlog), sample(backlog)] == [(0, False)] * 2
        with suppress(BlockingIOError):
            while True:
                server.send(bytes(65536), socket.MSG_DONTWAIT)
        assert [sample(backlog)[1], sample(backlog)[1]] == [False, True]
