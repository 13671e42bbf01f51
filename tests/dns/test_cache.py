"""Upstream responses are cached for a limited time, unless they are failures."""

import dns.message
import dns.rcode
import dns.rrset

from kube.dns.cache import DnsCache
from tests.models import for_each_seed


@for_each_seed
def test_a_response_is_kept_for_its_shortest_ttl_but_for_five_to_thirty_seconds(rng):
    cache, kept = DnsCache(), {}
    for now, name in enumerate(rng.choices(["a.test.", "b.test."], k=150)):
        question = (name, "A", False)
        response, end = kept.get(name, (None, 0))
        assert cache.get(question, now) is (response if now < end else None)
        if now < end:
            assert all(each.ttl == end - now for each in response.answer)
            continue
        ttls = rng.sample([1, 12, 60, 90], rng.randrange(3))
        response = dns.message.make_response(dns.message.make_query(name, "A"))
        response.answer = [dns.rrset.from_text(name, ttl, "IN", "A", "192.0.2.1") for ttl in ttls]
        response.set_rcode(rng.choice([dns.rcode.NOERROR, dns.rcode.NXDOMAIN, dns.rcode.SERVFAIL]))
        cache.put(question, response, now)
        if response.rcode() != dns.rcode.SERVFAIL:
            kept[name] = response, now + sorted([5, min(ttls, default=0), 30])[1]
