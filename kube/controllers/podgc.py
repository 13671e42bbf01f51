"""Deletes pods that no kubelet will delete. These are pods on missing or out-of-service nodes, terminating
pods that were never scheduled, and terminated pods beyond a threshold. Modelled on pkg/controller/podgc,
KEP-3329 (conditions) and KEP-2268 (out of service).
"""

import heapq
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.logging import get_logger
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import Environment, Result, Watch, delete
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.nodelifecycle.pods import BY_NODE, INDEX, patch_pod_status

GC: Final = "gc"
EVICTED: Final = "Evicted"
MIN_PASS_INTERVAL: Final = 0.05

_LOG: Final = get_logger(__name__)

ORPHANED: Final[Mapping[str, str]] = frozendict(
    {
        "type": "DisruptionTarget",
        "status": "True",
        "reason": "DeletionByPodGC",
        "message": "PodGC: node no longer exists",
    }
)


class PodGCConfig(Struct, frozen=True, kw_only=True):
    """The pod garbage collector's settings, with periods in seconds. ``terminated_threshold`` is the number
    of terminated pods to keep (0 keeps all).
    """

    check_period: float = 20.0
    quarantine: float = 40.0
    terminated_threshold: int = 12_500


def find_excess_terminated_pods(pods: Iterable[Pod], threshold: int) -> Sequence[Pod]:
    """Returns the terminated pods beyond the threshold, choosing evicted pods first and then the oldest."""
    if threshold <= 0:
        return ()
    ended = [pod for pod in pods if is_pod_terminal(pod)]

    def deletion_sort_key(pod: Pod) -> tuple[bool, str, str]:
        evicted = pod.status.phase == "Failed" and pod.status.reason == EVICTED
        return (not evicted, pod.metadata.creation_timestamp or "", pod.metadata.name)

    return heapq.nsmallest(len(ended) - threshold, ended, key=deletion_sort_key)


def find_unscheduled_deleted_pods(terminating: Iterable[Pod]) -> Sequence[Pod]:
    return [pod for pod in terminating if not pod.spec.node_name]


def find_out_of_service_pods(terminating: Iterable[Pod], nodes: Iterable[Node]) -> Sequence[Pod]:
    """Returns the terminating pods on nodes that are not ready and have the out-of-service taint."""
    names = {
        node.metadata.name
        for node in nodes
        if any(taint.key == OUT_OF_SERVICE for taint in node.spec.taints) and not is_node_ready(node)
    }
    return [pod for pod in terminating if pod.spec.node_name in names]


class PodGarbageCollector:
    """The pod garbage collector. Its only work queue key, ``gc``, triggers a pass over all pods."""

    name = "podgc"
    workers = 1

    def __init__(self, environment: Environment, config: PodGCConfig | None = None) -> None:
        self._environment = environment
        self._config = config or PodGCConfig()
        self._client: TypedClient = environment.client
        self._nodes = environment.listers.lister(Node)
        self._pods = environment.listers.lister(Pod)
        self._missing: dict[str, float] = {}
        """Maps each missing node that still has pods to the time when it was first found missing."""
        self._started = False
        self._meter = ControllerMetrics(environment.metrics, "pod_gc_collector")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Node, self._queue_keys_for_node_change),
            Watch(Pod, self._queue_keys_for_pod_change, INDEX),
        )

    def _queue_keys_for_node_change(self, _old: Node | None, new: Node | None) -> Iterable[str]:
        return (GC,) if new is None else ()

    def _queue_keys_for_pod_change(self, _old: Pod | None, _new: Pod | None) -> Iterable[str]:
        """Triggers the first garbage collection when the first pod is seen. After that, each collection
        schedules the next one.
        """
        if self._started:
            return ()
        self._started = True
        return (GC,)

    async def reconcile(self, key: str) -> Result:  # noqa: ARG002  # this controller has only one work queue key
        pods, rest = self._pods.list(), self._environment.rest
        doomed = {
            pod.metadata.uid: (pod, "terminated")
            for pod in find_excess_terminated_pods(pods, self._config.terminated_threshold)
        }
        await rest()
        terminating = [pod for pod in pods if pod.metadata.deletion_timestamp is not None]
        if terminating:
            for pod in find_out_of_service_pods(terminating, self._nodes.list()):
                doomed[pod.metadata.uid] = (pod, "out-of-service")
        await rest()
        for pod in await self._find_orphaned_pods():
            doomed[pod.metadata.uid] = (pod, "orphaned")
        for pod in find_unscheduled_deleted_pods(terminating):
            doomed[pod.metadata.uid] = (pod, "unscheduled")
        calls = [partial(self._force_delete_pod, pod, reason) for pod, reason in doomed.values()]
        for result in await self._environment.gather(calls):
            if isinstance(result, Exception):
                _LOG.warning("a pod could not be garbage collected", exc_info=result)
        waits = [since + self._config.quarantine for since in self._missing.values()]
        next_end = min(waits, default=float("inf")) - self._environment.monotonic()
        return Result(max(MIN_PASS_INTERVAL, min(self._config.check_period, next_end)))

    async def _find_orphaned_pods(self) -> Sequence[Pod]:
        """Returns the pods of nodes that have been missing for the quarantine period, after confirming with
        the server.
        """
        now = self._environment.monotonic()
        names = [name for name in self._pods.index_values(BY_NODE) if self._nodes.get("", name) is None]
        self._missing = {name: self._missing.get(name, now) for name in names}
        found: list[Pod] = []
        for name, since in tuple(self._missing.items()):
            if now - since < self._config.quarantine:
                continue
            try:
                await self._client.get(Node, name)
            except Exception as error:
                if not is_not_found(error):
                    raise
                found += self._pods.by_index(BY_NODE, name)
            self._missing[name] = now
        return found

    async def _force_delete_pod(self, pod: Pod, reason: str) -> None:
        """Force-deletes a pod. ``reason`` is the label for upstream's metrics."""
        labels = (pod.metadata.namespace, reason)
        try:
            await self._fail_and_delete(pod, ORPHANED if reason == "orphaned" else {})
        except Exception:
            self._meter.inc("force_delete_pod_errors_total", *labels)
            raise
        finally:
            self._meter.inc("force_delete_pods_total", *labels)

    async def _fail_and_delete(self, pod: Pod, condition: Mapping[str, Any]) -> None:
        """Marks the pod as Failed, because no kubelet will do so, and then force-deletes it."""
        if not is_pod_terminal(pod):
            now, generation = time_from_unix_seconds(self._environment.now()), pod.metadata.generation
            if condition:
                condition = {**condition, "lastTransitionTime": now, "observedGeneration": generation}
            if not await patch_pod_status(self._client, pod, condition, phase="Failed"):
                return
        only = Preconditions(uid=pod.metadata.uid)
        with ignoring_errors(is_conflict):  # another pod has taken the name
            await delete(self._client, pod, grace_period_seconds=0, preconditions=only)
