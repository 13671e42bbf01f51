"""Looks up a pod's ResourceClaims, and decides which claim changes may make the pod schedulable."""

from collections.abc import Iterator

from kube.api.helpers.device_claims import (
    ResourceClaimUnavailableError,
    require_claim_owned_by_consumer,
    resolve_resource_claim_name,
)
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim
from kube.client.cache.lister import Lister


class PodResourceClaimResolver:
    def __init__(self, claims: Lister[ResourceClaim]) -> None:
        self._claims = claims

    def iter_claims(self, pod: Pod) -> Iterator[ResourceClaim]:
        """Yields the pod's ResourceClaims. Raises ResourceClaimUnavailableError if a claim is missing or being deleted."""
        for each in pod.spec.resource_claims:
            name = resolve_resource_claim_name(pod, each)
            if name is None:
                continue
            claim = self._claims.get(pod.metadata.namespace, name)
            if claim is None:
                raise ResourceClaimUnavailableError(f'resourceclaim.resource.k8s.io "{name}" not found')
            if claim.metadata.deletion_timestamp is not None:
                raise ResourceClaimUnavailableError(f'resourceclaim "{name}" is being deleted')
            if each.resource_claim_template_name is not None:
                require_claim_owned_by_consumer(pod, claim)
            yield claim

    @staticmethod
    def change_affects_only_claim_users(old: ResourceClaim | None, claim: ResourceClaim) -> bool:
        """Returns whether the change matters only to the pods that use this claim. This is false if the
        change frees devices.
        """
        return old is None or old.status.allocation is None or claim.status.allocation is not None

    def may_become_schedulable(self, pod: Pod, old: ResourceClaim | None, claim: ResourceClaim) -> bool:
        """Returns whether devices were freed, or one of the pod's own claims was created or changed status."""
        try:
            own = [each.metadata.uid for each in self.iter_claims(pod)]
        except ResourceClaimUnavailableError:
            return False
        if not self.change_affects_only_claim_users(old, claim):
            return True
        return claim.metadata.uid in own and (old is None or old.status != claim.status)
