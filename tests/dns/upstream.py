"""A DNS server that stands for those outside of the cluster."""

import dns.flags
import dns.message
import dns.rcode
import dns.rrset

from kube.dns.server import DnsServer, make_socket_binder

RECORDS = {
    ("www.example.com.", "A"): ["192.0.2.1"],
    ("long.example.com.", "TXT"): [f"{number:0250}" for number in range(20)],
}


class Upstream:
    def __init__(self):
        self.asked = []
        self.is_silent = False
        self.wrong_id_over = ""
        self._server = DnsServer(self._respond)

    async def __aenter__(self):
        await self._server.start(make_socket_binder("127.0.0.1", 0))
        self.address = self._server.address
        return self

    async def __aexit__(self, *_):
        await self._server.aclose()

    async def _respond(self, wire, *, by_tcp=False):
        query = dns.message.from_wire(wire)
        answer = dns.message.make_response(query, recursion_available=True)
        (question,) = query.question
        key = question.name.to_text(), dns.rdatatype.to_text(question.rdtype)
        self.asked.append((*key, "tcp" if by_tcp else "udp"))
        if self.is_silent:
            return b""
        if self.wrong_id_over == self.asked[-1][-1]:
            answer.id ^= 1
        if key in RECORDS:
            answer.answer.append(dns.rrset.from_text_list(question.name, 300, "IN", key[1], RECORDS[key]))
        else:
            answer.set_rcode(dns.rcode.NXDOMAIN)
        return answer.to_wire(max_size=65535 if by_tcp else query.payload, prefer_truncation=True)
