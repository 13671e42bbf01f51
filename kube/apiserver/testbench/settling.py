"""Waits until writes to a cluster have stopped."""

from collections import Counter
from collections.abc import Callable
from typing import Final

from kube.apiserver.authentication.interface import NODE_PREFIX
from kube.apiserver.request_log import MAX_LOG_ENTRIES, LoggedRequest
from kube.base.durations import Span, parse_positive_duration
from kube.base.unpatched import asyncio

_MAX_REPORTED_WRITES: Final = 10


async def wait_until_requests_settle(
    listeners: list[Callable[[LoggedRequest], None]], quiet: Span, limit: Span
) -> None:
    """Waits until no write has happened for the duration ``quiet``. See ``Cluster.settled``.

    The owner of ``listeners`` calls each with every request.
    """
    quiet, limit = parse_positive_duration(quiet, "quiet"), parse_positive_duration(limit, "timeout")
    if limit < quiet:
        raise ValueError(f"the timeout of {limit:g} s is shorter than the quiet time of {quiet:g} s")
    now = asyncio.get_running_loop().time
    begin = last = now()
    writes = Counter[str]()

    def record_write(request: LoggedRequest) -> None:
        nonlocal last
        if request.is_write and not _is_heartbeat(request):
            last = now()
            if len(writes) == MAX_LOG_ENTRIES:
                writes.popitem()
            writes[_describe_request(request)] += 1

    listeners.append(record_write)
    try:
        while (left := last + quiet - now()) > 1e-6:  # tolerate rounding errors
            if now() >= begin + limit:
                lines = "".join(
                    f"\n  {count} x {write}" for write, count in writes.most_common(_MAX_REPORTED_WRITES)
                )
                raise TimeoutError(
                    f"the cluster has not settled within {limit:g} s. These writes keep arriving:{lines}"
                )
            await asyncio.sleep(min(left, max(begin + limit - now(), 1e-3)))
    finally:
        listeners.remove(record_write)


def _is_heartbeat(request: LoggedRequest) -> bool:
    if request.resource == "nodes/status":
        return request.user.startswith(NODE_PREFIX)
    return (request.group, request.resource) == ("coordination.k8s.io", "leases")


def _describe_request(request: LoggedRequest) -> str:
    agent = f" ({request.agent})" if request.agent else ""
    outcome = "" if request.changed else f", which changed nothing (status {request.status})"
    return f"{request.action} by {request.user}{agent}{outcome}"
