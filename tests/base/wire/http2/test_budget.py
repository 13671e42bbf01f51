"""A connection's budget of work and memory, before and after its client has authenticated."""

import ast
from pathlib import Path

import pytest

import kube
from kube.base.wire.http2 import frames
from kube.base.wire.http2.budget import AUTHENTICATED, UNAUTHENTICATED, Budget
from kube.base.wire.http2.connection import Http2Session
from kube.base.wire.http2.frames import ErrorCode, Setting, encode_frame
from kube.base.wire.http2.hpack import encode_integer
from kube.base.wire.http2.stream import Stream
from tests.base.wire.http2.client import END, HEAD, REQUEST, Peer, count_held_bytes, setting, window

REMEMBER_LARGE_FIELD = b"\x40\x01x" + encode_integer(3800, 7, 0) + b"a" * 3800
LARGE_HEADERS = REQUEST + b"\xbe" * 15
"""Refers to the remembered field 15 times."""

FLOODS = {
    "settings": lambda _: setting(99, 1),
    "priorities": lambda _: encode_frame(frames.PRIORITY, 0, 1, bytes(5)),
    "empty data": lambda _: encode_frame(frames.DATA, 0, 1),
    "single bytes": lambda _: encode_frame(frames.DATA, 0, 1, b"x"),
    "pings": lambda _: encode_frame(frames.PING, 0, 0, bytes(8)),
    "acknowledged pings": lambda _: encode_frame(frames.PING, frames.ACK, 0, bytes(8)),
    "window updates": lambda _: window(0, 1),
    "unknown frames": lambda _: encode_frame(99, 0, 0),
    "repeated resets": lambda _: frames.encode_rst_stream(1, ErrorCode.CANCEL),
    "rapid resets": lambda number: (
        encode_frame(frames.HEADERS, END, number, REQUEST)
        + frames.encode_rst_stream(number, ErrorCode.CANCEL)
    ),
    "empty continuations": lambda number: encode_frame(
        frames.HEADERS if number == 3 else frames.CONTINUATION, 0, 3
    ),
}


def start_flood(name, *, is_trusted):
    """Returns a peer with little work left, which keeps the tests quick."""
    peer = Peer(min_ping_interval=None)
    peer.connection.send_headers(peer.open(1).stream, HEAD)
    if is_trusted:
        peer.connection.trust()
    peer.connection.budget.work = 100
    peer.send(*map(FLOODS[name], range(3, 403, 2)))
    return peer


@pytest.mark.parametrize("name", FLOODS)
def test_a_flood_of_any_frame_ends_a_connection_without_authentication(name):
    peer = start_flood(name, is_trusted=False)
    if peer.connection.is_throttled:  # it has stopped between a request and its reset
        peer.now += 0.02
        peer.send()
    assert peer.farewell()[0] is ErrorCode.ENHANCE_YOUR_CALM


@pytest.mark.parametrize("name", FLOODS)
def test_a_flood_of_any_frame_only_slows_down_an_authenticated_client(name):
    peer = start_flood(name, is_trusted=True)
    assert peer.connection.is_throttled
    peer.now += 1
    peer.send()
    assert not peer.connection.is_throttled
    assert not peer.connection.closed


def test_a_burst_of_requests_waits_until_the_first_has_been_authenticated():
    peer = Peer()
    peer.send(*(encode_frame(frames.HEADERS, END, number, REQUEST) for number in range(1, 4000, 2)))
    assert peer.connection.is_throttled
    assert len(peer.heard) < 2000
    peer.connection.trust()
    peer.send()
    assert len(peer.heard) == 2000


def test_a_change_of_the_windows_costs_work_for_each_stream():
    peer = Peer()
    for number in range(1, 2000, 2):
        peer.connection.send_headers(peer.open(number, END).stream, HEAD)
    peer.send(*(setting(Setting.INITIAL_WINDOW_SIZE, size) for size in range(100)))
    assert peer.farewell()[0] is ErrorCode.ENHANCE_YOUR_CALM


def test_a_client_that_acknowledges_each_message_is_never_slowed_down():
    peer = Peer(min_ping_interval=None)
    stream = peer.open(1, END).stream
    peer.connection.send_headers(stream, HEAD)
    peer.connection.budget.work = 10
    for _ in range(100):
        peer.connection.send_data(stream, b"x")
        peer.send(window(0, 1), window(1, 1), encode_frame(frames.PING, 0, 0, bytes(8)))
    assert not peer.connection.is_throttled
    assert not peer.connection.closed


@pytest.mark.parametrize("allowance", [UNAUTHENTICATED, AUTHENTICATED], ids=["before", "after"])
def test_streams_are_refused_while_their_headers_fill_the_budget(allowance):
    peer = Peer()
    if allowance is AUTHENTICATED:
        peer.connection.trust()
    peer.open(1, END, REQUEST + REMEMBER_LARGE_FIELD)
    for number in range(3, 2001, 2):
        peer.now += 1
        peer.send(encode_frame(frames.HEADERS, END, number, LARGE_HEADERS))
    assert {code for _, code in peer.resets()} == {ErrorCode.REFUSED_STREAM}
    assert len(peer.heard) * 15 * 3800 < allowance.request_bytes / 3
    peer.connection.respond(peer.heard[3].stream, HEAD, b"")
    assert peer.open(2001, END, LARGE_HEADERS).ended


def test_bodies_wait_in_the_client_until_it_has_authenticated():
    peer = Peer(connection_window=1 << 20)
    credit, number = 1 << 20, 1
    while credit >= 16_000:
        assert number < 1000
        peer.open(number)
        peer.send(encode_frame(frames.DATA, 0, number, bytes(16_000)))
        credit += sum(read_window_updates(peer).values()) - 16_000
        number += 2
    peer.connection.trust()
    assert 0 in read_window_updates(peer)


def read_window_updates(peer):
    return {
        stream: int.from_bytes(size) for kind, _, stream, size in peer.got() if kind == frames.WINDOW_UPDATE
    }


def test_large_bodies_take_turns():
    peer = Peer()
    peer.connection.trust()
    streams = [peer.open(number).stream for number in range(1, 41, 2)]
    for stream in streams:
        peer.connection.invite_body(stream, 2_000_000)
    assert list(read_window_updates(peer)) == list(range(1, 33, 2))
    peer.send(frames.encode_rst_stream(33, ErrorCode.CANCEL))
    peer.connection.respond(streams[0], HEAD, b"")
    assert list(read_window_updates(peer)) == [35]
    peer.send(encode_frame(frames.DATA, frames.END_STREAM, 3))
    assert list(read_window_updates(peer)) == [37]


ENDS = {
    "a reset by the client": lambda peer: peer.send(frames.encode_rst_stream(1, ErrorCode.CANCEL)),
    "a reset by the server": lambda peer: peer.connection.abort(
        peer.heard[1].stream, ErrorCode.INTERNAL_ERROR
    ),
    "a stream error": lambda peer: peer.send(window(1, 0)),
    "a connection error": lambda peer: peer.send(window(0, 0)),
    "a lost transport": lambda peer: peer.connection.on_transport_lost(),
    "a complete response": lambda peer: peer.send(window(0, 1 << 20), window(1, 1 << 20)),
}


@pytest.mark.parametrize("name", ENDS)
def test_however_a_stream_ends_it_leaves_nothing(name):
    peer = Peer()
    call = peer.open(1)
    peer.send(encode_frame(frames.DATA, 0, 1, bytes(1000)))
    peer.connection.invite_body(call.stream, 1 << 20)
    peer.connection.hold_response_bytes(call.stream, 100_000)
    peer.connection.respond(call.stream, HEAD, bytes(100_000))
    assert all(count_held_bytes(peer.connection))
    ENDS[name](peer)
    assert count_held_bytes(peer.connection) == (0, 0, 0)
    assert (call.stream.ended, call.stream.queued, call.stream.receiver) == (True, 0, None)
    assert (call.reset_by is None) == (name == "a complete response")


def test_only_the_state_machine_writes_its_fields():
    root = Path(kube.__file__).parent
    fields = {*Stream.__slots__, *Http2Session.__slots__, *Budget.__slots__}
    owners = ("stream", "_frames", "machine", "connection", "_http2", "budget")
    shells = [root / "apiserver/http/http2.py", *(root / "etcd/server").glob("*.py")]
    writes = [
        f"{path.name}: {ast.unparse(node)}"
        for path in shells
        for node in ast.walk(ast.parse(path.read_bytes()))
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
        if node.attr in fields and ast.unparse(node.value).endswith(owners)
    ]
    assert not writes
