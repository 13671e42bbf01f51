"""Prevents the deletion of PodGroups that still have pods.

Modelled on pkg/controller/scheduling/podgroupprotection.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal, pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.controllers.framework.interface import NOT_CACHED, Environment, Result, Watch, own_key

FINALIZER: Final = "scheduling.k8s.io/podgroup-protection"
_PODS_BY_GROUP_INDEX: Final = "podgroup/members"


def _index_pod_by_group(pod: Pod) -> Sequence[str]:
    key = pod_group_key(pod)
    return () if key is None or is_pod_terminal(pod) else (key,)


_INDEX: Final[Mapping[str, Callable[[Pod], Iterable[str]]]] = frozendict(
    {_PODS_BY_GROUP_INDEX: _index_pod_by_group}
)


def _is_deletion_candidate(group: PodGroup) -> bool:
    metadata = group.metadata
    return metadata.deletion_timestamp is not None and FINALIZER in metadata.finalizers


class PodGroupProtection:
    """Removes the protection finalizer from unused PodGroups. Work queue keys are ``namespace/name``."""

    name = "podgroup-protection"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._groups = environment.listers.lister(PodGroup)
        self._pods = environment.listers.lister(Pod)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PodGroup, self._queue_keys_for_pod_group_change),
            Watch(Pod, self._queue_keys_for_pod_change, _INDEX),
        )

    @staticmethod
    def _queue_keys_for_pod_group_change(old: PodGroup | None, new: PodGroup | None) -> Iterable[str]:
        return own_key(old, new) if new is not None and _is_deletion_candidate(new) else ()

    @staticmethod
    def _queue_keys_for_pod_change(old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Enqueues the PodGroup of a pod that was deleted or has terminated."""
        before = () if old is None else _index_pod_by_group(old)
        return before if new is None or not _index_pod_by_group(new) else ()

    async def reconcile(self, key: str) -> Result:
        group = self._groups.get_by_key(key)
        if (
            group is None
            or not _is_deletion_candidate(group)
            or any(self._pods.by_index(_PODS_BY_GROUP_INDEX, key))
        ):
            return Result()
        metadata = group.metadata
        # Ask the server, as the cache may lack new pods.
        listed = await self._client.list(Pod, namespace=metadata.namespace)
        if any(key in _index_pod_by_group(pod) for pod in listed.items):
            return NOT_CACHED
        finalizers = tuple(each for each in metadata.finalizers if each != FINALIZER)
        await self._client.update(replace(group, metadata=replace(metadata, finalizers=finalizers)))
        return Result()
