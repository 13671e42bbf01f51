"""Searches an operator's log for failed connections to the cluster's pods and Services.

Simulated pods run no servers, so the operator can't complete a change that requires connecting to them.
"""

import re
from typing import Final

from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.records import RecordedRun

_FAILURE: Final = re.compile(
    r"\bdial (?:tcp|udp)|\blookup \S+?(?: on \S+)?: |connection refused|no route to host|network is unreachable"
    r"|failed to connect|connect(?:ion)? timed out|name or service not known|name resolution|UnknownHost"
    r"|ECONNREFUSED|ENOTFOUND|Client\.Timeout exceeded",
    re.IGNORECASE,
)
_DNS_SERVER: Final = re.compile(r" on \S+:53\b|\b(?:dial|read|write) udp \S+")
_NUMBER: Final = re.compile(r"[0-9a-f]*[0-9][0-9a-f]*")


def is_connection_error(text: str) -> bool:
    return _FAILURE.search(text) is not None


def find_failed_connections(run: RecordedRun, masks: VolatileFieldMasks) -> dict[str, str]:
    """Returns the log lines that report a failed connection to a pod or Service."""
    # "<address>" matches pod and Service IPs, because ``mask_text`` below replaces IPs in the cluster's
    # ranges with that string.
    patterns = ["<address>", r"\.svc\b"]
    for ref in (ref for ref, _ in run.objects if ref.kind == "Service"):
        name = re.escape(ref.name)
        # Inside its namespace, a Service is also reached as "db", and a StatefulSet's pod as "db-0.db".
        patterns += [rf"\b{name}\.{ref.namespace}\b", rf"(?:lookup |//|-\d+\.){name}(?![\w.-])"]
    host = re.compile("|".join(patterns))
    found = {}
    for line in filter(is_connection_error, run.log.splitlines()):
        masked = masks.mask_text(_DNS_SERVER.sub("", line), run.suffixes)
        if host.search(masked):
            # Strip times, IDs and other numbers from the key, so that runs can be compared.
            found[_NUMBER.sub("", masked)] = line
    return found
