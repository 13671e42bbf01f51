"""Converts records to dnspython types and encodes responses within a size limit."""

import random
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import dns.exception
import dns.flags
import dns.name
import dns.rcode
import dns.rdata
import dns.rdataclass
import dns.rdatatype
import dns.rrset
from dns.message import Message
from dns.name import Name
from dns.rrset import RRset

from kube.dns.zone import DnsAnswer, Record

MAX_PACKET: Final = 1232
"""The largest UDP payload that avoids fragmentation, as recommended by DNS Flag Day 2020."""
MAX_MESSAGE: Final = 65535
"""The maximum size of a message over TCP, in bytes."""

_MIN_RECORD_BYTES: Final = 16
"""The size in bytes of an A record, the smallest record type."""
_HEADER_BYTES: Final = 12
_RESPONSE_FLAG: Final = 0x80
_ECHOED_FLAGS_MASK: Final = 0x79
"""The mask for the query header bits that a response must copy: the opcode and the "recursion desired" flag."""
_get_rdata_class: Final[Callable[..., Any]] = dns.rdata.get_rdata_class
_NAME_POSITIONS_BY_RECORD_TYPE: Final[Mapping[str, tuple[int, ...]]] = frozendict(
    {
        "CNAME": (0,),
        "NS": (0,),
        "PTR": (0,),
        "SOA": (0, 1),
        "SRV": (3,),
    }
)
"""Maps each record type to the positions of the domain names in its data."""


def name_to_string(name: Name) -> str:
    """Returns a name in lower case and without the trailing dot, as used in Record."""
    text: str = name.to_text(omit_final_dot=True)
    return text.lower()


def to_rrsets(records: Iterable[Record], asked: Name) -> list[RRset]:
    """Groups records into RRsets. ``asked`` is the name in the question, whose letter case the response preserves."""
    names = {name_to_string(asked): asked}
    found: dict[tuple[str, str], RRset] = {}

    def parse_name(text: Any) -> Name:
        if text not in names:
            names[text] = dns.name.from_text(text)
        return names[text]

    for owner, kind, ttl, data in records:
        rdtype = dns.rdatatype.from_text(kind)
        if (owner, kind) not in found:
            found[owner, kind] = RRset(parse_name(owner), dns.rdataclass.IN, rdtype)
        values: list[Any] = list(data)
        for place in _NAME_POSITIONS_BY_RECORD_TYPE.get(kind, ()):
            values[place] = parse_name(values[place])
        data_type = _get_rdata_class(dns.rdataclass.IN, rdtype)
        found[owner, kind].add(data_type(dns.rdataclass.IN, rdtype, *values), ttl)
    return list(found.values())


def add_answer_records(message: Message, answer: DnsAnswer, size: int, rng: random.Random) -> None:
    """Adds an answer's records to a message, dropping records that can't possibly fit in ``size`` bytes."""
    asked, most = message.question[0].name, size // _MIN_RECORD_BYTES
    records, additional = answer.records, answer.additional
    if len(records) > most:
        records = rng.sample(records, most)
        message.flags |= dns.flags.TC
    if len(records) + len(additional) > most:
        additional = ()
    message.answer = to_rrsets((*answer.aliases, *records), asked)
    message.additional = to_rrsets(additional, asked)
    message.authority = to_rrsets(answer.authority, asked)


def encode_within_size_limit(message: Message, size: int, rng: random.Random) -> bytes:
    """Encodes a message in at most ``size`` bytes.

    If the response is too large, a random subset of its records is kept. Dropping all records would break
    clients that never retry over TCP, such as old versions of musl.
    """
    while True:
        try:
            wire: bytes = message.to_wire(max_size=size)
            return wire
        except dns.exception.TooBig:
            if message.additional or message.authority:
                message.additional, message.authority = [], []
                continue
            message.flags |= dns.flags.TC
            last = message.answer.pop()
            if len(last) > 1:
                rest = rng.sample(list(last), len(last) * 3 // 4)
                message.answer.append(dns.rrset.from_rdata_list(last.name, last.ttl, rest))


def build_format_error_response(wire: bytes) -> bytes:
    """Returns a FORMERR response to a query that can't be parsed. Returns b"" if the packet is too short or
    is itself a response.
    """
    if len(wire) < _HEADER_BYTES or wire[2] & _RESPONSE_FLAG:
        return b""
    return wire[:2] + bytes((_RESPONSE_FLAG | wire[2] & _ECHOED_FLAGS_MASK, dns.rcode.FORMERR)) + bytes(8)
