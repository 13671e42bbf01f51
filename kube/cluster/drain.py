"""Empties a node as ``kubectl drain --ignore-daemonsets --delete-emptydir-data --force`` does."""

from contextlib import suppress
from typing import Final

from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError, ConflictError, NotFoundError, is_too_many_requests
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.meta.v1 import Preconditions
from kube.base.durations import Span, parse_positive_duration
from kube.base.unpatched import asyncio
from kube.sdk.client import Client

_POLL_SECONDS: Final = 0.1


async def drain(client: Client, name: str, limit: Span) -> None:
    """Implements ``Cluster.drain``."""
    seconds = parse_positive_duration(limit, "the timeout")
    await client.patch(Node, name, {"spec": {"unschedulable": True}})
    left: list[str] = []
    try:
        async with asyncio.timeout(seconds):
            while left := await _evict_all_pods(client, name):  # kubectl polls too
                await asyncio.sleep(_POLL_SECONDS)
    except TimeoutError:
        raise TimeoutError("\n".join((f"timed out draining {name}", *left))) from None


async def _evict_all_pods(client: Client, node: str) -> list[str]:
    """Tries to evict the node's pods. Returns one line per remaining pod, with the reason."""
    pods = await client.list(Pod, field_selector=f"spec.nodeName={node}")
    return [f"  {pod!r}: {await _evict_pod(client, pod)}" for pod in pods if _should_evict(pod)]


def _should_evict(pod: Pod) -> bool:
    owner = controller_of(pod.metadata)
    return not is_mirror_pod(pod) and (owner is None or owner.kind != "DaemonSet")


async def _evict_pod(client: Client, pod: Pod) -> str:
    if pod.metadata.deletion_timestamp is None:
        try:
            with suppress(NotFoundError, ConflictError):  # the pod was already deleted or replaced
                await client.evict(pod, preconditions=Preconditions(uid=pod.metadata.uid))
        except ApiError as error:
            if not is_too_many_requests(error):
                raise
            return " ".join((error.message, *(cause.message for cause in error.causes)))
    return "it is terminating"
