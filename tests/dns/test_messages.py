"""A response that is too large loses its least important records first."""

import random

import dns.flags
import dns.message
import pytest

from kube.dns.messages import add_answer_records, encode_within_size_limit
from kube.dns.zone import DnsAnswer, Record

NAME = "web.example.com"
ADDRESS = Record(NAME, "A", 30, ("192.0.2.1",))
HUGE = Record(NAME, "TXT", 30, (["x" * 200] * 3,))


def build_response(answer):
    response = dns.message.make_response(dns.message.make_query(NAME.upper(), "A"))
    add_answer_records(response, answer, 512, random.Random(1))
    return response


@pytest.mark.parametrize(
    ("answer", "sizes", "is_truncated"),
    [
        (DnsAnswer(records=[ADDRESS], additional=[ADDRESS]), [1, 0, 1], False),
        (DnsAnswer(records=[ADDRESS], additional=[HUGE]), [1, 0, 0], False),
        (DnsAnswer(records=[ADDRESS], authority=[HUGE]), [1, 0, 0], False),
        (DnsAnswer(records=[HUGE]), [0, 0, 0], True),
    ],
)
def test_only_the_loss_of_an_answer_counts_as_truncation(answer, sizes, is_truncated):
    sent = dns.message.from_wire(encode_within_size_limit(build_response(answer), 512, random.Random(1)))
    assert [len(sent.answer), len(sent.authority), len(sent.additional)] == sizes
    assert bool(sent.flags & dns.flags.TC) is is_truncated


def test_records_keep_the_case_of_the_question():
    assert build_response(DnsAnswer(records=[ADDRESS])).answer[0].name.to_text() == "WEB.EXAMPLE.COM."
