"""VolumeBinding: schedules a pod where its volumes are accessible, and binds or provisions
WaitForFirstConsumer PVCs for that node.

Semantics: pkg/scheduler/framework/plugins/volumebinding.
"""

from functools import partial
from typing import Any, Final

from kube.api.helpers.volumes import (
    LOST,
    SELECTED_NODE,
    get_pvc_storage_class_name,
    iter_pod_pvcs,
    with_claim_ref,
)
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, StorageClass
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import is_controlled_by
from kube.client.keys import meta_namespace_key, object_key
from kube.scheduler.cache.columns import Ints, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import SKIP, SUCCESS, Code, Status, unresolvable
from kube.scheduler.plugins.volumes.choice import REASONS, Options, VolumeFilterResult, VolumeMatcher
from kube.scheduler.plugins.volumes.hints import pvc_event_with_hint
from kube.scheduler.plugins.volumes.plan import WAIT, VolumeBindingPlan, check_pvc_bindings
from kube.scheduler.plugins.volumes.storage_capacity import has_capacity_grown

_ADD_OR_UPDATE: Final = ActionType.ADD | ActionType.UPDATE_OTHER


class VolumeBinding(VectorPlugin):
    name = "VolumeBinding"
    timeout_error = "binding volumes: context deadline exceeded"

    def __init__(self, handle: FrameworkHandle) -> None:
        self._handle = handle
        self._known = VolumeMatcher(handle)
        self._plans: dict[str, VolumeBindingPlan] = {}
        """The binding plans, by pod UID."""
        self._waiting: dict[str, dict[str, VolumeBindingPlan]] = {}
        """The plans of the pods that are waiting for each PVC, by PVC key and pod UID."""

    # Filtering

    def sign_pod(self, pod: PodInfo) -> tuple[str, ...] | None:
        """Returns the key under which this plugin's results for the pod are cached. Returns None, which
        disables caching, unless every PVC of the pod is waiting for a newly provisioned volume.
        """
        if not pod.facts.uses_storage:
            return ()
        classes: list[str] = []
        for name, _ in iter_pod_pvcs(pod.pod):
            claim = self._known.claims.get(pod.pod.metadata.namespace, name)
            if claim is None or not self._known.will_provision_volume(claim):
                return None
            found = self._known.classes.get("", get_pvc_storage_class_name(claim))
            assert found is not None
            classes.append(found.metadata.name + found.metadata.resource_version)
        return tuple(sorted(classes))

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[None, Status]:
        claims: list[PersistentVolumeClaim] = []
        for name, is_ephemeral in dict(iter_pod_pvcs(pod.pod)).items():
            claim = self._known.claims.get(pod.pod.metadata.namespace, name)
            fault = _pvc_unschedulable_reason(pod.pod, name, claim, is_ephemeral=is_ephemeral)
            if fault:
                return None, unresolvable(fault)
            assert claim is not None
            claims.append(claim)
        if not claims:
            return None, SKIP
        verdict = self._known.evaluate_pvcs(pod.pod, claims, self._handle.columns)
        if verdict is None:
            return None, unresolvable("pod has unbound immediate PersistentVolumeClaims")
        state.write(self.name, verdict)
        return None, SUCCESS

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:  # noqa: ARG002  # required by the interface
        verdict: VolumeFilterResult = state.read(self.name)
        return verdict.codes[view.rows]

    codes_of = filter_all

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return unresolvable(*(reason for bit, reason in REASONS if code & bit))

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        verdict: VolumeFilterResult | None = state.data.get(self.name)
        return SKIP if verdict is None or not verdict.options else SUCCESS

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        # ``verdict`` is None if the profile enables this plugin for Score but not for Filter.
        verdict: VolumeFilterResult | None = state.data.get(self.name)
        return None if verdict is None else self._known.score_nodes(verdict, view.columns)[view.rows]

    # Binding the PVCs

    def reserve(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        verdict: VolumeFilterResult | None = state.data.get(self.name)
        if verdict is None or not verdict.options:
            return SUCCESS
        row = self._handle.columns.row_of[node_name]
        plan = VolumeBindingPlan(pod, node_name, [])
        for claim, options in self._get_bindable_volumes_per_pvc(verdict, pod):
            volume = next((volume for volume, rows in options if rows[row]), None)
            plan.chosen.append((claim, volume))
            if volume is None:
                choices, key, choice = self._known.selected, claim.metadata.uid, node_name
            else:
                choices, key, choice = self._known.taken, volume.metadata.name, claim.metadata.uid
            if key not in choices:
                choices[key] = choice
                plan.held.append((choices, key))
        self._plans[pod.metadata.uid] = plan
        return SUCCESS

    def _get_bindable_volumes_per_pvc(self, verdict: VolumeFilterResult, pod: Pod) -> Options:
        """Returns the existing volumes that each of the pod's PVCs can bind to."""
        if verdict.pod.metadata.uid == pod.metadata.uid:
            return verdict.options
        # ``verdict`` was cached for another pod. Pods share a verdict only if all their PVCs need new
        # volumes.
        found = (self._known.claims.get(pod.metadata.namespace, name) for name in dict(iter_pod_pvcs(pod)))
        return [(claim, []) for claim in found if claim is not None]

    def unreserve(self, state: CycleState, pod: Pod, node_name: str) -> None:  # noqa: ARG002  # required by the interface
        plan = self._plans.pop(pod.metadata.uid, None)
        if plan is None:
            return
        self._stop_waiting(plan)
        for choices, key in plan.held:
            choices.pop(key, None)

    def post_bind(self, state: CycleState, pod: Pod, node_name: str) -> None:  # noqa: ARG002  # required by the interface
        self._plans.pop(pod.metadata.uid, None)

    async def pre_bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:  # noqa: ARG002  # required by the interface
        plan = self._plans.get(pod.metadata.uid)
        if plan is None:
            return SUCCESS
        try:
            for claim, volume in plan.chosen:
                await self._bind_or_provision(plan, claim, volume)
        except ApiError as error:
            return Status(Code.ERROR, (str(error),))
        status = check_pvc_bindings(plan, self._known, self._handle.columns)
        if status is WAIT:
            for claim, _ in plan.chosen:
                self._waiting.setdefault(meta_namespace_key(claim), {})[pod.metadata.uid] = plan
        return status

    async def _bind_or_provision(
        self, plan: VolumeBindingPlan, claim: PersistentVolumeClaim, volume: PersistentVolume | None
    ) -> None:
        """Binds the chosen volume to the PVC, or requests provisioning on the selected node. Raises ApiError."""
        client, metadata = self._handle.client, claim.metadata
        assert client is not None, "a scheduler without a client cannot bind volumes"
        if volume is not None:
            written = await client.update(with_claim_ref(volume, claim))
            plan.versions[volume.metadata.name] = written.metadata.resource_version
            forget = partial(self._known.taken.pop, volume.metadata.name, None)
            self._known.volumes.when_reached(written.metadata.resource_version, forget)
            return
        patch = {"metadata": {"uid": metadata.uid, "annotations": {SELECTED_NODE: plan.node}}}
        patched = await client.patch(
            PersistentVolumeClaim, metadata.name, patch, type="merge", namespace=metadata.namespace
        )
        plan.versions[meta_namespace_key(claim)] = patched.metadata.resource_version
        forget = partial(self._known.selected.pop, metadata.uid, None)
        self._known.claims.when_reached(patched.metadata.resource_version, forget)

    def object_changed(self, old: Any, new: Any) -> None:
        """Handles a changed PVC or PersistentVolume: updates the index of free volumes, and rechecks the pods
        that are waiting for that object to be bound.
        """
        keys: list[str] = []
        for obj in (old, new):
            if isinstance(obj, PersistentVolumeClaim):
                keys.append(meta_namespace_key(obj))
            elif isinstance(obj, PersistentVolume) and (claim := obj.spec.claim_ref) is not None:
                keys.append(object_key(claim.namespace, claim.name))
        if isinstance(old or new, PersistentVolume):
            self._known.on_volume_changed(old, new)
        plans = {uid: plan for key in keys for uid, plan in self._waiting.get(key, {}).items()}
        for uid, plan in plans.items():
            status = check_pvc_bindings(plan, self._known, self._handle.columns)
            if status is WAIT:
                continue
            self._stop_waiting(plan)
            waiting = self._handle.waiting_pods.get(uid)
            if waiting is not None and status.is_success:
                waiting.allow(self.name)
            elif waiting is not None:
                waiting.fail(self.name, status.message)

    def _stop_waiting(self, plan: VolumeBindingPlan) -> None:
        for claim, _ in plan.chosen:
            key = meta_namespace_key(claim)
            waiting = self._waiting.get(key, {})
            waiting.pop(plan.pod.metadata.uid, None)
            if not waiting:
                self._waiting.pop(key, None)

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(
                ClusterEvent(EventResource.STORAGE_CLASS, _ADD_OR_UPDATE), _allowed_topologies_changed
            ),
            pvc_event_with_hint(_ADD_OR_UPDATE),
            ClusterEventWithHint(
                ClusterEvent(EventResource.PERSISTENT_VOLUME, _ADD_OR_UPDATE), self._known.may_volume_help
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_LABEL)
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.CSI_DRIVER, ActionType.UPDATE_OTHER), _stopped_reporting_capacity
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.CSI_STORAGE_CAPACITY, _ADD_OR_UPDATE), has_capacity_grown
            ),
        )


def _pvc_unschedulable_reason(
    pod: Pod, name: str, claim: PersistentVolumeClaim | None, *, is_ephemeral: bool
) -> str:
    """Returns the reason that this PVC makes the pod unschedulable on every node, or an empty string."""
    namespace = pod.metadata.namespace
    if claim is None:
        if is_ephemeral:
            return f'waiting for ephemeral volume controller to create the persistentvolumeclaim "{name}"'
        return f'persistentvolumeclaim "{name}" not found'
    if claim.status.phase == LOST:
        return f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{claim.spec.volume_name}"'
    if claim.metadata.deletion_timestamp is not None:
        return f'persistentvolumeclaim "{name}" is being deleted'
    if is_ephemeral and not is_controlled_by(claim, pod):
        owner = f"pod {namespace}/{pod.metadata.name} (pod is not owner)"
        return f"PVC {namespace}/{name} was not created for {owner}"
    return ""


def _allowed_topologies_changed(_: Pod, old: StorageClass | None, new: StorageClass) -> bool:
    return old is None or old.allowed_topologies != new.allowed_topologies


def _stopped_reporting_capacity(_: Pod, old: CSIDriver, new: CSIDriver) -> bool:
    """Returns whether the CSI driver has stopped reporting its storage capacity."""
    return bool(old.spec.storage_capacity) and not new.spec.storage_capacity
