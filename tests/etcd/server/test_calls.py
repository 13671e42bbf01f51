"""Calls of gRPC without a socket. The cost of a request depends on its length, and not on the size of its
frames.
"""

import asyncio
import time
import tracemalloc

import pytest

from kube.base.concurrency.tasks import TaskOwner
from kube.base.wire.http2 import frames
from kube.base.wire.http2.connection import Http2Session
from kube.base.wire.http2.hpack import encode
from kube.base.wire.http2.limits import Http2Limits
from kube.etcd.protobuf import messages
from kube.etcd.server.calls import GrpcDispatcher, GrpcMethod, RpcAdmissionHook
from tests.store.waiting import until

PATH = "/etcdserverpb.KV/Put"
HEADERS = encode([(b":method", b"POST"), (b":path", PATH.encode()), (b"content-type", b"application/grpc")])


async def put_in_frames(value: bytes, size: int) -> tuple[bytes, int]:
    """Sends a put in frames of ``size`` bytes. Returns the value that the handler got, and how many bytes were
    allocated for the frames. Each copy of what has arrived before adds to them.
    """
    arrived: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    async def put(request: messages.PutRequest) -> messages.PutResponse:
        arrived.set_result(request.value)
        return messages.PutResponse()

    body = messages.PutRequest(key=b"k", value=value).SerializeToString()
    body = b"\0" + len(body).to_bytes(4, "big") + body
    starts = range(0, len(body), size)
    async with TaskOwner("calls") as tasks:
        endpoint = GrpcMethod(PATH, messages.PutRequest, put, is_streaming=False)
        dispatcher = GrpcDispatcher({PATH: endpoint}, tasks, RpcAdmissionHook(), max_message=1 << 21)
        connection = Http2Session(
            lambda: None, time.monotonic, Http2Limits(), dispatcher.make_stream_handler()
        )
        connection.start()
        connection.receive(frames.PREFACE + frames.encode_settings({}))
        connection.receive(frames.encode_frame(frames.HEADERS, frames.END_HEADERS, 1, HEADERS))
        allocated = 0
        tracemalloc.start()
        try:
            for at in starts:
                frame = frames.encode_frame(frames.DATA, 0, 1, body[at : at + size])
                tracemalloc.clear_traces()
                connection.receive(frame)
                allocated += tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
        connection.receive(frames.encode_frame(frames.DATA, frames.END_STREAM, 1))
        return await arrived, allocated


@pytest.mark.parametrize("size", [1, 2, 5, 7, 10_000])
async def test_a_request_is_reassembled_from_any_frames(size: int) -> None:
    value = bytes(range(256))
    assert (await put_in_frames(value, size))[0] == value


async def test_a_large_request_in_single_bytes_costs_no_more_for_each_than_a_small_one() -> None:
    _, small = await put_in_frames(bytes(200), 1)
    _, large = await put_in_frames(bytes(10 * 200), 1)
    assert large < 10 * small * 1.5


async def test_a_stream_that_is_reset_before_its_handler_starts_is_forgotten() -> None:
    async with TaskOwner("calls") as tasks:
        endpoint = GrpcMethod(PATH, messages.PutRequest, lambda _: asyncio.Event().wait(), is_streaming=True)
        dispatcher = GrpcDispatcher({PATH: endpoint}, tasks, RpcAdmissionHook(), max_message=1 << 21)
        connection = Http2Session(
            lambda: None, time.monotonic, Http2Limits(), dispatcher.make_stream_handler()
        )
        connection.receive(frames.PREFACE + frames.encode_settings({}))
        for stream in (1, 3):
            connection.receive(frames.encode_frame(frames.HEADERS, frames.END_HEADERS, stream, HEADERS))
            connection.receive(frames.encode_rst_stream(stream, frames.ErrorCode.CANCEL))
        assert connection.is_trusted
        await until(lambda: not dispatcher.streaming)
