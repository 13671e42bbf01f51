"""Finds the nodes on which a pod's PVCs have or can get a volume, for the VolumeBinding plugin."""

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from msgspec import Struct, field

from kube.api.helpers.volumes import (
    AVAILABLE,
    NO_PROVISIONER,
    PENDING,
    SELECTED_NODE,
    WAIT_FOR_FIRST_CONSUMER,
    get_pvc_storage_class_name,
    is_binding_candidate,
    is_fully_bound,
    iter_pod_pvcs,
    pv_storage_class,
    requested_storage,
    storage_capacity,
)
from kube.api.types.core_v1 import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
)
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.quantity import NANO
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Bools, Ints, NodeColumns
from kube.scheduler.cache.node_selectors import match_node_selector_term
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.plugins.volumes.scores import StorageUtilization
from kube.scheduler.plugins.volumes.storage_capacity import StorageCapacities

REASONS: Final = (
    (1, "node(s) didn't match PersistentVolume's node affinity"),
    (2, "node(s) didn't find available persistent volumes to bind"),
    (4, "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"),
    (8, "node(s) did not have enough free storage"),
)
"""Pairs of (bit, message) for each reason to reject a node. A node's filter result is a bitmask of these reasons."""
_AFFINITY, _NOT_FOUND, _NO_VOLUME, _NO_ROOM = (bit for bit, _ in REASONS)

Options = list[tuple[PersistentVolumeClaim, list[tuple[PersistentVolume, Bools]]]]

_Bucket = tuple[str, str, str]
"""An index key for PersistentVolumes: (StorageClass, claimRef namespace, claimRef name). An unclaimed volume
has a key like ``("fast", "", "")``.
"""


class VolumeFilterResult(Struct, eq=False):
    """The filter result for ``pod``, which equivalent pods reuse. It holds a rejection code for each node (0
    if the pod fits) and the candidate volumes for each PVC.
    """

    pod: Pod
    codes: Ints
    options: Options = field(default_factory=list)
    """The existing volumes for each unbound PVC. Each volume has a mask of the nodes that would use it. On
    any other node, the PVC needs a new volume.
    """


class VolumeMatcher:
    """Matches PVCs to volumes. It uses the cached PVCs, PersistentVolumes and StorageClasses, plus the
    scheduler's recent decisions that the caches don't show yet.
    """

    def __init__(self, handle: FrameworkHandle) -> None:
        self.claims: Lister[PersistentVolumeClaim] = handle.lister(PersistentVolumeClaim)
        self.volumes: Lister[PersistentVolume] = handle.lister(PersistentVolume)
        self.classes: Lister[StorageClass] = handle.lister(StorageClass)
        self._capacities = StorageCapacities(handle)
        self.selected: dict[str, str] = {}
        """Maps each PVC's UID to the node that the scheduler selected for it. An entry is kept until the
        informer cache shows that selection.
        """
        self.taken: dict[str, str] = {}
        """Maps each volume name to the UID of the PVC that it was chosen for, until the cache shows the binding."""
        self._buckets: dict[_Bucket, dict[str, PersistentVolume]] = {}
        """The PersistentVolumes that PVCs can bind to, keyed by (StorageClass, claimRef namespace, claimRef
        name) and then by volume name.
        """
        for volume in self.volumes:
            self.on_volume_changed(None, volume)

    def on_volume_changed(self, old: PersistentVolume | None, new: PersistentVolume | None) -> None:
        if old is not None and (bucket := _volume_index_key(old)) in self._buckets:
            self._buckets[bucket].pop(old.metadata.name, None)
            if not self._buckets[bucket]:
                del self._buckets[bucket]
        if new is not None and (new.spec.claim_ref is not None or new.status.phase == AVAILABLE):
            self._buckets.setdefault(_volume_index_key(new), {})[new.metadata.name] = new

    def will_provision_volume(self, claim: PersistentVolumeClaim) -> bool:
        """Returns whether the PVC is certain to get a newly provisioned volume. This requires that:
        - the PVC has no volume and no selected node
        - no existing volume matches
        - the driver does not report storage capacity
        """
        metadata, storage_class = claim.metadata, self.classes.get("", get_pvc_storage_class_name(claim))
        return (
            claim.status.phase == PENDING
            and metadata.deletion_timestamp is None
            and not metadata.owner_references
            and SELECTED_NODE not in metadata.annotations
            and metadata.uid not in self.selected
            and self._buckets.keys().isdisjoint(_pvc_index_keys(claim))
            and self._has_delayed_binding(claim)
            and storage_class is not None
            and not self._capacities.is_capacity_reported(storage_class)
        )

    def evaluate_pvcs(
        self, pod: Pod, claims: Sequence[PersistentVolumeClaim], columns: NodeColumns
    ) -> VolumeFilterResult | None:
        """Evaluates the pod's PVCs on all nodes. Returns None if an unbound PVC uses immediate binding."""
        waiting = [claim for claim in claims if not is_fully_bound(claim)]
        if not all(map(self._has_delayed_binding, waiting)):
            return None
        verdict = VolumeFilterResult(pod, np.zeros(columns.size, np.int64))
        for claim in claims:
            if claim not in waiting:
                self._check_bound_pvc(verdict, claim, columns)
        # Check the PVCs that already have a selected node first. The first PVC that fails on a node
        # determines that node's rejection reason.
        nodes = [(claim, self._selected_node(claim)) for claim in waiting]
        for _, name in nodes:
            if name:
                verdict.codes[np.arange(columns.size) != columns.row_of.get(name, -1)] |= _NOT_FOUND
        taken: dict[str, Bools] = {}
        for claim, name in sorted(nodes, key=lambda each: -1 if each[1] else requested_storage(each[0])):
            self._match_unbound_pvc_to_volumes(
                verdict, claim, () if name else self._candidate_volumes(claim), columns, taken
            )
        return verdict

    def score_nodes(self, verdict: VolumeFilterResult, columns: NodeColumns) -> Ints:
        """Scores each node by its free storage. The score is based on the existing volumes that the PVCs
        would bind to on that node. If there are none, it is based on the capacity for new volumes.
        """
        existing, new = StorageUtilization(columns.size), StorageUtilization(columns.size)
        for claim, options in verdict.options:
            name, size = get_pvc_storage_class_name(claim), requested_storage(claim) // NANO
            for volume, rows in options:
                existing.add(name, rows, size, storage_capacity(volume) // NANO, is_shared=False)
            storage_class = self.classes.get("", name)
            if storage_class is not None and self._capacities.is_capacity_reported(storage_class):
                room = self._capacities.largest_capacity_by_node(claim, storage_class, columns)
                new.add(name, room > 0, size, room, is_shared=True)
        scores, has_existing = existing.compute_free_storage_scores()
        return np.where(has_existing, scores, new.compute_free_storage_scores()[0])

    def _selected_node(self, claim: PersistentVolumeClaim) -> str | None:
        return self.selected.get(claim.metadata.uid, claim.metadata.annotations.get(SELECTED_NODE))

    def may_volume_help(self, pod: Pod, _: PersistentVolume | None, volume: PersistentVolume) -> bool:
        """A queueing hint. A PVC with immediate binding gains nothing from a volume until it refers to it."""
        claims = (self.claims.get(pod.metadata.namespace, name) for name, _ in iter_pod_pvcs(pod))
        return any(
            claim.spec.volume_name == volume.metadata.name or self._has_delayed_binding(claim)
            for claim in filter(None, claims)
        )

    def _has_delayed_binding(self, claim: PersistentVolumeClaim) -> bool:
        found = self.classes.get("", get_pvc_storage_class_name(claim))
        delayed = found is not None and found.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER
        return delayed and not claim.spec.volume_name

    def _check_bound_pvc(
        self, verdict: VolumeFilterResult, claim: PersistentVolumeClaim, columns: NodeColumns
    ) -> None:
        volume = self.volumes.get("", claim.spec.volume_name)
        if volume is None:
            verdict.codes |= _NO_VOLUME
        else:
            verdict.codes[~_nodes_with_volume_access(volume, columns)] |= _AFFINITY

    def _match_unbound_pvc_to_volumes(
        self,
        verdict: VolumeFilterResult,
        claim: PersistentVolumeClaim,
        candidates: Iterable[PersistentVolume],
        columns: NodeColumns,
        taken: dict[str, Bools],
    ) -> None:
        """Picks a volume for an unbound PVC on each node, and records the result in ``verdict``. ``taken``
        maps each volume name to the nodes on which another PVC of the same pod already uses that volume.
        """
        options: list[tuple[PersistentVolume, Bools]] = []
        left = verdict.codes & (_NOT_FOUND | _NO_ROOM) == 0
        for volume in candidates:
            name = volume.metadata.name
            rows = left & _nodes_with_volume_access(volume, columns)
            if name in taken:
                rows &= ~taken[name]
            options.append((volume, rows))
            taken[name] = taken[name] | rows if name in taken else rows
            left = left & ~rows
        possible = self._can_provision(claim, columns)
        verdict.codes[left & ~possible] |= _NOT_FOUND
        storage_class = self.classes.get("", get_pvc_storage_class_name(claim))
        if storage_class is not None and self._capacities.is_capacity_reported(storage_class):
            has_room = self._capacities.nodes_with_capacity(claim, storage_class, columns)
            verdict.codes[left & possible & ~has_room] |= _NO_ROOM
        verdict.options.append((claim, options))

    def _candidate_volumes(self, claim: PersistentVolumeClaim) -> Sequence[PersistentVolume]:
        """Returns the volume reserved for the PVC, or else the free volumes, smallest first.

        A volume that the scheduler has already chosen for the PVC counts as reserved, so that pods that share
        the PVC agree on one volume.
        """
        uid = claim.metadata.uid
        found = [
            volume
            for bucket in _pvc_index_keys(claim)
            for volume in self._buckets.get(bucket, {}).values()
            if is_binding_candidate(volume, claim) and self.taken.get(volume.metadata.name, uid) == uid
        ]
        own = [each for each in found if each.spec.claim_ref is not None or each.metadata.name in self.taken]
        return own[:1] or sorted(found, key=lambda volume: (storage_capacity(volume), volume.metadata.name))

    def _can_provision(self, claim: PersistentVolumeClaim, columns: NodeColumns) -> Bools:
        found = self.classes.get("", get_pvc_storage_class_name(claim))
        if found is None or found.provisioner in ("", NO_PROVISIONER):
            return np.zeros(columns.size, np.bool_)
        if not found.allowed_topologies:
            return np.ones(columns.size, np.bool_)
        return _match_any_term(
            (
                NodeSelectorTerm(
                    match_expressions=tuple(
                        NodeSelectorRequirement(key=each.key, operator="In", values=each.values)
                        for each in term.match_label_expressions
                    )
                )
                for term in found.allowed_topologies
            ),
            columns,
        )


def _volume_index_key(volume: PersistentVolume) -> _Bucket:
    claim = volume.spec.claim_ref
    namespace, name = ("", "") if claim is None else (claim.namespace, claim.name)
    return pv_storage_class(volume), namespace, name


def _pvc_index_keys(claim: PersistentVolumeClaim) -> tuple[_Bucket, _Bucket]:
    of_class = get_pvc_storage_class_name(claim)
    return (of_class, claim.metadata.namespace, claim.metadata.name), (of_class, "", "")


def _nodes_with_volume_access(volume: PersistentVolume, columns: NodeColumns) -> Bools:
    """Returns a mask of the nodes that can use the volume."""
    affinity = volume.spec.node_affinity
    if affinity is None or affinity.required is None:
        return np.ones(columns.size, np.bool_)
    return _match_any_term(affinity.required.node_selector_terms, columns)


def _match_any_term(terms: Iterable[NodeSelectorTerm], columns: NodeColumns) -> Bools:
    matched = np.zeros(columns.size, np.bool_)
    for term in terms:
        matched |= match_node_selector_term(term, columns)
    return matched
