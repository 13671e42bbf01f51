"""Upstream responses are cached for a limited time, unless they are failures."""

import dns.message
import dns.rcode
import pytest

from kube.dns.cache import Cache


@pytest.mark.parametrize(
    ("rcode", "age", "is_cached"),
    [(dns.rcode.NXDOMAIN, 4, True), (dns.rcode.NXDOMAIN, 5, False), (dns.rcode.SERVFAIL, 0, False)],
)
def test_a_response_without_records_is_kept_for_five_seconds(rcode, age, is_cached):
    response = dns.message.make_response(dns.message.make_query("example.com", "A"))
    response.set_rcode(rcode)
    cache, question = Cache(), (response.question[0].name, response.question[0].rdtype, False)
    cache.put(question, response, 100)
    assert (cache.get(question, 100 + age) is response) is is_cached
