"""Storage plugins: protection finalizers for objects that are in use, and validation of PVC expansion.

Source of the semantics: plugin/pkg/admission/storage; the pages "Persistent Volumes" and "Storage Classes".
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.volumes import get_pvc_storage_class_name, requested_storage
from kube.api.types.core_v1 import PersistentVolumeClaim
from kube.api.types.storage_v1 import StorageClass
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import (
    CREATE,
    MAIN_RESOURCE_ONLY,
    CachedObjectReader,
    Name,
    Stores,
    forbidden_error,
)

FINALIZERS: Final[Mapping[Name, str]] = frozendict(
    {
        ("", "persistentvolumeclaims"): "kubernetes.io/pvc-protection",
        ("", "persistentvolumes"): "kubernetes.io/pv-protection",
        ("storage.k8s.io", "volumeattributesclasses"): "kubernetes.io/vac-protection",
        ("scheduling.k8s.io", "podgroups"): "scheduling.k8s.io/podgroup-protection",
    }
)
"""Maps each resource to its protection finalizer. Upstream has a separate plugin for PodGroups, PodGroupProtection."""


class StorageObjectInUseProtection:
    """Adds a protection finalizer, which a controller removes once the object is not in use."""

    name = "StorageObjectInUseProtection"
    operations = CREATE
    resources = frozenset(FINALIZERS)
    subresources = MAIN_RESOURCE_ONLY

    async def admit(self, ctx: AdmissionContext) -> Any:
        obj = ctx.object
        finalizer = FINALIZERS[ctx.resource.group, ctx.resource.plural]
        held = obj.metadata.finalizers
        if finalizer in held:
            return obj
        return replace(obj, metadata=replace(obj.metadata, finalizers=(*held, finalizer)))


class PersistentVolumeClaimResize:
    name = "PersistentVolumeClaimResize"
    operations: frozenset[Operation] = frozenset(("UPDATE",))
    resources: frozenset[Name] = frozenset((("", "persistentvolumeclaims"),))
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores) -> None:
        self._classes = CachedObjectReader(stores["storage.k8s.io", "storageclasses"])

    async def validate(self, ctx: AdmissionContext) -> None:
        new: PersistentVolumeClaim = ctx.object
        old: PersistentVolumeClaim = ctx.old_object
        if requested_storage(new) <= requested_storage(old):
            return
        if old.status.phase != "Bound":
            raise forbidden_error(ctx, "Only bound persistent volume claims can be expanded")
        name = get_pvc_storage_class_name(new)
        found: StorageClass | None = (
            await self._classes.get("", name) if name == get_pvc_storage_class_name(old) else None
        )
        if found is None or not found.allow_volume_expansion:
            why = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize"
            raise forbidden_error(ctx, why)
