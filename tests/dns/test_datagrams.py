"""Orders of UDP packets that only some event loops produce. The test plays the transport."""

import asyncio
import socket
from contextlib import aclosing

import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import pytest

from kube.dns.forwarder import UpstreamDnsForwarder
from kube.dns.server import DnsServer
from tests.clock import FakeClock


class Transport:
    def __init__(self):
        self.protocol = None
        self.sent = asyncio.Queue()

    async def connect(self, create_protocol, **_):
        self.protocol = create_protocol()
        self.protocol.connection_made(self)
        return self, self.protocol

    def sendto(self, data, _address=None):
        self.sent.put_nowait(data)

    def close(self):
        pass


@pytest.fixture
async def transport(monkeypatch):
    transport = Transport()
    monkeypatch.setattr(asyncio.get_running_loop(), "create_datagram_endpoint", transport.connect)
    return transport


async def test_the_forwarder_ignores_what_follows_the_response(transport):
    def respond(query):
        response = dns.message.make_response(dns.message.from_wire(query))
        for rcode in (dns.rcode.NXDOMAIN, dns.rcode.REFUSED):
            response.set_rcode(rcode)
            transport.protocol.datagram_received(response.to_wire(), None)
        transport.protocol.error_received(ConnectionRefusedError())

    transport.sendto = respond
    forwarder = UpstreamDnsForwarder([("127.0.0.1", 0)], FakeClock())
    response = await forwarder.resolve((dns.name.from_text("example.com"), dns.rdatatype.A, False))
    assert response.rcode() == dns.rcode.NXDOMAIN


async def test_the_server_sends_no_empty_packet_and_drops_a_query_after_it_has_closed(transport):
    async def echo(wire):
        return wire.strip()

    async def listen(kind):
        return [unbound] if kind == socket.SOCK_DGRAM else []

    with socket.socket(type=socket.SOCK_DGRAM) as unbound:
        async with aclosing(DnsServer(echo)) as server:
            await server.start(listen)
            for query in (b" ", b"next"):
                transport.protocol.datagram_received(query, None)
            assert await transport.sent.get() == b"next"
    transport.protocol.datagram_received(b"late", None)
    assert transport.sent.empty()
