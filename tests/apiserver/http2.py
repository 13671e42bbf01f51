"""An HTTP/2 client on the library h2, and a bridge that lets tests with an HTTP/1.1 client use it."""

import asyncio
import ssl
from collections import deque
from contextlib import asynccontextmanager, suppress

import h2.config
import h2.connection
import h2.events
import h2.exceptions
from h2.settings import SettingCodes

from kube.base.wire.transports import abort_transport

PROTOCOLS = ("http/1.1", "h2")


class StreamResetError(ConnectionError):
    """Its argument is the error code, or None if the connection has closed."""


class Response:
    """The server gets credit only for what the test has read."""

    def __init__(self, client, number):
        self.id = number
        self.events = deque()
        self._client = client

    async def _next_event(self):
        await self._client.wait_until(lambda: self.events or self._client.is_closed)
        event = self.events.popleft() if self.events else None
        if event is None or isinstance(event, h2.events.StreamReset):
            raise StreamResetError(event and event.error_code)
        return event

    async def read_head(self):
        """Returns the status and the other headers."""
        (_, status), *headers = (await self._next_event()).headers
        return int(status), [(name.decode(), value.decode("latin-1")) for name, value in headers]

    async def read_piece(self):
        """Returns b"" at the end."""
        while not isinstance(event := await self._next_event(), h2.events.StreamEnded):
            self._client.machine.acknowledge_received_data(event.flow_controlled_length, self.id)
            self._client.flush()
            if event.data:
                return event.data
        return b""

    async def read(self):
        """Returns the status and the whole body."""
        status, _ = await self.read_head()
        pieces = []
        while piece := await self.read_piece():
            pieces.append(piece)
        return status, b"".join(pieces)

    async def write(self, body):
        """Sends the whole body, unless the server responds before."""
        machine = self._client.machine
        with suppress(h2.exceptions.StreamClosedError):
            while body:
                await self._client.wait_until(
                    lambda: self.events or machine.local_flow_control_window(self.id)
                )
                if self.events:
                    return
                size = min(machine.local_flow_control_window(self.id), machine.max_outbound_frame_size)
                machine.send_data(self.id, body[:size])
                body = body[size:]
                self._client.flush()
            machine.end_stream(self.id)
            self._client.flush()

    def cancel(self):
        with suppress(h2.exceptions.ProtocolError):
            self._client.machine.reset_stream(self.id, 8)
            self._client.flush()


class _Machine(h2.connection.H2Connection):
    def _receive_goaway_frame(self, frame):
        """h2 would refuse the rest of the responses that are under way."""
        event = h2.events.ConnectionTerminated()
        event.error_code = frame.error_code
        return [], [event]


class Http2Client(asyncio.Protocol):
    def __init__(self, window):
        config = h2.config.H2Configuration(validate_outbound_headers=False, normalize_outbound_headers=False)
        self.machine = _Machine(config)
        self.goaway = None
        """The error code of the server's GOAWAY."""
        self.is_closed = False
        self._window = window
        self._responses = {}
        self._changed = asyncio.Event()

    def connection_made(self, transport):
        self.transport = transport
        self.machine.initiate_connection()
        self.machine.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: self._window})
        self.machine.increment_flow_control_window(1 << 30)
        self.flush()

    def data_received(self, data):
        for event in self.machine.receive_data(data):
            if isinstance(event, h2.events.ConnectionTerminated):
                self.goaway = event.error_code
            elif (response := self._responses.get(getattr(event, "stream_id", 0))) and not isinstance(
                event, h2.events.WindowUpdated
            ):
                response.events.append(event)
        self.flush()
        self._changed.set()

    def connection_lost(self, exc):
        self.is_closed = True
        self._changed.set()

    async def wait_until(self, condition):
        while not condition():
            if self.is_closed:
                raise StreamResetError(None)
            self._changed.clear()
            await self._changed.wait()

    def flush(self):
        if (data := self.machine.data_to_send()) and not self.transport.is_closing():
            self.transport.write(data)

    def send(self, method, target, headers=(), *, has_body=False):
        number = self.machine.get_next_available_stream_id()
        first = {":method": method, ":path": target, ":scheme": "https", ":authority": "localhost"}
        self.machine.send_headers(number, [*first.items(), *headers], end_stream=not has_body)
        self.flush()
        response = self._responses[number] = Response(self, number)
        return response


@asynccontextmanager
async def connect(port, *, window=65_535):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2", "http/1.1"])
    transport, client = await asyncio.get_running_loop().create_connection(
        lambda: Http2Client(window), "127.0.0.1", port, ssl=context
    )
    try:
        assert transport.get_extra_info("ssl_object").selected_alpn_protocol() == "h2"
        yield client
    finally:
        transport.abort()
        await client.wait_until(lambda: client.is_closed)


@asynccontextmanager
async def bridge(port):
    """Yields a plain port whose requests reach the TLS port over HTTP/2. Upgrades stay on HTTP/1.1, as with any client."""
    tasks = set()

    async def serve(reader, writer):
        tasks.add(asyncio.current_task())
        try:
            with suppress(ConnectionError, asyncio.IncompleteReadError, asyncio.CancelledError):
                head = await reader.readuntil(b"\r\n\r\n")
                await (_tunnel if b"\r\nupgrade:" in head.lower() else _translate)(port, head, reader, writer)
        finally:
            writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0, limit=1 << 20) as server:
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks)


async def _tunnel(port, head, reader, writer):
    async def copy(source, sink):
        try:
            while data := await source.read(65_536):
                sink.write(data)
        finally:
            sink.close()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    far_writer.write(head)
    try:
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
    finally:
        abort_transport(far_writer.transport)


async def _translate(port, head, reader, writer):
    first, *lines = head.rstrip(b"\r\n").split(b"\r\n")
    method, target, _ = first.split(b" ")
    fields = [(name.lower(), value.strip()) for name, _, value in (line.partition(b":") for line in lines)]
    body = await reader.readexactly(int(dict(fields).get(b"content-length", 0)))
    async with connect(port) as client:
        headers = [each for each in fields if each[0] not in (b"connection", b"host")]
        response = client.send(method, target, headers, has_body=bool(body))
        leaving = asyncio.ensure_future(reader.read())
        leaving.add_done_callback(lambda _: client.transport.abort())
        try:
            if body:
                await response.write(body)
            status, headers = await response.read_head()
            is_chunked = "content-length" not in dict(headers) and status not in (204, 304)
            headers += [("Connection", "close"), *([("Transfer-Encoding", "chunked")] if is_chunked else [])]
            lines = "".join(f"{name}: {value}\r\n" for name, value in headers)
            writer.write(f"HTTP/1.1 {status} \r\n{lines}\r\n".encode("latin-1"))
            while piece := await response.read_piece():
                writer.write(b"%x\r\n%b\r\n" % (len(piece), piece) if is_chunked else piece)
                await writer.drain()
            if is_chunked:
                writer.write(b"0\r\n\r\n")
        finally:
            leaving.cancel()
            await asyncio.gather(leaving, return_exceptions=True)
