"""Simulates the disks that can be attached to only one node at a time, such as ReadWriteOnce cloud volumes.

It stands in for a CSI driver and the attach/detach controller together, and writes no VolumeAttachments.
Attaching and detaching take no time. Semantics: pkg/controller/volume/attachdetach/reconciler.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from msgspec import Struct

from kube.api.helpers.csi_translation import translate_pv_to_csi
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, StorageClass
from kube.apimachinery.errors import NotFoundError
from kube.cluster.cluster import Cluster
from kube.controllers.volume.attachment import (
    allows_multi_attach,
    inline_volumes_by_name,
    multi_attach_message,
)
from kube.controllers.volume.mounted import MAX_WAIT_FOR_UNMOUNT
from kube.controllers.volume.pods import is_pod_terminated
from kube.scenarios.provisioner import needs_driver


class _Attachment(Struct):
    node: str
    pods: dict[str, Pod] = {}
    """The pods that use the volume on that node, by uid."""
    waiting: dict[str, Callable[[str], None]] = {}
    """The pods on other nodes that need the volume: their uids, and the callbacks of their kubelets."""


class SingleNodeVolumes:
    """Tracks the node that each disk is attached to. The caller must report all changes of pods and nodes."""

    def __init__(self, objects: Sequence[Any], cluster: Cluster) -> None:
        """``objects`` are those that the cluster starts with, and those that it will get."""
        self._cluster = cluster
        self._attached: dict[str, _Attachment] = {}
        self._volumes_of_pod: dict[str, set[str]] = {}
        self._lost_nodes: set[str] = set()
        """The nodes that can't confirm that they have unmounted a volume."""
        self._drivers_without_attach = {
            obj.metadata.name
            for obj in objects
            if isinstance(obj, CSIDriver) and obj.spec.attach_required is False
        }
        disks = {
            obj.metadata.name
            for obj in objects
            if isinstance(obj, PersistentVolume) and self.is_single_node(obj)
        }
        claims = {
            (obj.metadata.namespace, obj.metadata.name): obj.spec.volume_name
            for obj in objects
            if isinstance(obj, PersistentVolumeClaim) and obj.spec.volume_name in disks
        }
        self._has_disks = bool(disks) or any(
            isinstance(obj, StorageClass) and needs_driver(obj) for obj in objects
        )
        for pod in objects:
            if isinstance(pod, Pod) and pod.status.phase == "Running":
                bound = (claims.get((pod.metadata.namespace, name)) for name, _ in iter_pod_pvcs(pod))
                for volume in (*filter(None, bound), *self._find_inline_disks(pod)):
                    self._attach(volume, pod)

    async def attach_pod_volumes(self, pod: Pod, wake: Callable[[str], None]) -> list[str]:
        """See ``kube.kubelet.node.state.VolumeAttacher``."""
        client = self._cluster.reader
        volumes, namespace, errors = self._find_inline_disks(pod), pod.metadata.namespace, []
        if self._has_disks:
            for name, _ in iter_pod_pvcs(pod):
                with suppress(NotFoundError):  # the kubelet reports a missing PVC itself
                    claim = await client.get(PersistentVolumeClaim, name, namespace=namespace)
                    if (bound := claim.spec.volume_name) and self.is_single_node(
                        found := await client.get(PersistentVolume, bound)
                    ):
                        volumes[bound] = found
        for name, volume in volumes.items():
            attachment = self._attach(name, pod)
            if attachment.node != pod.spec.node_name:
                attachment.waiting[pod.metadata.uid] = wake
                errors.append(multi_attach_message(volume, list(attachment.pods.values()), namespace))
        return errors

    def on_pod_change(self, old: Pod | None, new: Pod | None) -> None:
        """Detaches the disks that the pod was the last to use. A pod that is Terminating on a dead node keeps
        its disks, because no kubelet reports that its containers have stopped.
        """
        pod = new or old
        assert pod is not None
        uid = pod.metadata.uid
        if uid not in self._volumes_of_pod or not (new is None or is_pod_terminated(pod)):
            return
        for name in sorted(self._volumes_of_pod.pop(uid)):
            attachment = self._attached[name]
            del attachment.pods[uid]
            if attachment.node in self._lost_nodes:
                self._cluster.system.timers.call_later(
                    MAX_WAIT_FOR_UNMOUNT, self._detach_if_unused, name, attachment
                )
            else:
                self._detach_if_unused(name, attachment)

    def on_node_change(self, old: Node | None, new: Node | None) -> None:
        node = new or old
        assert node is not None
        name, is_fenced = node.metadata.name, any(each.key == OUT_OF_SERVICE for each in node.spec.taints)
        if (new is None or not is_node_ready(node)) and not is_fenced:
            self._lost_nodes.add(name)
        elif name in self._lost_nodes:
            self._lost_nodes.remove(name)
            for volume, attachment in list(self._attached.items()):
                if attachment.node == name:
                    self._detach_if_unused(volume, attachment)

    def is_single_node(self, volume: PersistentVolume) -> bool:
        spec = translate_pv_to_csi(volume).spec
        is_attached = (
            spec.csi.driver not in self._drivers_without_attach if spec.csi else spec.iscsi or spec.fc
        )
        return bool(is_attached) and not allows_multi_attach(volume)

    def _find_inline_disks(self, pod: Pod) -> dict[str, PersistentVolume]:
        return {name: each for name, each in inline_volumes_by_name(pod).items() if self.is_single_node(each)}

    def _attach(self, volume: str, pod: Pod) -> _Attachment:
        """Attaches the volume for the pod, unless another node holds it. Returns its attachment in both cases."""
        attachment = self._attached.setdefault(volume, _Attachment(pod.spec.node_name))
        if attachment.node == pod.spec.node_name:
            attachment.pods[pod.metadata.uid] = pod
            self._volumes_of_pod.setdefault(pod.metadata.uid, set()).add(volume)
        return attachment

    def _detach_if_unused(self, volume: str, attachment: _Attachment) -> None:
        if not attachment.pods and self._attached.get(volume) is attachment:
            del self._attached[volume]
            for uid, wake in attachment.waiting.items():
                wake(uid)
