"""Creates the ResourceClaims that a PodGroup's pods share, and records their names in the status of the group
and its pods.

Modelled on pkg/controller/resourceclaim, where this is part of the resourceclaim controller.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.device_claims import is_claim_shared_by_pod_group, is_pod_group_consumer
from kube.api.helpers.pods import is_pod_terminal, pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimTemplate
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.meta.accessor import controller_of
from kube.client.keys import meta_namespace_key, object_key
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.resourceclaim import BY_OWNER, ResourceClaimController, index_by_owner_uid

_PODS_BY_GROUP_INDEX: Final = "podgroup/claiming"
_CLAIMS_BY_GROUP_INDEX: Final = "resourceclaim/podgroup"


def _index_pod_by_group(pod: Pod) -> Sequence[str]:
    key = pod_group_key(pod)
    return () if key is None or not pod.spec.resource_claims or is_pod_terminal(pod) else (key,)


def _index_by_reserving_group(claim: ResourceClaim) -> Iterable[str]:
    return {
        object_key(claim.metadata.namespace, user.name)
        for user in claim.status.reserved_for
        if is_pod_group_consumer(user)
    }


class PodGroupClaims(ResourceClaimController):
    """Manages the ResourceClaims of PodGroups. Work queue keys are the group's ``namespace/name``."""

    name = "podgroup-claims"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        super().__init__(environment)
        self._groups = environment.listers.lister(PodGroup)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PodGroup, own_key),
            Watch(Pod, self._queue_keys_for_pod_change, {_PODS_BY_GROUP_INDEX: _index_pod_by_group}),
            Watch(
                ResourceClaim,
                self._queue_keys_for_claim_change,
                {BY_OWNER: index_by_owner_uid, _CLAIMS_BY_GROUP_INDEX: _index_by_reserving_group},
            ),
            Watch(ResourceClaimTemplate, self._queue_keys_for_new_claim_template),
        )

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        return _index_pod_by_group(new) if old is None and new is not None else ()

    def _queue_keys_for_claim_change(
        self, old: ResourceClaim | None, new: ResourceClaim | None
    ) -> Iterable[str]:
        """Enqueues a PodGroup when one of its generated ResourceClaims is deleted, in order to recreate the
        ResourceClaim.
        """
        owner = None if old is None or new is not None else controller_of(old.metadata)
        if old is None or owner is None or owner.kind != "PodGroup":
            return ()
        return (object_key(old.metadata.namespace, owner.name),)

    def _queue_keys_for_new_claim_template(
        self, old: ResourceClaimTemplate | None, new: ResourceClaimTemplate | None
    ) -> Iterable[str]:
        if old is not None or new is None:
            return ()
        name = new.metadata.name
        return [
            meta_namespace_key(group)
            for group in self._groups
            if group.metadata.namespace == new.metadata.namespace
            and any(each.resource_claim_template_name == name for each in group.spec.resource_claims)
        ]

    async def reconcile(self, key: str) -> Result:
        group = self._groups.get_by_key(key)
        if group is None:
            for claim in tuple(self._claims.by_index(_CLAIMS_BY_GROUP_INDEX, key)):
                await self._sync_claim(claim)
        elif group.spec.resource_claims and group.metadata.deletion_timestamp is None:
            await self._sync_pod_group_claims(group)
        return Result()

    async def _sync_pod_group_claims(self, group: PodGroup) -> None:
        names = {each.name: each.resource_claim_name or "" for each in group.status.resource_claim_statuses}
        before = dict(names)
        for each in group.spec.resource_claims:
            claim = await self._ensure_claim(group, each)
            if claim is not None:
                names[each.name] = claim.metadata.name
        if names != before:
            await self._patch_claim_statuses(group, names)
        for pod in tuple(self._pods.by_index(_PODS_BY_GROUP_INDEX, meta_namespace_key(group))):
            known = {each.name: each.resource_claim_name for each in pod.status.resource_claim_statuses}
            shared = {
                each.name: names[each.name]
                for each in pod.spec.resource_claims
                if each.resource_claim_template_name and is_claim_shared_by_pod_group(group, each)
            }
            if not shared.items() <= known.items():
                await self._patch_claim_statuses(pod, shared)
