"""The driver of the simulated disks, which attaches, detaches and enlarges them when the controllers ask for it.

It does the work of the CSI sidecars external-attacher and external-resizer.
"""

import asyncio
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.volumes import requested_storage
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.api.types.storage_v1 import VolumeAttachment, VolumeAttachmentStatus
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import with_metadata
from kube.apimachinery.quantity import parse_quantity
from kube.client.typed import TypedClient
from kube.controllers.volume.expander import RESIZER

DRIVER: Final = "ebs.csi.aws.com"
"""The driver that has replaced an old plugin, so that volumes of both forms have it."""
FINALIZER: Final = "external-attacher/ebs-csi-aws-com"
PERIOD: Final = 1.0


class StorageDriver:
    def __init__(self, client: TypedClient) -> None:
        self._client = client

    async def run(self) -> None:
        while True:
            with suppress(ApiError):  # another writer was first, or the API server restarts
                await self._attach()
                await self._enlarge()
            await asyncio.sleep(PERIOD)

    async def _attach(self) -> None:
        for each in (await self._client.list(VolumeAttachment)).items:
            metadata = each.metadata
            if metadata.deletion_timestamp is not None:
                await self._client.update(replace(each, metadata=replace(metadata, finalizers=())))
            elif not metadata.finalizers:
                await self._client.update(with_metadata(each, "finalizers", (FINALIZER,)))
            elif not each.status.attached:
                await self._client.update_status(replace(each, status=VolumeAttachmentStatus(attached=True)))

    async def _enlarge(self) -> None:
        for claim in (await self._client.list(PersistentVolumeClaim)).items:
            held = claim.status.capacity.get("storage", "0")
            is_ours = claim.spec.storage_class_name == "disk" and claim.status.phase == "Bound"
            if not is_ours or requested_storage(claim) <= parse_quantity(held):
                continue
            size = {"storage": claim.spec.resources.requests["storage"]}
            volume = await self._client.get(PersistentVolume, claim.spec.volume_name)
            if volume.spec.csi is None and claim.metadata.annotations.get(RESIZER) != DRIVER:
                continue  # the old plugin has not handed the claim over yet
            await self._client.update(replace(volume, spec=replace(volume.spec, capacity=size)))
            await self._client.update_status(replace(claim, status=replace(claim.status, capacity=size)))
