"""Helpers for the ResourceClaims of pods. The behavior follows k8s.io/dynamic-resource-allocation/resourceclaim."""

from typing import Final

from kube.api.types.core_v1 import Pod, PodResourceClaim
from kube.api.types.resource_v1 import (
    DeviceTaint,
    DeviceTaintRule,
    DeviceToleration,
    ResourceClaim,
    ResourceClaimConsumerReference,
)
from kube.api.types.scheduling_v1beta1 import PodGroup, PodGroupResourceClaim
from kube.apimachinery.meta.accessor import controller_of, is_controlled_by

POD_GROUP_API_GROUP: Final = "scheduling.k8s.io"
"""The API group of PodGroups."""
FINALIZER: Final = "resource.kubernetes.io/delete-protection"
"""The finalizer on an allocated ResourceClaim, which ensures that it is deallocated before it is deleted."""
MAX_CONSUMERS: Final = 256
"""The maximum number of consumers that a ResourceClaim can be reserved for."""


class ResourceClaimUnavailableError(Exception):
    """Raised if a ResourceClaim does not exist yet or has the wrong owner. The messages match upstream's."""


def resolve_resource_claim_name(
    user: Pod | PodGroup, claim: PodResourceClaim | PodGroupResourceClaim
) -> str | None:
    """Returns the name of the ResourceClaim that ``claim`` refers to, or None if no ResourceClaim is needed.
    Raises ResourceClaimUnavailableError if the ResourceClaim has not been created yet.
    """
    if claim.resource_claim_name is not None:
        return claim.resource_claim_name
    for status in user.status.resource_claim_statuses:
        if status.name == claim.name:
            return status.resource_claim_name
    which = f"{user.metadata.namespace}/{user.metadata.name}"
    which = f'pod "{which}"' if isinstance(user, Pod) else f"PodGroup {which}"
    raise ResourceClaimUnavailableError(f"{which}: ResourceClaim not created yet")


def require_claim_owned_by_consumer(user: Pod | PodGroup, claim: ResourceClaim) -> None:
    """Raises ResourceClaimUnavailableError unless the ResourceClaim is owned by ``user`` or by the pod's PodGroup."""
    if is_controlled_by(claim, user) or (isinstance(user, Pod) and _is_owned_by_pod_group(user, claim)):
        return
    theirs = f"{claim.metadata.namespace}/{claim.metadata.name}"
    ours = f"{type(user).__name__} {user.metadata.namespace}/{user.metadata.name}"
    why = f"{type(user).__name__} is not owner"
    if isinstance(user, Pod) and user.spec.scheduling_group is not None:
        why = f"neither Pod nor PodGroup {user.spec.scheduling_group.pod_group_name} is the owner"
    raise ResourceClaimUnavailableError(f"ResourceClaim {theirs} was not created for {ours} ({why})")


def _is_owned_by_pod_group(pod: Pod, claim: ResourceClaim) -> bool:
    """Returns whether the pod's PodGroup owns the ResourceClaim. Owners are compared by name, because a pod
    does not record the UID of its PodGroup.
    """
    owner = controller_of(claim.metadata)
    return (
        owner is not None
        and pod.spec.scheduling_group is not None
        and (owner.kind, owner.name) == ("PodGroup", pod.spec.scheduling_group.pod_group_name)
        and owner.api_version.startswith(f"{POD_GROUP_API_GROUP}/")
    )


def is_reserved_for(claim: ResourceClaim, pod: Pod) -> bool:
    """Returns whether the ResourceClaim is reserved for the pod or for the pod's PodGroup."""
    group = pod.spec.scheduling_group
    return any(
        consumer.uid == pod.metadata.uid
        or (group is not None and consumer.name == group.pod_group_name and is_pod_group_consumer(consumer))
        for consumer in claim.status.reserved_for
    )


def is_pod_group_consumer(consumer: ResourceClaimConsumerReference) -> bool:
    return (consumer.api_group, consumer.resource) == (POD_GROUP_API_GROUP, "podgroups")


def is_claim_shared_by_pod_group(group: PodGroup, claim: PodResourceClaim) -> bool:
    """Returns whether the pod's claim is shared with its PodGroup, meaning that the group's
    ``resourceClaims`` has an identical entry.
    """
    wanted = claim.name, claim.resource_claim_name, claim.resource_claim_template_name
    return any(
        wanted == (each.name, each.resource_claim_name, each.resource_claim_template_name)
        for each in group.spec.resource_claims
    )


def consumer_reference(
    pod: Pod, group: PodGroup | None, claim: ResourceClaim
) -> ResourceClaimConsumerReference:
    """Returns the consumer to reserve the ResourceClaim for: the PodGroup if its pods share the claim,
    otherwise the pod.
    """
    made = {each.name: each.resource_claim_name for each in pod.status.resource_claim_statuses}
    if group is not None and any(
        claim.metadata.name == (each.resource_claim_name or made.get(each.name))
        and is_claim_shared_by_pod_group(group, each)
        for each in pod.spec.resource_claims
    ):
        return ResourceClaimConsumerReference(
            api_group=POD_GROUP_API_GROUP,
            resource="podgroups",
            name=group.metadata.name,
            uid=group.metadata.uid,
        )
    return ResourceClaimConsumerReference(resource="pods", name=pod.metadata.name, uid=pod.metadata.uid)


def rule_selects_device(rule: DeviceTaintRule, driver: str, pool: str, device: str) -> bool:
    selector = rule.spec.device_selector
    return selector is not None and (
        selector.driver in (None, driver)
        and selector.pool in (None, pool)
        and selector.device in (None, device)
    )


def tolerates(toleration: DeviceToleration, taint: DeviceTaint) -> bool:
    return (
        toleration.effect in ("", taint.effect)
        and toleration.key in ("", taint.key)
        and (toleration.operator == "Exists" or toleration.value == taint.value)
    )
