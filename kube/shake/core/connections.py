"""Finds an operator's failed connections to the cluster's pods and Services, and what they can explain.

Simulated pods run no servers, so the operator can't complete a change that requires connecting to them.
"""

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from kube.shake.core.differences import Difference, is_below_field
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.records import ObjectRef, RecordedRun

_FAILURE: Final = re.compile(
    r"\bdial (?:tcp|udp)|\blookup \S+?(?: on \S+)?: |connection refused|no route to host|network is unreachable"
    r"|failed to connect|connect(?:ion)? timed out|name or service not known|name resolution|UnknownHost"
    r"|ECONNREFUSED|ENOTFOUND|Client\.Timeout exceeded",
    re.IGNORECASE,
)
_DNS_SERVER: Final = re.compile(r" on \S+:53\b|\b(?:dial|read|write) udp \S+")
_ADDRESS: Final = re.compile(r"(?:[\w.-]+|\[[0-9a-f:]+\])(?::\d+)?")
_NUMBER: Final = re.compile(r"[0-9a-f]*[0-9][0-9a-f]*")


def is_connection_error(text: str) -> bool:
    return _FAILURE.search(text) is not None


def build_address_finder(
    refs: Iterable[ObjectRef],
    masks: VolatileFieldMasks,
    suffixes: Collection[str],
    *,
    with_webhooks: bool = False,
) -> Callable[[str], str]:
    """Returns a function that takes a log line, and returns the address of the pod or Service to which it
    reports a failed connection, or "". ``refs`` are the cluster's objects.

    Calls of webhooks count only if asked for, because the operator's own webhook is down after each restart.
    """
    # "<address>" matches pod and Service IPs, because ``mask_text`` below replaces IPs in the cluster's
    # ranges with that string.
    patterns = ["<address>", r"\.svc\b"]
    for ref in (ref for ref in refs if ref.kind == "Service"):
        name = re.escape(ref.name)
        # Inside its namespace, a Service is also reached as "db", and a StatefulSet's pod as "db-0.db".
        patterns += [rf"\b{name}\.{ref.namespace}\b", rf"(?:lookup |//|-\d+\.){name}(?![\w.-])"]
    host = re.compile("|".join(patterns))

    def is_in_cluster(text: str) -> bool:
        return host.search(masks.mask_text(text, suffixes)) is not None

    def find_address(line: str) -> str:
        line = _DNS_SERVER.sub("", line)
        is_skipped = "failed calling webhook" in line and not with_webhooks
        if is_skipped or not is_connection_error(line) or not is_in_cluster(line):
            return ""
        # Some patterns need the text before the address, such as "lookup ".
        words = _ADDRESS.finditer(line)
        return next(
            (each[0] for each in words if is_in_cluster(line[max(each.start() - 7, 0) : each.end()])), "a pod"
        )

    return find_address


def find_failed_connections(run: RecordedRun, masks: VolatileFieldMasks) -> dict[str, str]:
    """Returns the log lines that report a failed connection to a pod or Service. The keys are free of times, IDs
    and other numbers, so that runs can be compared.
    """
    find_address = build_address_finder(
        (ref for ref, _ in run.objects), masks, run.suffixes, with_webhooks=True
    )
    return {
        _NUMBER.sub("", masks.mask_text(_DNS_SERVER.sub("", line), run.suffixes)): line
        for line in filter(find_address, run.log.splitlines())
    }


def name_unreachable_addresses(runs: Sequence[RecordedRun], masks: VolatileFieldMasks) -> str:
    """Names the pods and Services that the operator can't reach in the last state that shows any, or returns ""."""
    for run in (state for each in reversed(runs) for state in reversed(each.states)):
        find_address = build_address_finder((ref for ref, _ in run.objects), masks, run.suffixes)
        if addresses := sorted({*map(find_address, run.log.splitlines())} - {""}):
            return ", ".join(addresses[:3])
    return "a pod or Service" if any(run.has_unroutable_connections for run in runs) else ""


def can_follow_from_failed_connection(difference: Difference) -> bool:
    """An operator that can't reach its database leaves a status half written, and relabels or restarts pods. How
    far it gets depends on timing, which every fault changes.
    """
    return difference.key.kind == "Pod" or is_below_field(difference.key, "status.")


def describe_unreachable_addresses(baseline: Sequence[RecordedRun], masks: VolatileFieldMasks) -> list[str]:
    if addresses := name_unreachable_addresses(baseline, masks):
        return [
            (
                f"The operator could not reach {addresses}, because simulated pods run no servers. What it "
                "would do after connecting was not tested. Run those pods for real: as host programs with "
                "--runtime process --program IMAGE=COMMAND, or from their images with --runtime oci."
            )
        ]
    return []
