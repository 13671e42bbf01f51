"""Computes the nodes on which an allocated claim is usable, and whether the claim could be reallocated."""

import numpy as np
from msgspec import Struct

from kube.api.helpers.device_claims import is_pod_group_consumer
from kube.api.helpers.pods import pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimConsumerReference
from kube.scheduler.cache.columns import Bools, RowView
from kube.scheduler.cache.node_selectors import match_nodes_to_selector
from kube.scheduler.devices.readiness import BindingConditionWaiter, binding_failure_message
from kube.scheduler.framework.handle import FrameworkHandle


class ClaimNodeAvailability(Struct, frozen=True, eq=False):
    handle: FrameworkHandle
    readiness: BindingConditionWaiter

    def usable_node_mask(self, claim: ResourceClaim, view: RowView) -> Bools:
        """Returns a mask of the nodes on which pods can use an allocated claim."""
        assert claim.status.allocation is not None
        if binding_failure_message(claim) or self.readiness.has_timed_out(claim):
            return np.zeros(view.size, np.bool_)
        selector = claim.status.allocation.node_selector
        if selector is None:
            return np.ones(view.size, np.bool_)
        return match_nodes_to_selector(selector, view.columns)[view.rows]

    def could_reallocation_help_pod(self, claim: ResourceClaim, pod: Pod) -> bool:
        """Returns whether reallocating the claim could help the pod. It could if no other pod needs the claim
        and some nodes can't access its current devices.
        """
        if not all(self._is_unscheduled_consumer(user, pod) for user in claim.status.reserved_for):
            return False
        view = RowView.for_all_nodes(self.handle.columns)
        return not self.usable_node_mask(claim, view)[view.columns.valid[view.rows]].all()

    def _is_unscheduled_consumer(self, user: ResourceClaimConsumerReference, pod: Pod) -> bool:
        """Returns whether ``user``, a consumer of a ResourceClaim, refers to this pod. A reference to the
        pod's PodGroup also counts, as long as no pod of the group has a node.
        """
        if not is_pod_group_consumer(user):
            return user.uid == pod.metadata.uid
        key = pod_group_key(pod)
        members = self.handle.gangs.get(key or "", {}).values()
        return key == f"{pod.metadata.namespace}/{user.name}" and not any(
            member.spec.node_name for member in members
        )
