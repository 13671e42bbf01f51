"""Removes unused images every few minutes if the node's disk is too full (StartGarbageCollection in kubelet.go)."""

import shutil
from contextlib import suppress
from math import inf

from kube.cri.images.garbage_collection import PERIOD, DiskSpace, ImageGC, ImageGCError, ImageGCPolicy
from kube.cri.interface import RuntimeNotFoundError, RuntimeServiceError
from kube.kubelet import events
from kube.kubelet.host import Host
from kube.kubelet.node.state import NodeState


class ImageGCManager:
    def __init__(self, state: NodeState, host: Host) -> None:
        self._state = state
        self._host = host
        self._gc = ImageGC(state.images, ImageGCPolicy(), state.clock, _get_disk_space)
        self._has_failed = False

    def start(self) -> None:
        self._host.start(self._collect_garbage(), "collect images")

    async def _collect_garbage(self) -> None:
        """Runs image garbage collection. The first failure in a row records no ImageGCFailed event, because
        the runtime may still be starting.
        """
        about = events.build_node_reference(self._state.node)
        try:
            await self._gc.collect_unused_images(await self._list_images_in_use())
        except (ImageGCError, RuntimeServiceError, OSError) as error:
            self._host.log.warning("image garbage collection failed", error=str(error))
            if isinstance(error, ImageGCError):
                self._state.record_warning(about, error.reason, str(error))
            if self._has_failed:
                self._state.record_warning(about, events.IMAGE_GC_FAILED, str(error))
            self._has_failed = True
        else:
            self._has_failed = False
        self._host.call_later(PERIOD, self.start)

    async def delete_unused_images(self) -> None:
        """Remove all unused images, because the disk is full. Raises RuntimeServiceError."""
        await self._gc.free_space(inf, await self._list_images_in_use())

    async def _list_images_in_use(self) -> set[str]:
        """Returns the images of all containers, including exited containers."""
        runtime, found = self._state.runtime, set()
        for uid in await runtime.list_pod_sandboxes():
            with suppress(RuntimeNotFoundError):  # the pod has just been removed
                for container in (await runtime.pod_status(uid)).containers:
                    found |= {container.image, container.image_ref}
        return found


def _get_disk_space(path: str) -> DiskSpace:
    usage = shutil.disk_usage(path)
    return DiskSpace(usage.total, usage.free)
