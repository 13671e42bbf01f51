"""Binds PVCs to PersistentVolumes, and releases the volumes of deleted PVCs. Modelled on
pkg/controller/volume/persistentvolume.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from kube.api.helpers.volumes import (
    AVAILABLE,
    BOUND,
    FAILED,
    PENDING,
    RELEASED,
    STORAGE_PROVISIONER,
    get_pvc_storage_class_name,
    has_same_volume_mode,
    is_bound_to,
    is_fully_bound,
    pv_storage_class,
    with_claim_ref,
)
from kube.api.types.core_v1 import Node, ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.errors import ignoring_errors, is_not_found
from kube.client.events import WARNING
from kube.client.keys import meta_namespace_key, object_key
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.volume.binding import (
    bind_claim_to_volume,
    clear_claim_ref,
    get_deletion_error,
    next_pvc_binding_step,
    next_volume_phase,
    set_claim_phase,
    set_provisioner_annotations,
)
from kube.controllers.volume.metrics import register_volume_metrics
from kube.controllers.volume.migration import (
    MIGRATED_TO,
    with_pvc_migration_annotation,
    with_volume_migration_metadata,
)
from kube.controllers.volume.pods import INDEX, find_pods_using_claim
from kube.controllers.volume.stranded_pods import StrandedPodReporter

UNBOUND = "unbound"
"""An index of unbound PVCs. The index key is the requested volume name if there is one, and otherwise the
StorageClass.
"""
OF_CLAIM = "claim"
"""An index of volumes by the key of their PVC."""
FREE = "free"
"""An index of unclaimed volumes by their StorageClass."""
_NO_RECYCLER = "No recycler plugin found for the volume! Use the reclaim policy Delete or Retain."


def _index_unbound_claim(claim: PersistentVolumeClaim) -> Iterable[str]:
    return () if is_fully_bound(claim) else (claim.spec.volume_name or get_pvc_storage_class_name(claim),)


def _has_same_binding_request(old: PersistentVolumeClaim, new: PersistentVolumeClaim) -> bool:
    return old.spec == new.spec and old.metadata.annotations == new.metadata.annotations


def _only_asks_provisioner(old: PersistentVolumeClaim, new: PersistentVolumeClaim) -> bool:
    """Returns whether the change is this controller's request for a volume, after which it can only wait."""
    provisioner = new.metadata.annotations.get(STORAGE_PROVISIONER)
    if not provisioner or new.spec.volume_name or STORAGE_PROVISIONER in old.metadata.annotations:
        return False
    return _has_same_binding_request(set_provisioner_annotations(old, provisioner), new)


def _claim_key(volume: PersistentVolume) -> tuple[str, ...]:
    reference = volume.spec.claim_ref
    return () if reference is None else (object_key(reference.namespace, reference.name),)


def _index_unclaimed_by_class(volume: PersistentVolume) -> tuple[str, ...]:
    return (pv_storage_class(volume),) if volume.spec.claim_ref is None else ()


class PersistentVolumeController:
    """Binds PVCs and reclaims volumes. Work queue keys are either a PVC's ``namespace/name`` or a
    PersistentVolume's name.
    """

    name = "persistentvolume-binder"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._enqueue_after = environment.enqueue_after
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._volumes = environment.listers.lister(PersistentVolume)
        self._classes = environment.listers.lister(StorageClass)
        self._pods = environment.listers.lister(Pod)
        self._stranded = StrandedPodReporter(environment)
        self._meter = ControllerMetrics(environment.metrics, "retroactive_storageclass")
        register_volume_metrics(environment.metrics, self._volumes, self._claims)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PersistentVolumeClaim, self._queue_keys_for_pvc_change, {UNBOUND: _index_unbound_claim}),
            Watch(
                PersistentVolume,
                self._queue_keys_for_volume_change,
                {OF_CLAIM: _claim_key, FREE: _index_unclaimed_by_class},
            ),
            Watch(StorageClass, self._queue_keys_for_storage_class_change),
            Watch(Pod, self._stranded.queue_keys_for_new_pod, INDEX),
            Watch(Node, self._stranded.queue_keys_for_deleted_node),
        )

    def _queue_keys_for_pvc_change(
        self, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        (key,) = own_key(old, new)
        if new is None:
            return [volume.metadata.name for volume in self._volumes.by_index(OF_CLAIM, key)]
        if old is not None and _only_asks_provisioner(old, new):
            return ()
        is_status_update = old is not None and _has_same_binding_request(old, new)
        return () if is_status_update and self._has_status_of_bound_claim(new) else (key,)

    def _has_status_of_bound_claim(self, claim: PersistentVolumeClaim) -> bool:
        volume = self._volumes.get("", claim.spec.volume_name)
        return (
            volume is not None
            and is_fully_bound(claim)
            and is_bound_to(volume, claim)
            and claim.status.phase == BOUND
            and claim.status.access_modes == volume.spec.access_modes
        )

    def _queue_keys_for_volume_change(
        self, old: PersistentVolume | None, new: PersistentVolume | None
    ) -> Iterable[str]:
        volume = old if new is None else new
        assert volume is not None
        name = volume.metadata.name
        keys = {name: None, **dict.fromkeys(_claim_key(volume))}
        if volume.spec.claim_ref is None:
            wanting = (
                each
                for wish in (name, pv_storage_class(volume))
                for each in self._find_unbound_claim_keys(wish)
            )
            keys |= dict.fromkeys(wanting)
        return keys

    def _queue_keys_for_storage_class_change(
        self, old: StorageClass | None, new: StorageClass | None
    ) -> Iterable[str]:
        (name,) = own_key(old, new)
        return (*self._find_unbound_claim_keys(name), *self._find_unbound_claim_keys(""))

    def _find_unbound_claim_keys(self, wish: str) -> Iterable[str]:
        return map(meta_namespace_key, self._claims.by_index(UNBOUND, wish))

    async def reconcile(self, key: str) -> Result:
        if "/" in key:
            claim = self._claims.get_by_key(key)
            if claim is not None:
                self._stranded.report_pods(claim)
                await self._sync_claim(claim)
        elif (volume := self._volumes.get_by_key(key)) is not None:
            await self._sync_volume(volume)
        return Result()

    # PersistentVolumeClaims

    async def _sync_claim(self, claim: PersistentVolumeClaim) -> None:
        claim = await self._update_if_changed(claim, with_pvc_migration_annotation(claim))
        find = self._volumes.by_index
        step = next_pvc_binding_step(
            claim,
            self._volumes.get("", claim.spec.volume_name),
            (*find(OF_CLAIM, meta_namespace_key(claim)), *find(FREE, get_pvc_storage_class_name(claim))),
            self._classes.list(),
            [pod.metadata.name for pod in find_pods_using_claim(claim, self._pods) if not pod.spec.node_name],
        )
        if step.volume is not None:
            await self._bind_claim_to_volume(claim, step.volume)
        elif step.storage_class:
            await self._assign_default_class(claim, step.storage_class)
        elif step.provisioner:
            await self._update_if_changed(claim, set_provisioner_annotations(claim, step.provisioner))
        elif step.phase:
            await self._update_status_if_changed(claim, set_claim_phase(claim, step.phase))
        if step.event is not None:
            self._recorder.event(claim, *step.event)

    async def _assign_default_class(self, claim: PersistentVolumeClaim, name: str) -> None:
        """Assigns the default StorageClass to a PVC that was created when there was no default yet."""
        self._meter.inc("total")
        try:
            await self._client.update(replace(claim, spec=replace(claim.spec, storage_class_name=name)))
        except Exception:
            self._meter.inc("errors_total")
            raise

    async def _bind_claim_to_volume(self, claim: PersistentVolumeClaim, volume: PersistentVolume) -> None:
        """Binds the PVC and the volume. Each write is idempotent, so a retry resumes after a failure."""
        volume = await self._update_if_changed(volume, with_claim_ref(volume, claim))
        await self._set_phase(volume, BOUND)
        claim = await self._update_if_changed(claim, bind_claim_to_volume(claim, volume))
        await self._update_status_if_changed(claim, set_claim_phase(claim, BOUND, volume))

    # PersistentVolumes

    async def _sync_volume(self, volume: PersistentVolume) -> None:
        volume = await self._update_if_changed(volume, with_volume_migration_metadata(volume))
        claim = await self._find_bound_claim(volume)
        phase = next_volume_phase(volume, claim)
        if phase == PENDING:
            assert claim is not None
            self._enqueue_pvc_if_volume_mode_matches(volume, claim)
        elif phase == RELEASED:
            if volume.status.phase not in (RELEASED, FAILED):
                volume = await self._set_phase(volume, RELEASED)
            await self._reclaim_volume(volume)
        elif phase == AVAILABLE and claim is not None:
            await self._unbind(volume)
        else:
            await self._set_phase(volume, phase)

    async def _find_bound_claim(self, volume: PersistentVolume) -> PersistentVolumeClaim | None:
        """Returns the PVC that matches the volume's claimRef UID. A cache miss is confirmed with the server,
        because a missing PVC causes the volume to be released.
        """
        reference = volume.spec.claim_ref
        if reference is None or not reference.uid:
            return None
        claim = self._claims.get(reference.namespace, reference.name)
        is_here = claim is not None and claim.metadata.uid == reference.uid
        if not is_here and volume.status.phase not in (RELEASED, FAILED):
            claim = await self._fetch_claim(reference)
        return claim if claim is not None and claim.metadata.uid == reference.uid else None

    async def _fetch_claim(self, reference: ObjectReference) -> PersistentVolumeClaim | None:
        if not reference.name:
            raise NotYetError("the claimRef has a uid, but no name")
        with ignoring_errors(is_not_found):
            return await self._client.get(
                PersistentVolumeClaim, reference.name, namespace=reference.namespace
            )
        return None

    def _enqueue_pvc_if_volume_mode_matches(
        self, volume: PersistentVolume, claim: PersistentVolumeClaim
    ) -> None:
        if has_same_volume_mode(volume, claim):
            self._enqueue_after(meta_namespace_key(claim), 0)
            return
        due = "due to incompatible volumeMode."
        ours, theirs = claim.metadata.name, volume.metadata.name
        text = f'Cannot bind PersistentVolume to requested PersistentVolumeClaim "{ours}" {due}'
        self._recorder.event(volume, WARNING, "VolumeMismatch", text)
        text = f'Cannot bind PersistentVolume "{theirs}" to requested PersistentVolumeClaim {due}'
        self._recorder.event(claim, WARNING, "VolumeMismatch", text)

    async def _unbind(self, volume: PersistentVolume) -> None:
        await self._set_phase(await self._update_if_changed(volume, clear_claim_ref(volume)), AVAILABLE)

    async def _reclaim_volume(self, volume: PersistentVolume) -> None:
        if MIGRATED_TO in volume.metadata.annotations:
            return  # the CSI driver's provisioner reclaims the volume
        policy = volume.spec.persistent_volume_reclaim_policy
        if policy == "Recycle":
            # No recycler pod erases the volume, so the next PVC would get the previous one's files.
            await self._mark_volume_failed(volume, "VolumeFailedRecycle", _NO_RECYCLER)
        elif policy == "Delete" and volume.metadata.deletion_timestamp is None:
            fault = get_deletion_error(volume)
            if fault:
                await self._mark_volume_failed(volume, "VolumeFailedDelete", fault)
            elif fault is not None:
                await delete(self._client, volume)

    # Writes

    async def _mark_volume_failed(self, volume: PersistentVolume, reason: str, message: str) -> None:
        if volume.status.phase != FAILED:
            await self._set_phase(volume, FAILED, message)
            self._recorder.event(volume, WARNING, reason, message)

    async def _set_phase(self, volume: PersistentVolume, phase: str, message: str = "") -> PersistentVolume:
        status = replace(volume.status, phase=phase, message=message)
        if volume.status.phase == phase:
            return volume
        return await self._client.update_status(replace(volume, status=status))

    async def _update_if_changed(self, old: Any, new: Any) -> Any:
        return old if new is old else await self._client.update(new)

    async def _update_status_if_changed(self, old: Any, new: Any) -> None:
        if new is not old:
            await self._client.update_status(new)
