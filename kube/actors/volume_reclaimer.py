"""Watches PersistentVolumes and removes the data of deleted volumes from this host.

A volume's data is removed only when this actor sees the PersistentVolume being deleted. Directories without a
PersistentVolume are logged but kept, because they may have been retained on purpose or be newer than a
restored backup.
"""

from typing import Any, Final

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec
from kube.api.types.core_v1 import PersistentVolume
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.volumes.provisioned import ProvisionedVolumes, provisioned_directory_name

NAME: Final = "volume-reclaimer"


class VolumeReclaimer(Actor[Any]):
    # PersistentVolume events wait here while a volume's data is being deleted.
    mailbox = MailboxSpec(capacity=64)

    def __init__(
        self, transport: Transport, volumes: ProvisionedVolumes, *, reports_orphans: bool = True
    ) -> None:
        self._client = TypedClient(transport)
        self._volumes = volumes
        self._listed: set[str] | None = set() if reports_orphans else None
        """The directory names of the PersistentVolumes that exist at startup. Set to None once the informer
        has listed them all.
        """

    def on_start(self) -> None:
        start_informer_for_actor(self, self._client, PersistentVolume)

    async def receive(self, message: ObjectChanged) -> None:
        if message.to is not self:
            return
        if message.new is not None:
            if self._listed is not None:
                self._listed.add(provisioned_directory_name(message.new))
        elif message.old is not None:
            await self._reclaim_volume(message.old)
        elif self._listed is not None:
            unused, self._listed = self._volumes.list_orphaned_directories(self._listed), None
            if unused:
                self.context.log.warning(
                    "data without a PersistentVolume is kept; remove it if it is no longer needed",
                    folder=str(self._volumes.folder),
                    names=" ".join(unused),
                )

    async def _reclaim_volume(self, volume: PersistentVolume) -> None:
        try:
            await self._volumes.reclaim(volume)
        except RuntimeServiceError as error:
            self.context.log.warning(
                "the data of a deleted volume could not be removed",
                volume=volume.metadata.name,
                error=str(error),
            )
