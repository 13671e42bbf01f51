import asyncio
import socket
from contextlib import closing

from kube.base.wire.channels import MAX_UNREAD_BYTES, Channel
from tests.models import for_each_seed


@for_each_seed
async def test_a_slow_reader_gets_all_chunks_in_order_and_holds_the_sender_back(rng):
    async def feed():
        for _ in range(30):
            unread.append(rng.randbytes(rng.randrange(1, 30_000)))
            await channel.feed_received_data(unread[-1])
            assert sum(map(len, unread)) <= MAX_UNREAD_BYTES
        channel.feed_eof()

    channel, unread = Channel(0, None), []
    feeding = asyncio.create_task(feed())
    while chunk := await channel.read():
        assert chunk == unread.pop(0)
        await asyncio.sleep(rng.random())
    await feeding
    assert not unread


async def test_a_transport_stays_paused_until_the_buffer_has_room():
    ours, theirs = socket.socketpair()
    _, writer = await asyncio.open_connection(sock=ours)
    channel, reading = Channel(0, None), []
    with theirs, closing(writer):
        for chunk in (b"a", b"b", bytes(MAX_UNREAD_BYTES)):
            channel.feed_without_waiting(chunk, writer.transport)
        for _ in range(2):
            await channel.read()
            reading.append(writer.transport.is_reading())
    await writer.wait_closed()
    assert reading == [False, True]
