"""Creates the ResourceClaims that a PodGroup's pods share, and records their names in the status of the group
and its pods.

Modelled on pkg/controller/resourceclaim, where this is part of the resourceclaim controller.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.device_claims import is_group, shares
from kube.api.helpers.pods import group_key, is_pod_terminal
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimTemplate
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.meta.accessor import controller_of
from kube.client.keys import key_of, meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.resourceclaim import BY_OWNER, ResourceClaimController, owner_uid

_MEMBERS: Final = "podgroup/claiming"
_HELD: Final = "resourceclaim/podgroup"


def _member_keys(pod: Pod) -> Sequence[str]:
    key = group_key(pod)
    return () if key is None or not pod.spec.resource_claims or is_pod_terminal(pod) else (key,)


def _holders(claim: ResourceClaim) -> Iterable[str]:
    return {
        key_of(claim.metadata.namespace, user.name) for user in claim.status.reserved_for if is_group(user)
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
            Watch(Pod, self._pod_keys, {_MEMBERS: _member_keys}),
            Watch(ResourceClaim, self._claim_changed, {BY_OWNER: owner_uid, _HELD: _holders}),
            Watch(ResourceClaimTemplate, self._template_changed),
        )

    def _pod_keys(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        return _member_keys(new) if old is None and new is not None else ()

    def _claim_changed(self, old: ResourceClaim | None, new: ResourceClaim | None) -> Iterable[str]:
        """Enqueues the PodGroup when one of its generated ResourceClaims is deleted, so that it is recreated."""
        owner = None if old is None or new is not None else controller_of(old.metadata)
        if old is None or owner is None or owner.kind != "PodGroup":
            return ()
        return (key_of(old.metadata.namespace, owner.name),)

    def _template_changed(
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
            for claim in tuple(self._claims.by_index(_HELD, key)):
                await self._sync_claim(claim)
        elif group.spec.resource_claims and group.metadata.deletion_timestamp is None:
            await self._sync_group(group)
        return Result()

    async def _sync_group(self, group: PodGroup) -> None:
        names = {each.name: each.resource_claim_name or "" for each in group.status.resource_claim_statuses}
        before = dict(names)
        for each in group.spec.resource_claims:
            claim = await self._ensure_claim(group, each)
            if claim is not None:
                names[each.name] = claim.metadata.name
        if names != before:
            await self._name_claims(group, names)
        for pod in tuple(self._pods.by_index(_MEMBERS, meta_namespace_key(group))):
            known = {each.name: each.resource_claim_name for each in pod.status.resource_claim_statuses}
            shared = {
                each.name: names[each.name]
                for each in pod.spec.resource_claims
                if each.resource_claim_template_name and shares(group, each)
            }
            if not shared.items() <= known.items():
                await self._name_claims(pod, shared)
