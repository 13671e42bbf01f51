"""Queries and answers as bytes, with a zone of a few Services and an upstream server on this host."""

import asyncio
import random

import dns.flags
import dns.message
import dns.opcode
import dns.rcode
import pytest

from kube.api.types.core_v1 import Namespace, Service, ServiceSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import SystemClock
from kube.dns import forwarder
from kube.dns.forwarder import UpstreamDnsForwarder
from kube.dns.index import ClusterDNSIndex
from kube.dns.responder import DnsQueryResponder
from kube.dns.zone import Zone
from tests.dns.test_zone import NS, endpoint_slice, service
from tests.dns.upstream import Upstream


@pytest.fixture
async def upstream():
    async with Upstream() as upstream:
        yield upstream


@pytest.fixture
def world(upstream):
    index = ClusterDNSIndex()
    index.on_namespace_changed(None, Namespace(metadata=ObjectMeta(name="shop")))
    index.on_service_changed(None, service("web", "10.96.0.1"))
    index.on_service_changed(None, service("many", "None"))
    index.endpoint_slice_changed(
        None, endpoint_slice("many", *[(f"10.244.{n // 250}.{n % 250}", None, True) for n in range(6000)])
    )
    external = ServiceSpec(type="ExternalName", external_name="www.example.com")
    index.on_service_changed(
        None, Service(metadata=ObjectMeta(namespace="shop", name="outside"), spec=external)
    )
    return DnsQueryResponder(
        Zone(index), UpstreamDnsForwarder((upstream.address,), SystemClock()), random.Random(1), lambda: True
    )


async def ask(responder, name, kind="A", *, by_tcp=False, **options):
    query = dns.message.make_query(name, kind, **options)
    answer = dns.message.from_wire(await responder.respond(query.to_wire(), by_tcp=by_tcp))
    assert query.is_response(answer)
    return answer


def texts(answer):
    return [each.to_text() for each in answer.answer]


async def test_the_response_keeps_the_case_of_the_question(world):
    answer = await ask(world, f"WEB.{NS}")
    assert texts(answer) == [f"WEB.{NS}. 30 IN A 10.96.0.1"]
    assert answer.flags & (dns.flags.AA | dns.flags.RA) == dns.flags.AA | dns.flags.RA


async def test_a_missing_name_differs_from_a_missing_type(world):
    absent, other = await ask(world, f"absent.{NS}"), await ask(world, f"web.{NS}", "AAAA")
    assert (absent.rcode(), other.rcode()) == (dns.rcode.NXDOMAIN, dns.rcode.NOERROR)
    assert absent.authority == other.authority
    assert absent.authority[0].rdtype == dns.rdatatype.SOA


@pytest.mark.parametrize(
    ("options", "least", "most"),
    [
        ({}, 20, 512),
        ({"use_edns": True, "payload": 4096}, 50, 1232),
        ({"by_tcp": True}, 3000, 65535),
    ],
)
async def test_an_answer_that_is_too_long_has_some_of_the_records(world, options, least, most):
    answer = await ask(world, f"many.{NS}", **options)
    assert answer.flags & dns.flags.TC
    assert len(answer.answer[0]) >= least
    assert len(answer.to_wire()) <= most


async def test_other_names_are_asked_upstream_once(world, upstream):
    for _ in range(2):
        assert texts(await ask(world, "www.example.com"))[0].endswith("IN A 192.0.2.1")
        assert (await ask(world, "absent.example.com")).rcode() == dns.rcode.NXDOMAIN
    assert len(upstream.asked) == 2


async def test_an_external_name_comes_with_its_addresses(world):
    alias, address = texts(await ask(world, f"outside.{NS}"))
    assert alias == f"outside.{NS}. 30 IN CNAME www.example.com."
    assert address.startswith("www.example.com. ")


async def test_a_long_answer_is_fetched_over_tcp(world, upstream):
    answer = await ask(world, "long.example.com", "TXT", by_tcp=True)
    assert len(answer.answer[0]) == 20
    assert [each[2] for each in upstream.asked] == ["udp", "tcp"]


async def test_a_silent_server_is_an_error(world, upstream, monkeypatch):
    monkeypatch.setattr(forwarder, "SERVER_SECONDS", 0.05)
    upstream.is_silent = True
    assert (await ask(world, "www.example.com")).rcode() == dns.rcode.SERVFAIL


async def test_too_many_open_questions_are_refused(world, monkeypatch):
    monkeypatch.setattr(forwarder, "MAX_CONCURRENT", 0)
    assert (await ask(world, "www.example.com")).rcode() == dns.rcode.REFUSED


async def test_queries_that_are_not_served_get_the_reason(world):
    status = dns.message.make_query(f"web.{NS}", "A")
    status.set_opcode(dns.opcode.STATUS)
    answer = dns.message.from_wire(await world.respond(status.to_wire()))
    assert answer.rcode() == dns.rcode.NOTIMP
    assert (await ask(world, f"web.{NS}", use_edns=1)).rcode() == dns.rcode.BADVERS
    assert (await ask(world, "version.bind", "TXT", rdclass="CH")).rcode() == dns.rcode.REFUSED
    assert (await ask(world, "cluster.local", "AXFR")).rcode() == dns.rcode.REFUSED


async def test_bytes_that_are_no_query_are_rejected(world):
    query = dns.message.make_query("www.example.com", "A")
    wire = query.to_wire()
    broken = dns.message.from_wire(await world.respond(wire[:-3]))
    assert (broken.id, broken.rcode()) == (query.id, dns.rcode.FORMERR)
    assert await world.respond(wire[:7]) == b""
    assert await world.respond(dns.message.make_response(query).to_wire()) == b""


async def test_random_bytes_never_raise(world):
    chance = random.Random(3)
    query = dns.message.make_query(f"_http._tcp.web.{NS}", "SRV", use_edns=True).to_wire()
    for _ in range(200):
        wire = bytearray(query)
        for _ in range(chance.randrange(1, 4)):
            wire[chance.randrange(2, len(wire))] = chance.randrange(256)
        assert isinstance(await world.respond(bytes(wire)), bytes)


async def test_a_query_without_a_question_is_malformed(world):
    answer = dns.message.from_wire(await world.respond(dns.message.Message().to_wire()))
    assert answer.rcode() == dns.rcode.FORMERR


async def test_a_connection_is_closed_if_its_query_gets_no_response(upstream):
    upstream.is_silent = True
    reader, writer = await asyncio.open_connection(*upstream.address)
    writer.write(dns.message.make_query("www.example.com", "A").to_wire(prepend_length=True))
    received = await reader.read(1)
    writer.close()
    await writer.wait_closed()
    assert received == b""


@pytest.mark.parametrize(("protocol", "seconds"), [("udp", 0.2), ("tcp", 2)])
async def test_a_response_with_another_id_is_ignored(world, upstream, monkeypatch, protocol, seconds):
    monkeypatch.setattr(forwarder, "SERVER_SECONDS", seconds)
    upstream.wrong_id_over = protocol
    assert (await ask(world, "long.example.com", "TXT")).rcode() == dns.rcode.SERVFAIL
