"""Whatever frames a peer sends, the state machine raises nothing, stays bounded, and writes whole frames."""

from hypothesis import example, given
from hypothesis import strategies as st

from kube.base.wire.http2 import frames
from kube.base.wire.http2.frames import ErrorCode
from tests.base.wire.http2.client import END, HEAD, REQUEST, Peer

STREAMS = st.sampled_from([0, 1, 1, 3, 3, 5, 2])
PAYLOADS = st.sampled_from([b"", REQUEST, b"\0\0\0\1", b"\0\4\0\0\0\1", bytes(5), bytes(8)]) | st.binary(
    max_size=20
)
FLAGS = st.sampled_from([0, frames.END_HEADERS, END]) | st.integers(0, 255)
FRAMES = st.lists(
    st.builds(frames.encode_frame, st.integers(0, 10), FLAGS, STREAMS, PAYLOADS)
    | st.builds(frames.encode_frame, st.just(frames.HEADERS), FLAGS, STREAMS, st.just(REQUEST)),
    max_size=12,
)


def play(pieces):
    peer = Peer(max_concurrent_streams=2, min_ping_interval=None)
    peer.open(1)
    peer.connection.send_data(peer.heard[1].stream, bytes(70_000))
    for piece in pieces:
        peer.send(piece)
        assert len(peer.connection.streams) <= 2
        assert peer.connection.budget.responses == sum(
            each.queued for each in peer.connection.streams.values()
        )
    heard = {
        number: (each.headers, each.body, each.ended, each.reset_by) for number, each in peer.heard.items()
    }
    return heard, peer.got(), peer.connection.closed


@given(FRAMES, st.integers(1, 30))
@example([frames.encode_frame(frames.DATA, frames.END_STREAM, 1, b"body")], 1)
def test_the_outcome_does_not_depend_on_how_the_bytes_are_split(sent, size):
    data = b"".join(sent)
    assert play([data]) == play(data[start : start + size] for start in range(0, len(data), size))


def test_streams_that_have_a_response_may_be_reset_without_limit():
    peer = Peer()
    for number in range(1, 6000, 2):
        peer.connection.send_headers(peer.open(number, END).stream, HEAD)
        peer.send(frames.encode_rst_stream(number, ErrorCode.CANCEL))
    assert not peer.connection.closed


def test_the_pings_of_an_idle_client_never_add_up_to_a_flood():
    peer = Peer(min_ping_interval=None)
    for _ in range(3000):
        peer.now += 30
        peer.send(frames.encode_frame(frames.PING, 0, 0, bytes(8)))
    assert not peer.connection.closed
