"""A TTL cache for responses from upstream DNS servers."""

from typing import Final

import dns.rcode
from dns.message import Message
from dns.name import Name
from dns.rdatatype import RdataType

from kube.base.cache import LruCache
from kube.dns.messages import MAX_MESSAGE

Question = tuple[Name, RdataType, bool]
"""The cache key: the queried name, the record type, and whether the client wants DNSSEC signatures."""

CAPACITY: Final = 10_000
MAX_BYTES: Final = 1 << 20
"""The maximum total size of the cached responses, measured in their wire format. Their actual memory use is
tens of times larger.
"""
MIN_TTL: Final = 5
MAX_TTL: Final = 30
"""The maximum TTL in seconds, as in kubeadm's CoreDNS configuration."""
_CACHEABLE_RCODES: Final = frozenset({dns.rcode.NOERROR, dns.rcode.NXDOMAIN})


class DnsCache:
    def __init__(self) -> None:
        self._responses: LruCache[Question, tuple[Message, float, int]] = LruCache(
            CAPACITY, MAX_BYTES, _cache_entry_bytes
        )
        """Maps each question to (response, expiry time, size)."""

    def get(self, question: Question, now: float) -> Message | None:
        """Returns the cached response with all TTLs set to the remaining time, or None. The message is not a
        copy, so a later call may modify it.
        """
        entry = self._responses.get(question)
        if entry is None:
            return None
        response, expires, _ = entry
        if expires <= now:
            return None
        for rrset in (*response.answer, *response.authority, *response.additional):
            rrset.ttl = int(expires - now)
        return response

    def put(self, question: Question, response: Message, now: float) -> None:
        if response.rcode() in _CACHEABLE_RCODES:
            ttls = [rrset.ttl for rrset in (*response.answer, *response.authority)]
            seconds = max(MIN_TTL, min(MAX_TTL, *ttls)) if ttls else MIN_TTL
            if question in self._responses:
                # Delete first, because the cache does not update its total size on an overwrite.
                del self._responses[question]
            self._responses[question] = (
                response,
                now + seconds,
                len(response.to_wire(max_size=MAX_MESSAGE, prefer_truncation=True)),
            )


def _cache_entry_bytes(_: Question, entry: tuple[Message, float, int]) -> int:
    return entry[2]
