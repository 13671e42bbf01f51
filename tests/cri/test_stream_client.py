"""The refusal of a streaming server, which arrives in pieces."""

import asyncio
from unittest.mock import Mock

import pytest

from kube.cri.interface import RuntimeServiceError
from kube.cri.stream_client import REMOTE_COMMAND_PROTOCOL, open_spdy_channels


@pytest.mark.parametrize(
    ("start", "ends"),
    [
        (b"Content-Length: 7\r\n\r\n", False),
        (b"Transfer-Encoding: chunked\r\n\r\n7\r\n", False),
        (b"\r\n", True),
    ],
)
async def test_the_reason_is_read_whole(start, ends):
    reader, loop = asyncio.StreamReader(), asyncio.get_running_loop()

    async def dial(*_):
        reader.feed_data(b"HTTP/1.1 404 Not Found\r\n" + start + b"no ")
        loop.call_soon(reader.feed_data, b"exec")
        if ends:
            loop.call_soon(reader.feed_eof)
        return reader, Mock()

    with pytest.raises(RuntimeServiceError, match=r"^unable to upgrade connection: no exec$"):
        async with open_spdy_channels("http://127.0.0.1:1/exec", REMOTE_COMMAND_PROTOCOL, dial=dial):
            pass
