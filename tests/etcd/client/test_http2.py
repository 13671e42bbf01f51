"""The client's HTTP/2 against the h2 library as its server, in situations that are hard to cause with an etcd."""

import asyncio

import h2.config
import h2.connection
import h2.events
import pytest
from h2.settings import SettingCodes

from kube.base.wire.http2 import frames
from kube.base.wire.http2.frames import ErrorCode
from kube.etcd.client import connection
from kube.etcd.client.connection import STREAM_WINDOW, GrpcConnection
from kube.etcd.client.endpoints import MemberEndpoint
from kube.etcd.client.errors import NOT_PROCESSED, GrpcError
from kube.simulation.loop import run
from tests.work import count_calls

HEADERS = MemberEndpoint("etcd:2379", None).encode_headers("/Service/Method", "")
OK = [(":status", "200")]


def framed(message):
    return len(message).to_bytes(5) + message


class Peer(asyncio.Transport):
    """The server's end of a connection in memory. h2 raises an error if the client violates the protocol."""

    def __init__(self):
        self.server = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        self.server.initiate_connection()
        self.events = []
        self.client = GrpcConnection()
        super().__init__()
        self.client.connection_made(self)
        self.client.data_received(self.server.data_to_send())

    def write(self, data):
        self.events += self.server.receive_data(data)

    def is_closing(self):
        return False

    def abort(self):
        self.client.connection_lost(None)

    def find(self, kind):
        return [each for each in self.events if isinstance(each, kind)]

    async def exchange(self, chunk=1 << 20):
        data = self.server.data_to_send()
        for start in range(0, len(data), chunk):
            self.client.data_received(data[start : start + chunk])
        for _ in range(3):
            await asyncio.sleep(0)

    async def call(self, request=b"", seconds=600):
        task = asyncio.ensure_future(self.client.call(HEADERS, request, seconds))
        await self.exchange()
        return task

    def respond(self, stream, message):
        self.server.send_headers(stream, OK)
        self.server.send_data(stream, framed(message), pad_length=3)
        self.server.send_headers(stream, [("grpc-status", "0")], end_stream=True)


@pytest.fixture
async def peer():
    made = Peer()
    yield made
    made.client.close("the test has ended")


async def test_a_request_obeys_flow_control_and_its_response_may_arrive_byte_by_byte(peer):
    peer.server.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 1000})
    call = await peer.call(bytes(100_000))
    peer.server.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 80_000})
    for stream in (None, 1):
        await peer.exchange()
        assert not peer.find(h2.events.StreamEnded)
        peer.server.increment_flow_control_window(50_000, stream)
    await peer.exchange()
    assert b"".join(each.data for each in peer.find(h2.events.DataReceived)) == framed(bytes(100_000))
    peer.respond(1, b"done")
    await peer.exchange(chunk=1)
    assert await call == b"done"


async def test_an_unread_stream_is_bounded_and_one_read_returns_all_its_messages(peer):
    call = peer.client.start_call(HEADERS, b"", is_streaming=True)
    await peer.exchange()
    peer.server.send_headers(1, OK)
    count = STREAM_WINDOW // 8192
    for _ in range(count):
        peer.server.send_data(1, framed(bytes(8192 - 5)))
    await peer.exchange()
    assert peer.server.local_flow_control_window(1) == 0
    assert len(await peer.client.read(call)) == count
    await peer.exchange()
    assert peer.server.local_flow_control_window(1) == STREAM_WINDOW


async def test_only_calls_that_the_server_never_began_count_as_not_processed(peer):
    calls = [await peer.call() for _ in range(4)]
    peer.server.reset_stream(1, ErrorCode.REFUSED_STREAM)
    peer.server.reset_stream(3, ErrorCode.INTERNAL_ERROR)
    peer.server.close_connection(last_stream_id=5)
    await peer.exchange()
    assert not peer.client.accepts_calls
    assert not calls[2].done()
    peer.abort()
    errors = await asyncio.gather(*calls, return_exceptions=True)
    assert [each.status for each in errors] == [NOT_PROCESSED, "UNAVAILABLE", "UNAVAILABLE", NOT_PROCESSED]


async def limit_streams(peer, count):
    peer.server.update_settings({SettingCodes.MAX_CONCURRENT_STREAMS: count})
    await peer.exchange()


async def test_calls_beyond_the_limit_of_streams_start_in_order_unless_they_are_cancelled(peer):
    def list_requests():
        return b"".join(each.data[5:] for each in peer.find(h2.events.DataReceived))

    await limit_streams(peer, 2)
    calls = [await peer.call(b"%d" % number) for number in range(5)]
    calls.pop(2).cancel()
    await peer.exchange()
    assert list_requests() == b"01"
    peer.respond(1, b"done")
    await peer.exchange()
    assert list_requests() == b"013"
    await limit_streams(peer, 3)
    assert list_requests() == b"0134"
    for stream in (3, 5, 7):
        peer.respond(stream, b"done")
    await peer.exchange()
    assert await asyncio.gather(*calls) == [b"done"] * 4


@pytest.mark.parametrize("cause", ["timeout", "GOAWAY", "lost connection"])
async def test_a_call_that_never_got_a_stream_counts_as_not_processed(peer, cause):
    await limit_streams(peer, 1)
    running = await peer.call()
    queued = [await peer.call(seconds=0 if cause == "timeout" else 600) for _ in range(2)]
    if cause == "GOAWAY":
        peer.server.close_connection(last_stream_id=1)
        await peer.exchange()
    elif cause == "lost connection":
        peer.abort()
    errors = await asyncio.gather(*queued, return_exceptions=True)
    assert [each.status for each in errors] == [NOT_PROCESSED] * 2
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


async def test_a_connection_whose_streams_are_all_watches_takes_no_calls_and_closes_with_them(peer):
    await limit_streams(peer, 2)
    watches = [peer.client.start_call(HEADERS, b"", is_streaming=True) for _ in range(2)]
    assert not peer.client.accepts_calls
    for watch in watches:
        assert not peer.client.closed.is_set()
        peer.client.cancel(watch)
    assert peer.client.closed.is_set()


async def test_a_streaming_request_ends_after_its_response_and_without_a_reset(peer):
    call = asyncio.ensure_future(peer.client.call(HEADERS, b"", 600, is_streaming=True))
    await peer.exchange()
    assert not peer.find(h2.events.StreamEnded)
    peer.server.send_headers(1, OK)
    peer.server.send_data(1, framed(b"renewed"))
    await peer.exchange()
    assert peer.find(h2.events.StreamEnded)
    assert not call.done()
    peer.server.send_headers(1, [("grpc-status", "1")], end_stream=True)
    await peer.exchange()
    assert await call == b"renewed"
    assert not peer.find(h2.events.StreamReset)


@pytest.mark.parametrize(("code", "status"), [("403", "PERMISSION_DENIED"), ("502", "UNAVAILABLE")])
async def test_the_error_page_of_a_proxy_is_reported_with_its_status(peer, code, status):
    call = await peer.call()
    peer.server.send_headers(1, [(":status", code)])
    peer.server.send_data(1, b"<html>", end_stream=True)
    await peer.exchange()
    assert call.exception().status == status
    assert f"HTTP status {code}" in call.exception().detail


async def test_a_cancelled_call_is_reset_and_its_late_response_does_no_harm(peer):
    first, second = await peer.call(), await peer.call()
    peer.server.send_headers(1, [*OK, ("grpc-status", "0")])
    first.cancel()
    await asyncio.gather(first, return_exceptions=True)
    peer.respond(3, b"second")  # its status refers to the header table's entry from the first response
    await peer.exchange()
    assert await second == b"second"
    assert [each.stream_id for each in peer.find(h2.events.StreamReset)] == [1]


@pytest.mark.parametrize(
    ("trailers", "status", "detail"),
    [
        ([("grpc-status", "5"), ("grpc-message", "%C3%A4" * 9000)], "NOT_FOUND", "ä" * 9000),
        ([], "UNAVAILABLE", "the response has no gRPC status"),
    ],
    ids=["in several frames", "missing"],
)
async def test_the_status_becomes_an_error(peer, trailers, status, detail):
    call = await peer.call()
    peer.server.send_headers(1, OK + trailers, end_stream=True)
    await peer.exchange()
    assert (call.exception().status, call.exception().detail) == (status, detail)


async def test_a_server_of_another_protocol_is_named_as_the_cause(peer):
    peer.client.data_received(b"HTTP/1.1 400 Bad Request\r\n\r\n")
    assert "not valid HTTP/2" in peer.client.close_reason


@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_timeout_retires_the_connection_only_if_it_was_silent(is_frozen):
    async def main():
        peer = Peer()
        call = await peer.call(seconds=5)
        if not is_frozen:
            await peer.exchange()
        with pytest.raises(GrpcError, match="DEADLINE_EXCEEDED"):
            await call
        assert peer.client.accepts_calls is not is_frozen

    run(main())


def test_a_quiet_stream_lasts_as_long_as_pings_are_answered():
    async def main():
        peer = Peer()
        call, *_ = [peer.client.start_call(HEADERS, b"", is_streaming=True) for _ in range(20)]
        for _ in range(60):
            await asyncio.sleep(1)
            await peer.exchange()
        assert not call.is_over
        assert len(peer.find(h2.events.PingReceived)) <= 6
        with pytest.raises(GrpcError, match="did not answer a ping"):
            await asyncio.wait_for(peer.client.read(call), 16)

    run(main())


def test_an_idle_connection_stays_open_without_pings():
    async def main():
        peer = Peer()
        peer.client.cancel(peer.client.start_call(HEADERS, b""))
        await asyncio.sleep(60)
        assert (peer.client.accepts_calls, peer.find(h2.events.PingReceived)) == (True, [])

    run(main())


@pytest.mark.parametrize(
    ("data", "status", "error"), [(b"", "0", "UNAVAILABLE"), (framed(b"a"), "5", "NOT_FOUND")]
)
async def test_a_call_needs_a_message_and_a_good_status(peer, data, status, error):
    call = await peer.call()
    peer.server.send_headers(1, OK)
    peer.server.send_data(1, data)
    peer.server.send_headers(1, [("grpc-status", status)], end_stream=True)
    await peer.exchange()
    with pytest.raises(GrpcError, match=error):
        await call


async def test_the_last_messages_of_a_stream_are_read_before_its_end(peer):
    complete, broken = (peer.client.start_call(HEADERS, b"") for _ in range(2))
    await peer.exchange()
    peer.respond(1, b"a")
    peer.server.send_headers(3, OK)
    peer.server.send_data(3, framed(b"b"))
    peer.server.reset_stream(3)
    await peer.exchange()
    assert [await peer.client.read(each) for each in (complete, complete, broken)] == [[b"a"], [], [b"b"]]
    with pytest.raises(GrpcError, match="reset the stream"):
        await peer.client.read(broken)


async def test_acknowledgements_and_small_late_or_unknown_frames_get_no_reply(peer):
    peer.client.cancel(peer.client.start_call(HEADERS, b""))
    call = peer.client.start_call(HEADERS, b"", is_streaming=True)
    await peer.exchange()
    writes = []
    peer.write = writes.append
    for frame in (
        frames.encode_frame(frames.DATA, 0, 1, b"late"),
        frames.encode_frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1),
        frames.encode_rst_stream(1, ErrorCode.CANCEL),
        frames.encode_window_update(1, 10),
        frames.encode_frame(0xEE, 0, 0),
        frames.encode_frame(frames.SETTINGS, frames.ACK, 0),
        frames.encode_frame(frames.PING, frames.ACK, 0, bytes(8)),
        frames.encode_frame(frames.DATA, 0, 3, framed(b"a")),
    ):
        peer.client.data_received(frame)
    assert await peer.client.read(call) == [b"a"]
    await peer.exchange()
    assert (writes, peer.client.accepts_calls) == ([], True)


async def test_a_connection_takes_no_call_after_its_last_stream_whatever_the_settings_say(peer, monkeypatch):
    monkeypatch.setattr(connection, "_MAX_STREAM_ID", 3)
    for _ in range(2):
        peer.client.start_call(HEADERS, b"")
    peer.server.update_settings({SettingCodes.MAX_CONCURRENT_STREAMS: 100})
    await peer.exchange()
    assert not peer.client.accepts_calls


async def test_the_frames_of_an_iteration_share_a_write_unless_the_connection_has_closed(peer):
    await peer.exchange()
    peer.server.update_settings({SettingCodes.HEADER_TABLE_SIZE: 0})
    await peer.exchange()
    writes = []
    peer.write = writes.append
    peer.client.start_call(HEADERS, b"sent")
    await peer.exchange()
    peer.client.start_call(HEADERS, b"too late")
    peer.abort()
    await peer.exchange()
    assert [each[-4:] for each in writes] == [b"sent"]


async def test_endless_headers_close_the_connection(peer):
    peer.client.data_received(frames.encode_frame(frames.CONTINUATION, 0, 1, bytes(1 << 14)) * 65)
    assert "the headers are too long" in peer.client.close_reason


async def test_a_frame_costs_the_same_however_many_requests_wait_for_the_connections_window(peer):
    counts = []
    peer.client.start_call(HEADERS, bytes(frames.DEFAULT_WINDOW))
    for waiting in (1, 50):
        for _ in range(waiting):
            peer.client.start_call(HEADERS, b"")
        counts.append(count_calls(peer.client.data_received, frames.encode_window_update(1, 1)))
    assert counts[0] == counts[1]
