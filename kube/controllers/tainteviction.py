"""Evicts pods that do not tolerate their node's NoExecute taints. The tolerationSeconds countdown starts when
this process first sees the pod on the tainted node. Modelled on pkg/controller/tainteviction, KEP-3902 and
the "Taints and Tolerations" documentation.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.taints import NO_EXECUTE, tolerates
from kube.api.types.core_v1 import Node, ObjectReference, Pod, Taint, Toleration
from kube.client.events import NORMAL
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch, describe_keys_missing_from_cache
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.nodelifecycle.pods import BY_NODE, INDEX, evict_pod

REASON: Final = "TaintManagerEviction"


def no_execute_taints(node: Node | None) -> tuple[Taint, ...]:
    return () if node is None else tuple(taint for taint in node.spec.taints if taint.effect == NO_EXECUTE)


def min_toleration_seconds(taints: Sequence[Taint], tolerations: Sequence[Toleration]) -> float | None:
    """Returns how many seconds the pod tolerates the taints, or None if it tolerates them forever."""
    times = []
    for taint in taints:
        used = next((each for each in tolerations if tolerates(each, taint)), None)
        if used is None:
            return 0.0
        if used.toleration_seconds is not None:
            times.append(max(float(used.toleration_seconds), 0.0))
    return min(times, default=None)


class TaintEvictionController:
    """Evicts pods from tainted nodes. Work queue keys are the pod's ``namespace/name``."""

    name = "taint-eviction"
    workers = 8

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._nodes = environment.listers.lister(Node)
        self._pods = environment.listers.lister(Pod)
        self._scheduled: dict[str, tuple[str, float]] = {}
        """The pods that tolerate a taint for a limited time, as a map from pod key to (UID, start time of the
        countdown).
        """
        self._meter = ControllerMetrics(environment.metrics, "taint_eviction_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Node, self._queue_keys_for_node_change),
            Watch(Pod, self._queue_keys_for_pod_change, INDEX),
        )

    def _queue_keys_for_node_change(self, old: Node | None, new: Node | None) -> Iterable[str]:
        if no_execute_taints(old) == no_execute_taints(new):
            return ()
        node = old if new is None else new
        assert node is not None
        return [meta_namespace_key(pod) for pod in self._pods.by_index(BY_NODE, node.metadata.name)]

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        if new is None:
            assert old is not None
            key = meta_namespace_key(old)
            return (key,) if key in self._scheduled else ()
        spec = new.spec
        if old is not None and (old.spec.node_name, old.spec.tolerations) == (
            spec.node_name,
            spec.tolerations,
        ):
            return ()
        if not no_execute_taints(self._nodes.get("", spec.node_name)):
            return ()
        return (meta_namespace_key(new),)

    def differences(self) -> Iterable[str]:
        yield from describe_keys_missing_from_cache(self._scheduled, self._pods)
        for key in self._scheduled:
            pod = self._pods.get_by_key(key)
            if pod is not None and not no_execute_taints(self._nodes.get("", pod.spec.node_name)):
                yield f"{key} waits for its eviction from a node without taints"

    async def reconcile(self, key: str) -> Result:
        pod = self._pods.get_by_key(key)
        if (
            pod is None
            or (node := self._nodes.get("", pod.spec.node_name)) is None
            or pod.metadata.deletion_timestamp is not None
        ):
            self._scheduled.pop(key, None)
            return Result()
        uid, since = self._scheduled.get(key, ("", 0.0))
        now = self._environment.monotonic()
        if uid != pod.metadata.uid:
            since = now
        tolerated = min_toleration_seconds(no_execute_taints(node), pod.spec.tolerations)
        if tolerated is None:
            if self._scheduled.pop(key, None) is not None:
                self._record_event(pod, f"Cancelling deletion of Pod {key}")
            return Result()
        left = since + tolerated - now
        if left > 0:
            self._scheduled[key] = (pod.metadata.uid, since)
            return Result(left)
        self._record_event(pod, f"Marking for deletion Pod {key}")
        why = "Taint manager: deleting due to NoExecute taint"
        await evict_pod(self._client, pod, "DeletionByTaintManager", why, self._environment.now())
        late = self._environment.monotonic() - since - tolerated
        self._meter.record_timed_operation("pod_deletions_total", "pod_deletion_duration_seconds", late)
        self._scheduled.pop(key, None)
        return Result()

    def _record_event(self, pod: Pod, message: str) -> None:
        metadata = pod.metadata
        about = ObjectReference(
            api_version="v1", kind="Pod", name=metadata.name, namespace=metadata.namespace, uid=metadata.uid
        )
        self._environment.recorder.event(about, NORMAL, REASON, message)
