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
    bound_volume,
    class_of_claim,
    class_of_volume,
    has_same_mode,
    is_fully_bound,
)
from kube.api.types.core_v1 import ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.errors import ignoring, is_not_found
from kube.client.events import NORMAL, WARNING
from kube.client.keys import key_of, meta_namespace_key
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import Meter
from kube.controllers.volume.binding import (
    asking_claim,
    bound_claim,
    claim_in_phase,
    fault_of_deletion,
    next_step,
    phase_of,
    unbound_volume,
)
from kube.controllers.volume.metrics import register
from kube.controllers.volume.migration import MIGRATED_TO, marked_claim, marked_volume
from kube.controllers.volume.pods import BY_CLAIM, INDEX, is_terminated, users_of

UNBOUND = "unbound"
"""An index of unbound PVCs by their requested volume name, or else by their StorageClass."""
OF_CLAIM = "claim"
"""An index of volumes by the key of their PVC."""
FREE = "free"
"""An index of unclaimed volumes by their StorageClass."""
RETRY_SECONDS = 15.0
"""The delay before recycling is retried for a volume that pods still use."""


def _wanted(claim: PersistentVolumeClaim) -> Iterable[str]:
    return () if is_fully_bound(claim) else (claim.spec.volume_name or class_of_claim(claim),)


def _claim_key(volume: PersistentVolume) -> tuple[str, ...]:
    reference = volume.spec.claim_ref
    return () if reference is None else (key_of(reference.namespace, reference.name),)


def _free_class(volume: PersistentVolume) -> tuple[str, ...]:
    return (class_of_volume(volume),) if volume.spec.claim_ref is None else ()


class PersistentVolumeController:
    """Work queue keys are either a PVC's ``namespace/name`` or a PersistentVolume's name."""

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
        self._meter = Meter(environment.metrics, "retroactive_storageclass")
        register(environment.metrics, self._volumes, self._claims)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PersistentVolumeClaim, self._claim_keys, {UNBOUND: _wanted}),
            Watch(PersistentVolume, self._volume_keys, {OF_CLAIM: _claim_key, FREE: _free_class}),
            Watch(StorageClass, self._class_keys),
            Watch(Pod, None, INDEX),
        )

    def _claim_keys(
        self, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        (key,) = own_key(old, new)
        if new is not None:
            return (key,)
        return [volume.metadata.name for volume in self._volumes.by_index(OF_CLAIM, key)]

    def _volume_keys(self, old: PersistentVolume | None, new: PersistentVolume | None) -> Iterable[str]:
        volume = old if new is None else new
        assert volume is not None
        name = volume.metadata.name
        keys = {name: None, **dict.fromkeys(_claim_key(volume))}
        if volume.spec.claim_ref is None:
            wanting = (each for wish in (name, class_of_volume(volume)) for each in self._wanting(wish))
            keys |= dict.fromkeys(wanting)
        return keys

    def _class_keys(self, old: StorageClass | None, new: StorageClass | None) -> Iterable[str]:
        (name,) = own_key(old, new)
        return (*self._wanting(name), *self._wanting(""))

    def _wanting(self, wish: str) -> Iterable[str]:
        return map(meta_namespace_key, self._claims.by_index(UNBOUND, wish))

    async def reconcile(self, key: str) -> Result:
        if "/" in key:
            claim = self._claims.get_by_key(key)
            if claim is not None:
                await self._sync_claim(claim)
        elif (volume := self._volumes.get_by_key(key)) is not None:
            await self._sync_volume(volume)
        return Result()

    # PersistentVolumeClaims

    async def _sync_claim(self, claim: PersistentVolumeClaim) -> None:
        claim = await self._update(claim, marked_claim(claim))
        find = self._volumes.by_index
        step = next_step(
            claim,
            self._volumes.get("", claim.spec.volume_name),
            (*find(OF_CLAIM, meta_namespace_key(claim)), *find(FREE, class_of_claim(claim))),
            self._classes.list(),
            [pod.metadata.name for pod in users_of(claim, self._pods) if not pod.spec.node_name],
        )
        if step.volume is not None:
            await self._bind(claim, step.volume)
        elif step.storage_class:
            await self._give_class(claim, step.storage_class)
        elif step.provisioner:
            await self._update(claim, asking_claim(claim, step.provisioner))
        elif step.phase:
            await self._update_status(claim, claim_in_phase(claim, step.phase))
        if step.event is not None:
            self._recorder.event(claim, *step.event)

    async def _give_class(self, claim: PersistentVolumeClaim, name: str) -> None:
        """Retroactively assigns the default StorageClass to a PVC that was created before that class."""
        self._meter.inc("total")
        try:
            await self._client.update(replace(claim, spec=replace(claim.spec, storage_class_name=name)))
        except Exception:
            self._meter.inc("errors_total")
            raise

    async def _bind(self, claim: PersistentVolumeClaim, volume: PersistentVolume) -> None:
        """Binds the PVC and the volume. Each write is idempotent, so a retry resumes after a failure."""
        volume = await self._update(volume, bound_volume(volume, claim))
        await self._set_phase(volume, BOUND)
        claim = await self._update(claim, bound_claim(claim, volume))
        await self._update_status(claim, claim_in_phase(claim, BOUND, volume))

    # PersistentVolumes

    async def _sync_volume(self, volume: PersistentVolume) -> None:
        volume = await self._update(volume, marked_volume(volume))
        claim = await self._claim_of(volume)
        phase = phase_of(volume, claim)
        if phase == PENDING:
            assert claim is not None
            self._await_claim(volume, claim)
        elif phase == RELEASED:
            if volume.status.phase not in (RELEASED, FAILED):
                volume = await self._set_phase(volume, RELEASED)
            await self._reclaim(volume)
        elif phase == AVAILABLE and claim is not None:
            await self._unbind(volume)
        else:
            await self._set_phase(volume, phase)

    async def _claim_of(self, volume: PersistentVolume) -> PersistentVolumeClaim | None:
        """Returns the PVC that matches the volume's claimRef UID. A cache miss is checked with the server
        before the volume is released.
        """
        reference = volume.spec.claim_ref
        if reference is None or not reference.uid:
            return None
        claim = self._claims.get(reference.namespace, reference.name)
        is_here = claim is not None and claim.metadata.uid == reference.uid
        if not is_here and volume.status.phase not in (RELEASED, FAILED):
            claim = await self._read_claim(reference)
        return claim if claim is not None and claim.metadata.uid == reference.uid else None

    async def _read_claim(self, reference: ObjectReference) -> PersistentVolumeClaim | None:
        if not reference.name:
            raise NotYetError("the claimRef has a uid, but no name")
        with ignoring(is_not_found):
            return await self._client.get(
                PersistentVolumeClaim, reference.name, namespace=reference.namespace
            )
        return None

    def _await_claim(self, volume: PersistentVolume, claim: PersistentVolumeClaim) -> None:
        if has_same_mode(volume, claim):
            self._enqueue_after(meta_namespace_key(claim), 0)
            return
        due = "due to incompatible volumeMode."
        ours, theirs = claim.metadata.name, volume.metadata.name
        text = f'Cannot bind PersistentVolume to requested PersistentVolumeClaim "{ours}" {due}'
        self._recorder.event(volume, WARNING, "VolumeMismatch", text)
        text = f'Cannot bind PersistentVolume "{theirs}" to requested PersistentVolumeClaim {due}'
        self._recorder.event(claim, WARNING, "VolumeMismatch", text)

    async def _unbind(self, volume: PersistentVolume) -> None:
        await self._set_phase(await self._update(volume, unbound_volume(volume)), AVAILABLE)

    async def _reclaim(self, volume: PersistentVolume) -> None:
        if MIGRATED_TO in volume.metadata.annotations:
            return  # the CSI driver's provisioner reclaims it
        policy = volume.spec.persistent_volume_reclaim_policy
        if policy == "Recycle":
            await self._recycle(volume)
        elif policy == "Delete" and volume.metadata.deletion_timestamp is None:
            fault = fault_of_deletion(volume)
            if fault:
                await self._fail(volume, "VolumeFailedDelete", fault)
            elif fault is not None:
                await delete(self._client, volume)

    async def _recycle(self, volume: PersistentVolume) -> None:
        """Recycles a volume without running a recycler pod, because simulated volumes have no content."""
        users = self._users_after_claim(volume)
        if users:
            message = f"Volume is used by pods: {','.join(users)}"
            self._recorder.event(volume, NORMAL, "VolumeFailedRecycle", message)
            self._enqueue_after(volume.metadata.name, RETRY_SECONDS)
            return
        if volume.spec.host_path is None and volume.spec.nfs is None:
            await self._fail(volume, "VolumeFailedRecycle", "No recycler plugin found for the volume!")
            return
        self._recorder.event(volume, NORMAL, "VolumeRecycled", "Volume recycled")
        await self._unbind(volume)

    def _users_after_claim(self, volume: PersistentVolume) -> list[str]:
        """Returns the pods that still use the volume after its PVC was deleted. Pods that use a new PVC of
        the same name are ignored.
        """
        (key,) = _claim_key(volume)
        if self._claims.get_by_key(key) is not None:
            return []
        return sorted(
            meta_namespace_key(pod) for pod in self._pods.by_index(BY_CLAIM, key) if not is_terminated(pod)
        )

    # Writes

    async def _fail(self, volume: PersistentVolume, reason: str, message: str) -> None:
        if volume.status.phase != FAILED:
            await self._set_phase(volume, FAILED, message)
            self._recorder.event(volume, WARNING, reason, message)

    async def _set_phase(self, volume: PersistentVolume, phase: str, message: str = "") -> PersistentVolume:
        status = replace(volume.status, phase=phase, message=message)
        if volume.status.phase == phase:
            return volume
        return await self._client.update_status(replace(volume, status=status))

    async def _update(self, old: Any, new: Any) -> Any:
        return old if new is old else await self._client.update(new)

    async def _update_status(self, old: Any, new: Any) -> None:
        if new is not old:
            await self._client.update_status(new)
