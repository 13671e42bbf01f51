"""DynamicResources: schedules a pod onto a node that can satisfy its ResourceClaims, and allocates the
devices.

Semantics: pkg/scheduler/framework/plugins/dynamicresources.
"""

from functools import partial
from typing import Any, Final

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kube.api.helpers.device_claims import ResourceClaimUnavailableError, consumer_reference, is_reserved_for
from kube.api.helpers.pods import pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import DeviceClass, DeviceTaintRule, ResourceClaim, ResourceSlice
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.errors import ApiError
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Ints, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.allocator import DeviceAllocator
from kube.scheduler.devices.answers import HAS_INVALID, AllocationCache
from kube.scheduler.devices.binding import ResourceClaimBinder
from kube.scheduler.devices.extended_resources import is_placeholder_claim
from kube.scheduler.devices.places import ClaimNodeAvailability
from kube.scheduler.devices.plans import AllocationPlan, AllocationPlanner, AllocationPlansByNode
from kube.scheduler.devices.pod_claims import PodResourceClaimResolver
from kube.scheduler.devices.pools import DevicePools
from kube.scheduler.devices.readiness import BindingConditionWaiter
from kube.scheduler.devices.requests import DeviceAllocationError
from kube.scheduler.devices.result import build_allocation_result
from kube.scheduler.devices.selectors import DeviceSelectorError, SelectorEvaluator
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.diagnosis import Diagnosis
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin, default_normalize_score
from kube.scheduler.framework.status import SKIP, SUCCESS, Code, Status, unresolvable, unschedulable
lazy from kube.scheduler.preemption.gang import GangPreemptionInput

_STATUSES: Final = {
    1: unresolvable("cannot allocate all claims"),
    2: unresolvable("resourceclaim not available on the node"),
    3: unschedulable("cannot schedule extended resource claim"),
    4: unresolvable("invalid resource pools were encountered"),
}
_NO_DEVICES, _ELSEWHERE, _LEFT, _INVALID = _STATUSES


class _ClaimsState(Struct, eq=False):
    """The plugin's cycle state: a pod's claims and their allocation results."""

    allocated: list[ResourceClaim]
    plans: AllocationPlansByNode
    left: ResourceClaim | None
    """An extended resource claim left over from an earlier attempt."""
    plan: AllocationPlan | None = None
    """The plan for the chosen node."""
    made: ResourceClaim | None = None
    """The ResourceClaim for the pod's extended resources, once it has been created."""
    shared: list[str] = field(default_factory=list)
    """The UIDs of claims that were just allocated for another pod of the same PodGroup."""
    held: list[str] = field(default_factory=list)
    """The UIDs of the claims whose devices are held in memory for this pod. Writing the allocation to the API
    server ends the hold, and so does Unreserve.
    """
    written: dict[str, ResourceClaim] = field(default_factory=dict)
    """The claims that were reserved for the pod, by UID. The informer cache may not show them yet."""

    @property
    def claims_to_allocate(self) -> list[ResourceClaim]:
        return [] if self.plan is None else self.plan.waiting


class DynamicResources(VectorPlugin):
    name = "DynamicResources"
    timeout_error = "device binding timeout: context deadline exceeded"

    def __init__(self, handle: FrameworkHandle) -> None:
        self._handle = handle
        self._claims: Lister[ResourceClaim] = handle.lister(ResourceClaim)
        self._allocated = AllocatedDevices()
        self._pools = DevicePools(handle.lister(ResourceSlice))
        allocator = DeviceAllocator(
            self._pools, self._allocated, SelectorEvaluator(), handle.lister(DeviceTaintRule)
        )
        self._answers = AllocationCache(handle.columns, allocator)
        self._binder = ResourceClaimBinder(handle)
        self._readiness = BindingConditionWaiter(handle, self._claims, self.name)
        self._places = ClaimNodeAvailability(handle, self._readiness)
        self._pod_claims = PodResourceClaimResolver(self._claims)
        self._planner = AllocationPlanner(handle, self._answers)
        for claim in self._claims:
            self._on_claim_changed(None, claim)

    def _on_claim_changed(self, old: ResourceClaim | None, new: ResourceClaim | None) -> None:
        self._allocated.on_claim_changed(old, new)
        self._planner.on_claim_changed(old, new)

    def object_changed(self, old: Any, new: Any) -> None:
        obj = old if new is None else new
        if isinstance(obj, ResourceSlice):
            self._pools.on_slice_changed(old, new)
        elif isinstance(obj, ResourceClaim):
            self._on_claim_changed(old, new)
            self._readiness.on_claim_changed(obj)
        elif isinstance(obj, DeviceClass):
            self._planner.on_class_changed(old, new)
        elif isinstance(obj, DeviceTaintRule):
            self._answers.clear()

    def _all_claims_exist(self, pod: Pod, _: Any, __: Any) -> bool:
        """A queueing hint that requeues the pod only once all of its ResourceClaims exist."""
        return self.pre_enqueue(pod).is_success

    def pre_enqueue(self, pod: Pod) -> Status:
        try:
            list(self._pod_claims.iter_claims(pod))
        except ResourceClaimUnavailableError as error:
            return unresolvable(str(error))
        return SUCCESS

    # Filtering

    def sign_pod(self, pod: PodInfo) -> tuple[()] | None:
        return None if pod.pod.spec.resource_claims or self._planner.extended_resource_classes(pod) else ()

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[None, Status]:
        if not pod.pod.spec.resource_claims and not self._planner.extended_resource_classes(pod):
            return None, SKIP
        allocated: list[ResourceClaim] = []
        waiting: list[ResourceClaim] = []
        shared: list[str] = []
        try:
            for claim in self._pod_claims.iter_claims(pod.pod):
                if claim.status.allocation is not None:
                    allocated.append(claim)
                    continue
                decided = self._allocated.get_in_flight_allocation(claim.metadata.uid)
                if decided is not None and self._allocated.is_in_flight_for_same_pod_group(
                    claim.metadata.uid, pod_group_key(pod.pod)
                ):
                    allocated.append(replace(claim, status=replace(claim.status, allocation=decided)))
                    shared.append(claim.metadata.uid)
                    continue
                if decided is not None:
                    name = f"{claim.metadata.namespace}/{claim.metadata.name}"
                    return None, unresolvable(f"resource claim {name} is in the process of being allocated")
                waiting.append(claim)
            plans = self._planner.build_plans(pod, waiting)
        except (ResourceClaimUnavailableError, DeviceAllocationError) as error:
            return None, unresolvable(str(error))
        if not allocated and not plans:
            return None, SKIP
        state.write(
            self.name,
            _ClaimsState(
                allocated, plans, self._planner.find_claim_from_earlier_attempt(pod.pod), shared=shared
            ),
        )
        return None, SUCCESS

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:  # noqa: ARG002  # required by the interface
        """Returns a rejection code for each node. Raises PluginError."""
        claims: _ClaimsState = state.read(self.name)
        codes = np.zeros(view.size, np.int64)
        if claims.left is not None:
            return codes + _LEFT
        for claim in claims.allocated:
            codes[~self._places.usable_node_mask(claim, view)] = _ELSEWHERE
        for key, plan in claims.plans.by_key.items():
            if not plan.waiting:
                continue
            asked = (codes == 0) & (claims.plans.key_of[view.rows] == key)
            try:
                lacking = self._answers.nodes_lacking_devices(plan.waiting, plan.answers, view, asked)
            except (DeviceAllocationError, DeviceSelectorError) as error:
                raise PluginError(f'running "{self.name}" filter plugin: {error}') from None
            codes[lacking] = _NO_DEVICES
            codes[lacking & (plan.answers.states[view.rows] == HAS_INVALID)] = _INVALID
        return codes

    codes_of = filter_all

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return _STATUSES[code]

    def post_filter(self, state: CycleState, pod: Pod, rejected: Diagnosis) -> tuple[None, Status]:
        """Deallocates one of the pod's claims that no other pod uses, so that the next attempt can choose
        different devices for it.
        """
        claims: _ClaimsState | None = state.data.get(self.name)
        if claims is None:
            return None, unschedulable("no new claims to deallocate")
        if claims.left is not None:
            self._handle.later(partial(self._binder.deallocate_and_delete, claims.left))
            return None, unschedulable("deletion of ResourceClaim completed")
        if any(
            rejection.status == _STATUSES[_ELSEWHERE].said_by(self.name) for rejection in rejected.rejections
        ):
            for claim in claims.allocated:
                is_written = claim.metadata.uid not in claims.shared
                if is_written and self._places.could_reallocation_help_pod(claim, pod):
                    self._handle.later(partial(self._binder.deallocate, claim))
                    return None, unschedulable("deallocation of ResourceClaim completed")
        return None, unschedulable("still not schedulable")

    def post_filter_group(self, gang: GangPreemptionInput) -> tuple[None, Status]:
        """Deallocates an unused claim when a PodGroup doesn't fit, as ``post_filter`` does for one pod."""
        for pod in gang.pods:
            try:
                claims = [
                    claim
                    for claim in self._pod_claims.iter_claims(pod)
                    if claim.status.allocation is not None
                ]
            except ResourceClaimUnavailableError:
                continue
            for claim in claims:
                if self._places.could_reallocation_help_pod(claim, pod):
                    self._handle.later(partial(self._binder.deallocate, claim))
                    return None, unschedulable("ResourceClaim unreserved for PodGroup")
        return None, SUCCESS

    # Scoring

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        claims: _ClaimsState | None = state.data.get(self.name)
        plans = () if claims is None else claims.plans.by_key.values()
        return SUCCESS if any(plan.answers.has_first_available_requests for plan in plans) else SKIP

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:  # noqa: ARG002  # required by the interface
        claims: _ClaimsState = state.read(self.name)
        scores = (
            claims.plans.plan_for_node(row).answers.score_node_by_subrequest_order(row)
            for row in view.row_numbers()
        )
        return np.fromiter(scores, np.int64, view.size)

    def normalize_score(self, scores: Ints) -> Ints:
        return default_normalize_score(scores, reverse=False)

    # Binding the claims

    def reserve(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        claims: _ClaimsState | None = state.data.get(self.name)
        if claims is None:
            return SUCCESS
        for uid in claims.shared:
            self._allocated.retain_in_flight_allocation(uid)
            claims.held.append(uid)
        row = self._handle.columns.row_of[node_name]
        plan = claims.plans.plan_for_node(row)
        if not plan.waiting:
            return SUCCESS
        # Drop stale results: if the scheduler waited for extenders after Filter, devices may have changed.
        self._answers.invalidate_changed_nodes(plan.answers)
        found = self._answers.allocate_on_node(row, plan.waiting, plan.answers)
        if found is None:
            return _STATUSES[_NO_DEVICES]
        claims.plan = plan
        for claim, requests, devices in zip(plan.waiting, plan.answers.requests, found, strict=True):
            result = build_allocation_result(claim, requests, devices, node_name, self._handle.chance)
            self._allocated.add_in_flight_allocation(claim.metadata.uid, result, pod_group_key(pod) or "")
            claims.held.append(claim.metadata.uid)
        return SUCCESS

    def unreserve(self, state: CycleState, pod: Pod, node_name: str) -> None:  # noqa: ARG002  # required by the interface
        claims: _ClaimsState | None = state.data.get(self.name)
        if claims is not None:
            self._readiness.finish_wait(pod)
            for uid in claims.held:
                if uid not in claims.written:
                    self._allocated.release_in_flight_allocation(uid)
            for claim in (*claims.allocated, *claims.claims_to_allocate):
                held = claims.written.get(claim.metadata.uid, claim)
                is_own = any(user.uid == pod.metadata.uid for user in held.status.reserved_for)
                if is_own and not is_placeholder_claim(claim):
                    self._handle.later(partial(self._binder.unreserve, pod, held))
            if claims.made is not None:
                self._handle.later(partial(self._binder.deallocate_and_delete, claims.made))

    def _get_pod_group(self, pod: Pod) -> PodGroup | None:
        key = pod_group_key(pod)
        return None if key is None else self._handle.lister(PodGroup).get_by_key(key)

    async def pre_bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        claims: _ClaimsState | None = state.data.get(self.name)
        if claims is None:
            return SUCCESS
        group = self._get_pod_group(pod)
        try:
            for claim in (*claims.allocated, *claims.claims_to_allocate):
                uid = claim.metadata.uid
                if not is_reserved_for(claim, pod):
                    held = claim
                    if claims.plan is not None and is_placeholder_claim(claim):
                        held = claims.made = await self._binder.create_extended_resource_claim(
                            claim, pod, claims.plan.mappings
                        )
                    written = await self._binder.bind(
                        held,
                        self._allocated.get_in_flight_allocation(uid),
                        consumer_reference(pod, group, held),
                    )
                    claims.written[uid] = written
                    forget = partial(self._allocated.release_in_flight_allocation, uid)
                    self._claims.when_reached(written.metadata.resource_version, forget)
        except (ApiError, DeviceAllocationError) as error:
            return Status(Code.ERROR, (str(error),))
        latest = [
            claims.written.get(each.metadata.uid, each)
            for each in claims.allocated + claims.claims_to_allocate
        ]
        return self._readiness.start_wait(pod, latest, node_name)

    def post_bind(self, state: CycleState, pod: Pod, node_name: str) -> None:  # noqa: ARG002  # required by the interface
        self._readiness.finish_wait(pod)

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        changed = ActionType.ADD | ActionType.UPDATE_OTHER
        node = ActionType.ADD | ActionType.UPDATE_NODE_LABEL | ActionType.UPDATE_NODE_ALLOCATABLE
        claims = ClusterEvent(EventResource.RESOURCE_CLAIM, changed)
        own = ClusterEvent(EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_GENERATED_RESOURCE_CLAIM)
        devices = (
            ClusterEvent(EventResource.NODE, node),
            ClusterEvent(EventResource.DEVICE_CLASS, changed),
            ClusterEvent(EventResource.RESOURCE_SLICE, changed),
            ClusterEvent(DeviceTaintRule.__name__, ActionType.UPDATE_OTHER | ActionType.DELETE),
        )
        return (
            ClusterEventWithHint(
                claims,
                self._pod_claims.may_become_schedulable,
                self._pod_claims.change_affects_only_claim_users,
            ),
            ClusterEventWithHint(own, self._all_claims_exist),
            *(ClusterEventWithHint(event, self._all_claims_exist, helps_gated=False) for event in devices),
        )
