"""Hands PVC expansion requests over to the volume's driver.

The resizing itself is done by a CSI driver's external-resizer. For the default StorageClass, it is done by
``local_path_provisioner``. Modelled on pkg/controller/volume/expand.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.csi_migration import find_csi_migrated_plugin
from kube.api.helpers.volumes import BOUND, requested_storage
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.apimachinery.quantity import parse_quantity
from kube.client.events import NORMAL
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch, own_key

RESIZER: Final = "volume.kubernetes.io/storage-resizer"
"""The PVC annotation that names the driver responsible for resizing its volume."""


def _current_capacity(claim: PersistentVolumeClaim) -> int:
    return parse_quantity(claim.status.capacity.get("storage", "0"))


def _queue_keys_for_expanded_pvc(
    old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
) -> Iterable[str]:
    """Enqueues a bound PVC whose storage request has increased."""
    if new is None or new.status.phase != BOUND or requested_storage(new) <= _current_capacity(new):
        return ()
    return () if old is not None and requested_storage(new) <= requested_storage(old) else own_key(old, new)


class ExpandController:
    """Handles PVC expansion. Work queue keys are the PVC's ``namespace/name``."""

    name = "persistentvolume-expander"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._volumes = environment.listers.lister(PersistentVolume)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(PersistentVolumeClaim, _queue_keys_for_expanded_pvc), Watch(PersistentVolume))

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get_by_key(key)
        if claim is None or not _queue_keys_for_expanded_pvc(None, claim):
            return Result()
        volume = self._volumes.get("", claim.spec.volume_name)
        reference = None if volume is None else volume.spec.claim_ref
        if volume is None or reference is None or reference.uid != claim.metadata.uid:
            raise NotYetError(f"persistent Volume is not bound to PVC being updated : {key}")
        plugin = find_csi_migrated_plugin(volume.spec)
        if plugin is None:
            text = "waiting for an external controller to expand this PVC"
        else:
            text = f"CSI migration enabled for {plugin.name}; waiting for external resizer to expand the pvc"
            patch = {"metadata": {"uid": claim.metadata.uid, "annotations": {RESIZER: plugin.driver}}}
            await self._client.patch(
                PersistentVolumeClaim,
                claim.metadata.name,
                patch,
                type="merge",
                namespace=claim.metadata.namespace,
                subresource="status",
            )
        self._recorder.event(claim, NORMAL, "ExternalExpanding", text)
        return Result()
