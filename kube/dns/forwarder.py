"""Forwards queries for external names to upstream DNS servers.

The limits match CoreDNS's ``forward`` plugin with kubeadm's configuration.
"""

from collections.abc import Sequence
from typing import Any, Final

import dns.exception
import dns.flags
import dns.message
import dns.rcode
from dns.message import Message

from kube.base.clock import Clock
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.dns.cache import DnsCache, Question
from kube.dns.messages import MAX_PACKET
from kube.dns.server import Address

DEADLINE: Final = 5.0
SERVER_SECONDS: Final = 2.0
"""The seconds to wait for one server before trying the next."""
MAX_CONCURRENT: Final = 1000


class UpstreamDnsForwarder:
    def __init__(self, servers: Sequence[Address], clock: Clock) -> None:
        """The servers are tried in order until one responds."""
        self._servers = servers
        self._clock = clock
        self._cache = DnsCache()
        self._in_flight = 0

    async def resolve(self, question: Question) -> Message:
        """Resolves a DNS question. The response is REFUSED if too many queries are in flight, or SERVFAIL if
        no server responds.

        The returned message is the cached object itself, not a copy. A later call may modify it.
        """
        response = self._cache.get(question, self._clock.monotonic())
        if response is not None:
            return response
        name, kind, signatures = question
        query = dns.message.make_query(name, kind, use_edns=True, payload=MAX_PACKET, want_dnssec=signatures)
        if self._in_flight >= MAX_CONCURRENT:
            return _error_response(query, dns.rcode.REFUSED)
        self._in_flight += 1
        try:
            async with asyncio.timeout(DEADLINE):
                response = await self._query_servers(query)
        except TimeoutError:
            return _error_response(query, dns.rcode.SERVFAIL)
        finally:
            self._in_flight -= 1
        self._cache.put(question, response, self._clock.monotonic())
        return self._cache.get(question, self._clock.monotonic()) or response

    async def _query_servers(self, query: Message) -> Message:
        for server in self._servers:
            try:
                async with asyncio.timeout(SERVER_SECONDS):
                    response = await _query_udp(server, query)
                    return await _query_tcp(server, query) if response.flags & dns.flags.TC else response
            except OSError, EOFError, TimeoutError, dns.exception.DNSException:
                continue
        return _error_response(query, dns.rcode.SERVFAIL)


def _error_response(query: Message, rcode: dns.rcode.Rcode) -> Message:
    response = dns.message.make_response(query)
    response.set_rcode(rcode)
    return response


class _UDPClientProtocol(asyncio.DatagramProtocol):
    """Waits for the response to one query, and ignores all other packets."""

    def __init__(self, query: Message) -> None:
        self._query = query
        self.received: asyncio.Future[Message] = asyncio.get_running_loop().create_future()

    def datagram_received(self, data: bytes, _: Any) -> None:
        try:
            response = dns.message.from_wire(data)
        except dns.exception.DNSException:
            return
        if self._query.is_response(response) and not self.received.done():
            self.received.set_result(response)

    def error_received(self, error: Exception) -> None:
        if not self.received.done():
            self.received.set_exception(error)


async def _query_udp(server: Address, query: Message) -> Message:
    """Sends a query over UDP. Raises OSError."""
    loop = asyncio.get_running_loop()
    transport, protocol = await loop.create_datagram_endpoint(
        lambda: _UDPClientProtocol(query), remote_addr=server
    )
    try:
        transport.sendto(query.to_wire())
        return await protocol.received
    finally:
        transport.close()


async def _query_tcp(server: Address, query: Message) -> Message:
    """Sends a query over TCP. Raises OSError, EOFError or DNSException."""
    reader, writer = await open_connection(*server)
    try:
        writer.write(query.to_wire(prepend_length=True))
        size = int.from_bytes(await reader.readexactly(2), "big")
        response = dns.message.from_wire(await reader.readexactly(size))
        if not query.is_response(response):
            raise ConnectionError("the response does not match the query")
        return response
    finally:
        writer.close()
