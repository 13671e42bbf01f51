"""Answers are packets that a kernel accepts."""

import struct
from ipaddress import ip_address

import pytest

from kube.cri.network.packets import (
    ECHO_REQUEST_TYPES,
    ICMP,
    ICMP6,
    UDP,
    Packet,
    PacketAddress,
    build_echo_message,
    build_reply_packet,
    parse_packet,
)


def words(data):
    """The sum of a checksum's words, which is 0xFFFF for data with the right checksum."""
    total = sum(struct.unpack(f"!{(len(data) + 1) // 2}H", data + bytes(len(data) % 2)))
    while total > 0xFFFF:
        total = (total >> 16) + (total & 0xFFFF)
    return total


@pytest.mark.parametrize("size", [0, 1, 1400, 3001])
@pytest.mark.parametrize(
    ("protocol", "pod", "server"),
    [
        (UDP, "10.244.0.2", "192.0.2.1"),
        (UDP, "fd00::2", "2001:db8::1"),
        (ICMP, "10.244.0.2", "192.0.2.1"),
        (ICMP6, "fd00::2", "2001:db8::1"),
    ],
)
def test_an_answer_has_valid_checksums(protocol, pod, server, size):
    payload = bytes(number % 251 for number in range(size))
    request = Packet(
        protocol, PacketAddress(pod, 4321), PacketAddress(server, 53 if protocol == UDP else 0), b""
    )
    sent = build_reply_packet(request, payload, 7)
    start = 40 if ":" in pod else 20
    addresses = ip_address(server).packed + ip_address(pod).packed
    assert sent[start - len(addresses) : start] == addresses
    body = sent[start:]
    if start == 20:
        assert words(sent[:start]) == 0xFFFF
    covered = b"" if protocol == ICMP else addresses + struct.pack("!2I", len(body), protocol)
    assert words(covered + body) == 0xFFFF
    if protocol == UDP:
        assert parse_packet(sent) == Packet(UDP, request.destination, request.source, payload)


def test_echo_requests_are_read_and_other_packets_ignored():
    ping = build_echo_message(ECHO_REQUEST_TYPES[ICMP], 99, b"\0\1data")
    head = bytes.fromhex("4500 0022 0000 0000 4001 0000 0af40002 c0000201".replace(" ", ""))
    assert parse_packet(head + ping) == Packet(
        ICMP, PacketAddress("10.244.0.2", 99), PacketAddress("192.0.2.1", 0), b"\0\1data"
    )
    assert parse_packet(head[:6] + b"\x20\x00" + head[8:] + ping) is None, "the first fragment"
    assert parse_packet(head[:9] + bytes([6]) + head[10:] + ping) is None, "TCP"
    assert parse_packet(head + b"\0" + ping[1:]) is None, "an echo reply"
    assert parse_packet(head + ping[:4]) is None
