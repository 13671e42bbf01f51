"""Answers queries for the cluster's zone, and forwards all other queries."""

import random
from collections.abc import Callable
from typing import Final

import dns.edns
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdataclass
import dns.rdatatype
from dns.message import Message
from dns.name import Name

from kube.dns import messages
from kube.dns.forwarder import UpstreamDnsForwarder
from kube.dns.zone import Zone

_ZONE_TRANSFER_TYPES: Final = frozenset({dns.rdatatype.AXFR, dns.rdatatype.IXFR})


class DnsQueryResponder:
    def __init__(
        self,
        zone: Zone,
        forwarder: UpstreamDnsForwarder,
        rng: random.Random,
        is_complete: Callable[[], bool],
    ) -> None:
        """``is_complete`` returns whether the zone has loaded all Services. Until then, unknown names get
        SERVFAIL instead of NXDOMAIN.
        """
        self._zone = zone
        self._forwarder = forwarder
        self._rng = rng
        self._is_complete = is_complete

    async def respond(self, wire: bytes, *, by_tcp: bool = False) -> bytes:
        """Returns the response to a message, or b"" if no response should be sent."""
        try:
            query = dns.message.from_wire(wire)
            response = dns.message.make_response(
                query, recursion_available=True, our_payload=messages.MAX_PACKET
            )
        except dns.exception.DNSException:
            return messages.build_format_error_response(wire)
        size = messages.MAX_MESSAGE if by_tcp else min(max(512, query.payload), messages.MAX_PACKET)
        problem = _validate_query(query)
        if problem is None:
            try:
                await self._fill_response(query, response, size)
            # These errors mean that a Kubernetes object's name is not a valid DNS name.
            except dns.exception.SyntaxError, dns.name.NameTooLong:
                problem = dns.rcode.SERVFAIL
        if problem is not None:
            response.set_rcode(problem)
        return messages.encode_within_size_limit(response, size, self._rng)

    async def _fill_response(self, query: Message, response: Message, size: int) -> None:
        (question,) = query.question
        kind = dns.rdatatype.to_text(question.rdtype)
        answer = self._zone.answer(messages.name_to_string(question.name), kind)
        if answer is None:
            await self._forward(query, question.name, response)
            return
        response.flags |= dns.flags.AA
        messages.add_answer_records(response, answer, size, self._rng)
        if not answer.exists:
            response.set_rcode(dns.rcode.NXDOMAIN if self._is_complete() else dns.rcode.SERVFAIL)
        if answer.alias:
            await self._forward(query, dns.name.from_text(answer.alias), response)

    async def _forward(self, query: Message, name: Name, response: Message) -> None:
        signatures = bool(query.ednsflags & dns.flags.DO)
        found = await self._forwarder.resolve((name, query.question[0].rdtype, signatures))
        response.set_rcode(found.rcode())
        response.answer = [*response.answer, *found.answer]
        response.authority = found.authority
        response.additional = found.additional


def _validate_query(query: Message) -> dns.rcode.Rcode | None:
    """Returns the error code for a well-formed but unsupported query, or None."""
    if query.opcode() != dns.opcode.QUERY:
        return dns.rcode.NOTIMP
    if query.edns > 0:
        return dns.rcode.BADVERS
    if len(query.question) != 1:
        return dns.rcode.FORMERR
    (question,) = query.question
    if question.rdclass != dns.rdataclass.IN or question.rdtype in _ZONE_TRANSFER_TYPES:
        return dns.rcode.REFUSED
    return None
