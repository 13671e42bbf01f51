"""Determines which of a pod's ResourceClaims need allocation on each node. An extended resource needs a claim
only on nodes that provide it through DRA instead of a device plugin.
"""

from collections.abc import Sequence
from functools import partial

import numpy as np
from msgspec import Struct

from kube.api.types.core_v1 import ContainerExtendedResourceRequest, Pod
from kube.api.types.resource_v1 import DeviceClass, ResourceClaim
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Ints
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.devices.answers import AllocationCache, NodeAllocationResults
from kube.scheduler.devices.extended_resources import (
    build_device_requests,
    build_placeholder_claim,
    classes_by_resource_name,
    extended_claim_owner_uid,
)
from kube.scheduler.framework.handle import FrameworkHandle


class AllocationPlan(Struct, eq=False):
    """The ResourceClaims to allocate for a pod.

    A pod can have several plans. For example, one node may provide a GPU through DRA and another without DRA.
    """

    waiting: list[ResourceClaim]
    """The claims to allocate. The extended resource claim, if any, comes last."""
    answers: NodeAllocationResults
    mappings: Sequence[ContainerExtendedResourceRequest] = ()
    """Maps each container's extended resources to the device requests in the ResourceClaim that was generated
    for them.
    """


class AllocationPlansByNode(Struct, eq=False):
    by_key: dict[int, AllocationPlan]
    key_of: Ints
    """For each node, the key of the allocation plan that applies to it."""

    def plan_for_node(self, row: int) -> AllocationPlan:
        return self.by_key[int(self.key_of[row])]

    def __bool__(self) -> bool:
        """Whether there is a claim that needs devices."""
        return any(plan.waiting for plan in self.by_key.values())


class AllocationPlanner:
    """Builds allocation plans from the DeviceClasses and the existing extended resource claims."""

    def __init__(self, handle: FrameworkHandle, answers: AllocationCache) -> None:
        self._columns = handle.columns
        self._provided = handle.device_resources
        self._classes: Lister[DeviceClass] = handle.lister(DeviceClass)
        self._answers = answers
        self._claims_by_pod_uid: dict[str, ResourceClaim] = {}
        """The existing extended resource claims, by pod UID."""
        self._reload_classes()

    def on_class_changed(self, old: DeviceClass | None, new: DeviceClass | None) -> None:
        self._answers.clear()
        if any(each.spec.extended_resource_name for each in (old, new) if each is not None):
            self._reload_classes()  # several classes may compete for the name
            return
        if new is not None:
            self._provided.update(classes_by_resource_name([new]))
        elif old is not None:
            for name in classes_by_resource_name([old]):
                self._provided.pop(name, None)
        self._columns.structure += 1

    def _reload_classes(self) -> None:
        found = classes_by_resource_name(self._classes)
        if found != self._provided:
            self._provided.clear()
            self._provided.update(found)
            # Invalidate the cached filter results, because the set of extended resources that DeviceClasses
            # provide has changed.
            self._columns.structure += 1

    def on_claim_changed(self, old: ResourceClaim | None, new: ResourceClaim | None) -> None:
        claim = old if new is None else new
        owner = None if claim is None else extended_claim_owner_uid(claim)
        if owner is None:
            return
        if new is None:
            self._claims_by_pod_uid.pop(owner, None)
        else:
            self._claims_by_pod_uid[owner] = new

    def find_claim_from_earlier_attempt(self, pod: Pod) -> ResourceClaim | None:
        """Returns the pod's extended resource claim if an earlier attempt left it allocated."""
        claim = self._claims_by_pod_uid.get(pod.metadata.uid)
        return None if claim is None or claim.status.allocation is None else claim

    def extended_resource_classes(self, pod: PodInfo) -> dict[str, str]:
        """Maps each of the pod's DRA-backed extended resources to its DeviceClass."""
        known = self._provided
        return {name: known[name] for name, amount in pod.facts.requests.items() if amount and name in known}

    def build_plans(self, pod: PodInfo, waiting: list[ResourceClaim]) -> AllocationPlansByNode:
        """Builds the pod's allocation plans. ``waiting`` holds its unallocated claims. Raises AllocationError."""
        columns, extended = self._columns, self.extended_resource_classes(pod)
        key_of = np.zeros(columns.size, np.int64)
        for i, name in enumerate(extended):
            has_no_amount = columns.resources.amounts_for_nodes(name, slice(0, columns.size))[0] == 0
            key_of |= has_no_amount.astype(np.int64) << i
        plans = {}
        for key in np.unique(key_of).tolist():
            claims, mappings = waiting, list[ContainerExtendedResourceRequest]()
            if key:
                classes = {name: extended[name] for i, name in enumerate(extended) if key >> i & 1}
                requests, mappings = build_device_requests(pod.pod, classes)
                claims = [*waiting, build_placeholder_claim(pod.pod, requests)]
            plans[key] = AllocationPlan(
                claims,
                self._answers.get_or_create_node_results(claims, partial(self._classes.get, "")),
                mappings,
            )
        return AllocationPlansByNode(plans, key_of)
