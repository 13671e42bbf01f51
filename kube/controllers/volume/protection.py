"""Blocks the deletion of PVCs, PersistentVolumes and VolumeAttributesClasses that are in use. Also maintains
the ``Unused`` condition of bound PVCs, which records when a PVC stopped being used by pods.

Before removing a finalizer, the controllers ask the server whether the object is in use, because the caches
may lack new pods, PVCs or volumes.

Modelled on pkg/controller/volume/pvcprotection, pvprotection and vacprotection.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.volumes import BOUND, iter_pod_pvcs, pod_pvc_keys
from kube.api.types.core_v1 import (
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimCondition,
    Pod,
)
from kube.api.types.storage_v1 import VolumeAttributesClass
from kube.apimachinery.errors import ignoring_errors, is_forbidden
from kube.apimachinery.meta.accessor import find_condition, is_controlled_by, set_condition
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.interface import NOT_CACHED, Environment, Result, Watch, own_key
from kube.controllers.volume.pods import BY_CLAIM, INDEX, have_containers_stopped, is_pod_terminated

CLAIM_FINALIZER: Final = "kubernetes.io/pvc-protection"
VOLUME_FINALIZER: Final = "kubernetes.io/pv-protection"
CLASS_FINALIZER: Final = "kubernetes.io/vac-protection"
_TERMINATING: Final = "terminating"
_IN_USE_CONDITION: Final = PersistentVolumeClaimCondition(
    type="Unused", status="False", reason="PodUsingPVC", message="A pod is currently referencing this PVC"
)
_UNUSED_CONDITION: Final = PersistentVolumeClaimCondition(
    type="Unused",
    status="True",
    reason="NoPodsUsingPVC",
    message="No pods are currently referencing this PVC",
)


def _make_finalizer_event_handler(finalizer: str) -> Any:
    """Returns a ``Watch.keys`` function that enqueues an object if the finalizer may have to be added or
    removed.
    """

    def keys_for_change(old: HasMetadata | None, new: HasMetadata | None) -> Iterable[str]:
        if new is None:
            return ()
        return own_key(old, new) if _may_need_finalizer_change(new, finalizer) else ()

    return keys_for_change


def _may_need_finalizer_change(obj: HasMetadata, finalizer: str) -> bool:
    is_deleting = obj.metadata.deletion_timestamp is not None
    return is_deleting == (finalizer in obj.metadata.finalizers)


def _with_desired_finalizer(obj: Any, finalizer: str) -> Any:
    """Returns a copy of the object with the finalizer added, or with it removed if the object is being deleted."""
    metadata = obj.metadata
    finalizers = tuple(each for each in metadata.finalizers if each != finalizer)
    if metadata.deletion_timestamp is None:
        finalizers = (*finalizers, finalizer)
    return replace(obj, metadata=replace(metadata, finalizers=finalizers))


def _index_terminating_by_namespace(obj: HasMetadata) -> tuple[str, ...]:
    return () if obj.metadata.deletion_timestamp is None else (obj.metadata.namespace,)


class ClaimProtection:
    """Manages the PVC protection finalizer. Work queue keys are ``namespace/name``."""

    name = "pvc-protection"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._environment = environment
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._pods = environment.listers.lister(Pod)
        self._unused: set[str] = set()
        """The UIDs of terminating PVCs to which no pod referred in the last list from the server."""

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(
                PersistentVolumeClaim,
                self._queue_keys_for_pvc_change,
                {_TERMINATING: _index_terminating_by_namespace},
            ),
            Watch(Pod, self._queue_keys_for_pod_change, INDEX),
        )

    def _queue_keys_for_pvc_change(
        self, _old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        return [] if new is None else self._select_keys_with_work([meta_namespace_key(new)])

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Enqueues the PVCs of a pod that was added, has terminated or was deleted."""
        pod = new or old
        assert pod is not None
        if old is None or new is None or have_containers_stopped(pod) or is_pod_terminated(pod):
            return self._select_keys_with_work(pod_pvc_keys(pod))
        return ()

    def _select_keys_with_work(self, keys: Iterable[str]) -> list[str]:
        return [
            key
            for key in keys
            if (claim := self._claims.get_by_key(key)) is not None
            and (
                _may_need_finalizer_change(claim, CLAIM_FINALIZER) or self._plan_unused_condition(key, claim)
            )
        ]

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get_by_key(key)
        if claim is None:
            return Result()
        if not _may_need_finalizer_change(claim, CLAIM_FINALIZER):
            await self._update_unused_condition(key, claim)
            return Result()
        if claim.metadata.deletion_timestamp is not None:
            if any(_pod_may_mount_claim(pod, claim) for pod in self._pods.by_index(BY_CLAIM, key)):
                return Result()
            if await self._is_in_use_on_server(claim):
                return NOT_CACHED
        await self._client.update(_with_desired_finalizer(claim, CLAIM_FINALIZER))
        return Result()

    async def _is_in_use_on_server(self, claim: PersistentVolumeClaim) -> bool:
        """One list answers for all PVCs that were terminating before it, because no new pod can use those."""
        if claim.metadata.uid in self._unused:
            return False
        terminating = self._claims.by_index(_TERMINATING, claim.metadata.namespace)
        pods = await self._client.list(Pod, namespace=claim.metadata.namespace)
        used = {name for pod in pods for name, _ in iter_pod_pvcs(pod)}
        self._unused = {each.metadata.uid for each in terminating if each.metadata.name not in used}
        return claim.metadata.name in used and any(_pod_may_mount_claim(pod, claim) for pod in pods)

    def _plan_unused_condition(
        self, key: str, claim: PersistentVolumeClaim
    ) -> PersistentVolumeClaimCondition | None:
        """Returns the Unused condition to write, if any. Unbound PVCs are skipped, to avoid write conflicts with
        the PersistentVolume controller.
        """
        if claim.metadata.deletion_timestamp is not None or claim.status.phase != BOUND:
            return None
        is_used = any(_pod_needs_claim(pod, claim) for pod in self._pods.by_index(BY_CLAIM, key))
        wanted = _IN_USE_CONDITION if is_used else _UNUSED_CONDITION
        held = find_condition(claim.status.conditions, wanted.type)
        return wanted if held is None or held.status != wanted.status else None

    async def _update_unused_condition(self, key: str, claim: PersistentVolumeClaim) -> None:
        if (wanted := self._plan_unused_condition(key, claim)) is not None:
            conditions = set_condition(
                claim.status.conditions, wanted, time_from_unix_seconds(self._environment.now())
            )
            # On a cluster that does not support the Unused condition, RBAC forbids this update.
            with ignoring_errors(is_forbidden):
                await self._client.update_status(
                    replace(claim, status=replace(claim.status, conditions=conditions))
                )


def _pod_needs_claim(pod: Pod, claim: PersistentVolumeClaim) -> bool:
    """Returns whether the pod needs the PVC now or later. Unscheduled pods count, but terminated pods do not."""
    return not is_pod_terminated(pod) and any(
        name == claim.metadata.name and (not is_ephemeral or is_controlled_by(claim, pod))
        for name, is_ephemeral in iter_pod_pvcs(pod)
    )


def _pod_may_mount_claim(pod: Pod, claim: PersistentVolumeClaim) -> bool:
    """Returns whether a kubelet may have the PVC mounted for the pod."""
    # Even a terminated pod counts, if it was scheduled.
    return bool(pod.spec.node_name) and any(
        name == claim.metadata.name
        # Only its owner can mount an ephemeral PVC, and only until the owner is deleted and has stopped.
        and not (is_ephemeral and (have_containers_stopped(pod) or not is_controlled_by(claim, pod)))
        for name, is_ephemeral in iter_pod_pvcs(pod)
    )


class VolumeProtection:
    """Manages the PersistentVolume protection finalizer. Work queue keys are volume names."""

    name = "pv-protection"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._volumes = environment.listers.lister(PersistentVolume)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(PersistentVolume, _make_finalizer_event_handler(VOLUME_FINALIZER)),)

    async def reconcile(self, key: str) -> Result:
        volume = self._volumes.get("", key)
        if volume is None or not _may_need_finalizer_change(volume, VOLUME_FINALIZER):
            return Result()
        if volume.metadata.deletion_timestamp is None or volume.status.phase != BOUND:
            await self._client.update(_with_desired_finalizer(volume, VOLUME_FINALIZER))
        return Result()


class AttributesClassProtection:
    """Manages the VolumeAttributesClass protection finalizer. Work queue keys are class names."""

    name = "volumeattributesclass-protection"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._classes = environment.listers.lister(VolumeAttributesClass)
        self._users: tuple[Lister[Any], ...] = (
            environment.listers.lister(PersistentVolumeClaim),
            environment.listers.lister(PersistentVolume),
        )

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(VolumeAttributesClass, _make_finalizer_event_handler(CLASS_FINALIZER)),
            Watch(PersistentVolumeClaim, _keys_for_released_class_names),
            Watch(PersistentVolume, _keys_for_released_class_names),
        )

    async def reconcile(self, key: str) -> Result:
        found = self._classes.get("", key)
        if found is None or not _may_need_finalizer_change(found, CLASS_FINALIZER):
            return Result()
        if found.metadata.deletion_timestamp is not None:
            if any(
                key in _referenced_attributes_class_names(user) for cache in self._users for user in cache
            ):
                return Result()
            claims = await self._client.list(PersistentVolumeClaim)
            volumes = await self._client.list(PersistentVolume)
            if any(
                key in _referenced_attributes_class_names(user)
                for listed in (claims, volumes)
                for user in listed.items
            ):
                return NOT_CACHED
        await self._client.update(_with_desired_finalizer(found, CLASS_FINALIZER))
        return Result()


def _referenced_attributes_class_names(user: PersistentVolume | PersistentVolumeClaim) -> set[str]:
    """Returns the VolumeAttributesClasses that a volume or PVC refers to in its spec or status."""
    names = {user.spec.volume_attributes_class_name}
    if isinstance(user, PersistentVolumeClaim):
        names.add(user.status.current_volume_attributes_class_name)
        if user.status.modify_volume_status is not None:
            names.add(user.status.modify_volume_status.target_volume_attributes_class_name)
    return {name for name in names if name}


def _keys_for_released_class_names(old: Any, new: Any) -> Iterable[str]:
    return (
        ()
        if old is None
        else sorted(
            _referenced_attributes_class_names(old)
            - (set() if new is None else _referenced_attributes_class_names(new))
        )
    )
