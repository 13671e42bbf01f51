"""Computes the nodes on which an allocated claim is usable, and whether the claim could be reallocated."""

import numpy as np
from msgspec import Struct

from kube.api.helpers.device_claims import is_group
from kube.api.helpers.pods import group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimConsumerReference
from kube.scheduler.cache.columns import Bools, View
from kube.scheduler.cache.node_selectors import match_selector
from kube.scheduler.devices.readiness import Readiness, binding_fault
from kube.scheduler.framework.handle import Handle


class Places(Struct, frozen=True, eq=False):
    handle: Handle
    readiness: Readiness

    def reached(self, claim: ResourceClaim, view: View) -> Bools:
        """Returns a mask of the rows where pods can use an allocated claim."""
        assert claim.status.allocation is not None
        if binding_fault(claim) or self.readiness.is_late(claim):
            return np.zeros(view.size, np.bool_)
        selector = claim.status.allocation.node_selector
        if selector is None:
            return np.ones(view.size, np.bool_)
        return match_selector(selector, view.columns)[view.rows]

    def could_be_reallocated(self, claim: ResourceClaim, pod: Pod) -> bool:
        """Returns whether only this pod needs the claim, and its devices are unavailable on some nodes."""
        if not all(self._is_idle(user, pod) for user in claim.status.reserved_for):
            return False
        view = View.everything(self.handle.columns)
        return not self.reached(claim, view)[view.columns.valid[view.rows]].all()

    def _is_idle(self, user: ResourceClaimConsumerReference, pod: Pod) -> bool:
        """Returns whether the consumer is the pod itself, or the pod's PodGroup with no member assigned to a node."""
        if not is_group(user):
            return user.uid == pod.metadata.uid
        key = group_key(pod)
        members = self.handle.gangs.get(key or "", {}).values()
        return key == f"{pod.metadata.namespace}/{user.name}" and not any(
            member.spec.node_name for member in members
        )
