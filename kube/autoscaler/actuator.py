"""Taints, drains and deletes unneeded nodes, following cluster-autoscaler's core/scaledown/actuation."""

from collections.abc import Iterable, Sequence
from math import inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.taints import NO_SCHEDULE, PREFER_NO_SCHEDULE
from kube.api.types.core_v1 import Node, Pod, Taint
from kube.api.types.policy_v1 import Eviction
from kube.apimachinery.errors import ApiError, ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.autoscaler.provider import CloudProvider
from kube.autoscaler.scale_down import is_daemon_or_mirror_pod, is_long_terminating
from kube.autoscaler.snapshot import is_expendable_pod
from kube.client.events import NORMAL, WARNING
from kube.controllers.framework.interface import Environment, Result
from kube.controllers.nodelifecycle.pods import BY_NODE

TO_BE_DELETED: Final = "ToBeDeletedByClusterAutoscaler"
DELETION_CANDIDATE: Final = "DeletionCandidateOfClusterAutoscaler"
UNREMOVABLE: Final = "autoscaler.kube-actors.dev/unremovable"
"""The annotation that explains why an underutilized node is not removed. Cluster-autoscaler only logs the reason."""
_EFFECT_BY_TAINT: Final = frozendict({TO_BE_DELETED: NO_SCHEDULE, DELETION_CANDIDATE: PREFER_NO_SCHEDULE})

_DRAIN_CHECK_INTERVAL: Final = 5.0
"""The seconds between tainting a node and draining it (--node-delete-delay-after-taint). A draining node is
also checked at this interval.
"""
_MAX_EVICTION_TIME: Final = 120.0
_MAX_GRACEFUL_TERMINATION: Final = 600
_POD_EVICTION_HEADROOM_SECONDS: Final = 30.0


class NodeDeletion(Struct, frozen=True):
    since: float
    is_drain: bool


class NodeDeletionActuator:
    def __init__(self, environment: Environment, provider: CloudProvider) -> None:
        self._environment = environment
        self._provider = provider
        self._nodes = environment.listers.lister(Node)
        self._pods = environment.listers.lister(Pod)
        self.deletions: dict[str, NodeDeletion] = {}
        self.last_failure = -inf

    async def set_taint(self, node: Node, taint: str, unremovable: str = "") -> bool:
        """Sets the node's autoscaler taint to ``taint`` ("" removes it). Returns whether the node was updated."""
        spec, metadata = node.spec, node.metadata
        own = [each.key for each in spec.taints if each.key in _EFFECT_BY_TAINT]
        if own == ([taint] if taint else []) and metadata.annotations.get(UNREMOVABLE, "") == unremovable:
            return False
        taints = [each for each in spec.taints if each.key not in _EFFECT_BY_TAINT]
        if taint:
            taints.append(
                Taint(key=taint, value=str(int(self._environment.now())), effect=_EFFECT_BY_TAINT[taint])
            )
        is_cordoned = taint == TO_BE_DELETED or (spec.unschedulable and TO_BE_DELETED not in own)
        annotations = {key: value for key, value in metadata.annotations.items() if key != UNREMOVABLE}
        if unremovable:
            annotations[UNREMOVABLE] = unremovable
        spec = replace(spec, taints=tuple(taints), unschedulable=is_cordoned)
        with ignoring_errors(is_conflict, is_not_found):  # the next scan tries again
            await self._environment.client.update(
                replace(node, metadata=replace(metadata, annotations=annotations), spec=spec)
            )
            return True
        return False

    async def start_node_deletion(self, node: Node, *, is_drain: bool) -> None:
        if await self.set_taint(node, TO_BE_DELETED):
            self.deletions[node.metadata.name] = NodeDeletion(self._environment.monotonic(), is_drain)
            self._environment.recorder.event(
                node, NORMAL, "ScaleDown", "marked the node as toBeDeleted/unschedulable"
            )
            self._environment.enqueue_after(node.metadata.name, _DRAIN_CHECK_INTERVAL)

    async def continue_deletion(self, name: str) -> Result:
        node, deletion = self._nodes.get("", name), self.deletions.get(name)
        if deletion is None:
            return Result()
        now = self._environment.now()
        pods = [
            pod
            for pod in self._pods.by_index(BY_NODE, name)
            if not is_pod_terminal(pod) and not is_long_terminating(pod, now)
        ]
        awaited = [pod for pod in pods if not is_daemon_or_mirror_pod(pod) and not is_expendable_pod(pod)]
        if node is None or not awaited:
            await self.delete_node(name)
            del self.deletions[name]
            return Result()
        refusals = await self._evict_pods(pod for pod in awaited if not pod.metadata.deletion_timestamp)
        passed = self._environment.monotonic() - deletion.since
        if passed < (
            _MAX_EVICTION_TIME if refusals else _MAX_GRACEFUL_TERMINATION + _POD_EVICTION_HEADROOM_SECONDS
        ):
            return Result(_DRAIN_CHECK_INTERVAL)
        why = refusals[0] if refusals else "pods remain after their grace period"
        self._environment.recorder.event(node, WARNING, "ScaleDownFailed", f"failed to drain the node: {why}")
        self.last_failure = self._environment.monotonic()
        del self.deletions[name]  # the next scan removes the taint
        return Result()

    async def delete_node(self, name: str) -> None:
        await self._provider.delete(name)
        with ignoring_errors(is_not_found):
            await self._environment.client.delete(Node, name)

    async def _evict_pods(self, pods: Iterable[Pod]) -> Sequence[str]:
        """Evicts the pods and returns an error message for each eviction that was rejected."""
        refusals = []
        for pod in pods:
            name, namespace, asked = (
                pod.metadata.name,
                pod.metadata.namespace,
                pod.spec.termination_grace_period_seconds,
            )
            options = DeleteOptions(
                grace_period_seconds=min(30 if asked is None else asked, _MAX_GRACEFUL_TERMINATION)
            )
            eviction = Eviction(metadata=ObjectMeta(name=name, namespace=namespace), delete_options=options)
            try:
                await self._environment.client.create_subresource(
                    Pod, name, "eviction", eviction, namespace=namespace
                )
            except ApiError as error:
                if not is_not_found(error):
                    refusals.append(f"pod {namespace}/{name}: {error.message}")
            else:
                self._environment.recorder.event(pod, NORMAL, "ScaleDown", "deleting pod for node scale down")
        return refusals
