"""The library h2 plays a client that changes its settings, pads its frames, resets streams and disappears.

It talks to the server's connection through a transport in memory, so a seed replays exactly.
"""

import asyncio
from dataclasses import dataclass, field
from random import Random

import h2.connection
import h2.events
import pytest
from h2.settings import SettingCodes

from kube.apimachinery.errors import ApiError
from kube.apiserver.http.http2 import Http2Connection
from kube.apiserver.http.messages import HttpResponse
from kube.apiserver.http.responder import SharedHttpServerState
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from tests.base.wire.http2.client import count_held_bytes
from tests.repetitions import sample

SIZES = (0, 1, 1000, 40_000, 65_000, 300_000)
SETTINGS = {
    SettingCodes.INITIAL_WINDOW_SIZE: (0, 100, 5000, 65_535, 1 << 20),
    SettingCodes.MAX_FRAME_SIZE: (16_384, 20_000, 1 << 20),
    SettingCodes.HEADER_TABLE_SIZE: (0, 100, 4096),
}


async def echo(request):
    """The path chooses one of the three kinds of body."""
    try:
        body = await request.body()
    except ApiError:
        return HttpResponse(400)
    pieces = [body[start : start + 30_000] for start in range(0, len(body), 30_000)]

    async def stream():
        for piece in pieces:
            yield piece

    return HttpResponse(200, {"/whole": body, "/pieces": iter(pieces), "/stream": stream()}[request.path])


class MemoryTransport(asyncio.Transport):
    def __init__(self):
        super().__init__()
        self.written = bytearray()

    def write(self, data):
        self.written += data

    def is_closing(self):
        return False

    def set_write_buffer_limits(self, high=None, low=None):
        pass


@dataclass
class Call:
    body: bytes
    sent: int = 0
    is_sent: bool = False
    received: bytearray = field(default_factory=bytearray)


class Client:
    def __init__(self, rng, server):
        self.rng, self.server = rng, server
        self.calls = {}
        self.completed = 0
        self.awaits_acknowledgement = True
        self.transport = MemoryTransport()
        self.machine = h2.connection.H2Connection()
        self.machine.initiate_connection()
        server.connection_made(self.transport)

    def open_stream(self):
        number, body = self.machine.get_next_available_stream_id(), self.rng.randbytes(self.rng.choice(SIZES))
        path = self.rng.choice(["/whole", "/pieces", "/stream"])
        headers = {":method": "POST", ":path": path, ":scheme": "https", ":authority": "a"}
        if self.rng.random() < 0.5:
            headers["content-length"] = str(len(body))
        self.machine.send_headers(number, list(headers.items()))
        self.calls[number] = Call(body)

    def upload(self):
        for number, call in self.calls.items():
            for _ in range(self.rng.randrange(8)):
                padding = self.rng.choice([None, 0, 255])
                room = min(self.machine.local_flow_control_window(number), 16_384) - 256
                if call.is_sent or room <= 0:
                    break
                piece = call.body[call.sent : call.sent + self.rng.randint(1, room)]
                call.sent += len(piece)
                call.is_sent = call.sent == len(call.body)
                self.machine.send_data(number, piece, end_stream=call.is_sent, pad_length=padding)

    def change_settings(self):
        if not self.awaits_acknowledgement:  # h2 loses track of several changes that are under way
            key = self.rng.choice(list(SETTINGS))
            self.machine.update_settings({key: self.rng.choice(SETTINGS[key])})
            self.awaits_acknowledgement = True

    def widen_windows(self):
        for number in (None, *self.calls):
            if self.rng.random() < 0.5:
                self.machine.increment_flow_control_window(self.rng.choice([1, 3000, 100_000]), number)

    def reset_stream(self):
        if self.calls:
            number = self.rng.choice(list(self.calls))
            self.machine.reset_stream(number)
            del self.calls[number]

    async def exchange(self):
        """Delivers the bytes of both directions. h2 raises if the server exceeds a window or a limit."""
        data = self.machine.data_to_send()
        cut = self.rng.randint(0, len(data))
        self.server.data_received(data[:cut])
        self.server.data_received(data[cut:])
        for _ in range(self.rng.randrange(5)):
            await asyncio.sleep(0)
        written, self.transport.written = bytes(self.transport.written), bytearray()
        # h2 applies a new limit on the size of frames only to its next call.
        while written:
            end = 9 + int.from_bytes(written[:3])
            self._allow_empty_data(written[:end])
            for event in self.machine.receive_data(written[:end]):
                self._handle(event)
            written = written[end:]

    def _allow_empty_data(self, frame):
        """An empty DATA frame needs no window (RFC 9113, 6.9.1), but h2 refuses it if the window is negative."""
        number = int.from_bytes(frame[5:9])
        if frame[:4] == bytes(4) and number in self.calls:
            self.machine.increment_flow_control_window(1 << 20, number)

    def _handle(self, event):
        assert not isinstance(event, h2.events.ConnectionTerminated)
        call = self.calls.get(getattr(event, "stream_id", 0))
        if isinstance(event, h2.events.SettingsAcknowledged):
            self.awaits_acknowledgement = False
        elif call is not None:
            assert not isinstance(event, h2.events.StreamReset)
            if isinstance(event, h2.events.DataReceived):
                call.received += event.data
                assert call.body.startswith(call.received)
            elif isinstance(event, h2.events.StreamEnded):
                assert call.received == call.body
                del self.calls[event.stream_id]
                self.completed += 1


@pytest.mark.parametrize("seed", sample(range(8), of=range(200)))
async def test_every_body_arrives_unchanged_and_no_task_or_byte_is_left(seed):
    rng = Random(seed)
    async with TaskOwner("server") as tasks:
        server = Http2Connection(
            SharedHttpServerState(echo, SystemClock(), tasks), asyncio.get_running_loop()
        )
        client = Client(rng, server)
        steps = {
            client.open_stream: 3,
            client.upload: 8,
            client.widen_windows: 4,
            client.change_settings: 3,
            client.reset_stream: 1,
            server.pause_writing: 1,
            server.resume_writing: 2,
        }
        for step in rng.choices(list(steps), list(steps.values()), k=120):
            step()
            await client.exchange()
        if seed % 2:  # the others lose their connection in the middle
            server.resume_writing()
            for _ in range(2000):
                client.upload()
                client.widen_windows()
                await client.exchange()
                if not client.calls:
                    break
            assert client.completed
            assert not client.calls
        server.connection_lost(None)
        for _ in range(100):
            await asyncio.sleep(0)
        assert not tasks.names()
        assert not server.machine.streams
        assert count_held_bytes(server.machine) == (0, 0, 0)
