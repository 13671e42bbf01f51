"""Creates and deletes VolumeAttachments, so that CSI drivers attach volumes to the nodes whose pods use them.

The driver's external-attacher sets the status of each VolumeAttachment. Modelled on
pkg/controller/volume/attachdetach.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any, Final

from kube.api.helpers.csi_translation import translate_pv_to_csi
from kube.api.helpers.nodes import ATTACH_DETACH_ANNOTATION
from kube.api.helpers.volumes import BOUND, iter_pod_pvcs
from kube.api.types.core_v1 import AttachedVolume, Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, VolumeAttachment
from kube.apimachinery.errors import ignoring_errors, is_already_exists
from kube.apimachinery.time import to_seconds
from kube.client.cache.lister import Lister
from kube.client.events import NORMAL, WARNING
from kube.client.keys import object_key
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.nodelifecycle.pods import BY_NODE
from kube.controllers.nodelifecycle.pods import INDEX as NODE_INDEX
from kube.controllers.volume.attachment import (
    allows_multi_attach,
    attach_failed_message,
    attach_succeeded_message,
    attach_timeout_message,
    attachment_volume_key,
    build_volume_attachment,
    has_attach_result,
    inline_volumes_by_name,
    is_created_by_controller,
    multi_attach_message,
    unique_volume_name,
)
from kube.controllers.volume.mounted import MAX_WAIT_FOR_UNMOUNT, NodeMountedVolumeTracker
from kube.controllers.volume.pods import BY_CLAIM, INDEX, is_pod_terminated

MAX_WAIT_FOR_ATTACHER: Final = 120.0
"""The seconds after which pods get a warning that the driver's external-attacher has not responded."""
PODS_BY_INLINE_VOLUME: Final = "attachdetach/disk"
"""The name of the informer index that finds the pods that use an inline volume."""
ATTACHMENTS_BY_VOLUME: Final = "attachdetach/volume"
ATTACHMENTS_BY_NODE: Final = "attachdetach/node"

Users = Mapping[str, Sequence[Pod]]
"""The pods that use a volume, by node."""
Waits = dict[tuple[str, bool], float]
"""When each wait began. The key is (node name, True) for an attach, and (node name, False) for an unmount."""


class AttachDetachController:
    """Attaches and detaches CSI volumes. Work queue keys are either a PersistentVolume's name or the unique
    name of a pod's inline volume.
    """

    name = "attachdetach"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        lister = environment.listers.lister
        self._client = environment.client
        self._recorder = environment.recorder
        self._now = environment.monotonic
        self._wall_clock = environment.now
        self._operations = ControllerMetrics(environment.metrics, "storage_operation")
        self._pods: Lister[Pod] = lister(Pod)
        self._claims: Lister[PersistentVolumeClaim] = lister(PersistentVolumeClaim)
        self._volumes: Lister[PersistentVolume] = lister(PersistentVolume)
        self._nodes: Lister[Node] = lister(Node)
        self._drivers: Lister[CSIDriver] = lister(CSIDriver)
        self._attachments: Lister[VolumeAttachment] = lister(VolumeAttachment)
        self._since: dict[str, Waits] = {}
        """For each volume, when the controller began to wait for an attach or an unmount."""
        self._mounted = NodeMountedVolumeTracker(self._nodes)
        self._warned: dict[str, dict[str, str]] = {}
        """The last warning for each volume and node."""

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(
                Pod,
                self._volume_keys_for_pod_change,
                {**INDEX, **NODE_INDEX, PODS_BY_INLINE_VOLUME: inline_volumes_by_name},
            ),
            Watch(PersistentVolumeClaim, _volume_keys_for_pvc_change),
            Watch(PersistentVolume, own_key),
            Watch(
                VolumeAttachment,
                _queue_keys_for_attachment_change,
                {ATTACHMENTS_BY_VOLUME: attachment_volume_key, ATTACHMENTS_BY_NODE: _index_by_node_name},
            ),
            Watch(Node, self._queue_keys_for_node_change),
            Watch(CSIDriver),
        )

    def _volume_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Enqueues the volumes of a pod that was bound to a node or has terminated."""
        pod = old if new is None else new
        assert pod is not None
        if not pod.spec.node_name or (
            old and new and _needs_volumes_attached(old) == _needs_volumes_attached(new)
        ):
            return ()
        found = (self._claims.get(pod.metadata.namespace, name) for name, _ in iter_pod_pvcs(pod))
        claimed = [claim.spec.volume_name for claim in found if claim is not None and claim.spec.volume_name]
        return (*claimed, *inline_volumes_by_name(pod))

    def _queue_keys_for_node_change(self, old: Node | None, new: Node | None) -> Iterable[str]:
        """Returns the keys of the volumes to reconcile after a node change."""
        if old is not None and new is None:
            self._mounted.record_deleted_node(old)
        if new is not None and _node_uses_attach_controller(new) and not _node_uses_attach_controller(old):
            # The node has just enabled controller-managed attachment.
            pods = self._pods.by_index(BY_NODE, new.metadata.name)
            return [name for pod in pods for name in self._volume_keys_for_pod_change(None, pod)]
        if old is None or (
            new is not None
            and old.status.volumes_in_use == new.status.volumes_in_use
            and old.spec.taints == new.spec.taints
        ):
            return ()
        # The node's volumes may be ready to detach now.
        attachments = self._attachments.by_index(ATTACHMENTS_BY_NODE, old.metadata.name)
        return [name for attachment in attachments for name in attachment_volume_key(attachment)]

    async def reconcile(self, key: str) -> Result:
        """Detaches the volume from nodes that no longer need it, then attaches it where it is needed.
        Detaching comes first, because most volumes can be attached to only one node.
        """
        volume = self._find_csi_volume(key)
        users = {} if volume is None else self._group_volume_users_by_node(key, volume)
        attachments = {
            each.spec.node_name: each for each in self._attachments.by_index(ATTACHMENTS_BY_VOLUME, key)
        }
        leaving = {node for node, each in attachments.items() if each.metadata.deletion_timestamp is not None}
        for attachment in self._find_unused_attachments(key, volume, users, attachments, leaving):
            await self._detach_volume(volume, attachment)
            leaving.add(attachment.spec.node_name)
        warned = self._warned.pop(key, {})
        if volume is not None:
            found = {
                node: warned.get(node, "")
                if node in leaving or (leaving and not allows_multi_attach(volume))
                else await self._ensure_attached(volume, node, users, attachments, warned.get(node, ""))
                for node in users
            }
            if any(found.values()):
                self._warned[key] = found
        waits = self._since.get(key, {}).items()
        return Result(requeue_after=min(map(self._seconds_until_timeout, waits), default=None))

    def _seconds_until_timeout(self, wait: tuple[tuple[str, bool], float]) -> float:
        (_, is_used), start = wait
        limit = MAX_WAIT_FOR_ATTACHER if is_used else MAX_WAIT_FOR_UNMOUNT
        left = start + limit - self._now()
        return left if left > 0 else limit

    def _find_csi_volume(self, key: str) -> PersistentVolume | None:
        """Returns the PersistentVolume or inline volume that ``key`` names, as a CSI PersistentVolume.
        Returns None if it is not found.
        """
        volume = self._volumes.get("", key)
        if volume is not None:
            return translate_pv_to_csi(volume)
        for pod in self._pods.by_index(PODS_BY_INLINE_VOLUME, key):
            return inline_volumes_by_name(pod)[key]
        for attachment in self._attachments.by_index(ATTACHMENTS_BY_VOLUME, key):
            spec = attachment.spec.source.inline_volume_spec
            return None if spec is None else PersistentVolume(spec=spec)
        return None

    def _group_volume_users_by_node(self, key: str, volume: PersistentVolume) -> Users:
        source, reference = volume.spec.csi, volume.spec.claim_ref
        driver = None if source is None else self._drivers.get("", source.driver)
        if source is None or (driver is not None and driver.spec.attach_required is False):
            return {}
        if reference is None:
            pods = self._pods.by_index(PODS_BY_INLINE_VOLUME, key)
        else:
            claim = self._claims.get(reference.namespace, reference.name)
            if claim is None or claim.status.phase != BOUND or claim.spec.volume_name != volume.metadata.name:
                return {}
            pods = self._pods.by_index(BY_CLAIM, object_key(reference.namespace, reference.name))
        users: dict[str, list[Pod]] = {}
        for pod in pods:
            if _needs_volumes_attached(pod) and self._manages_attachments_on_node(pod.spec.node_name):
                users.setdefault(pod.spec.node_name, []).append(pod)
        return users

    def _manages_attachments_on_node(self, name: str) -> bool:
        """Returns whether this controller attaches volumes for the pods on this node. For a deleted node,
        returns True while the node still has VolumeAttachments.
        """
        node = self._nodes.get("", name)
        return (
            any(self._attachments.by_index(ATTACHMENTS_BY_NODE, name))
            if node is None
            else _node_uses_attach_controller(node)
        )

    # Detaching

    def _find_unused_attachments(
        self,
        key: str,
        volume: PersistentVolume | None,
        users: Users,
        attachments: Mapping[str, VolumeAttachment],
        leaving: Container[str],
    ) -> list[VolumeAttachment]:
        """Returns the VolumeAttachments whose volume is neither needed by a pod nor mounted on the node."""
        unused: list[VolumeAttachment] = []
        waits: Waits = {}
        source = None if volume is None else volume.spec.csi
        now, before = self._now(), self._since.pop(key, {})
        for node, attachment in attachments.items():
            if node in leaving or not is_created_by_controller(attachment):
                continue
            start = before.get((node, node in users), now)
            if volume is not None and node in users:
                if not has_attach_result(attachment):
                    waits[node, True] = self._warn_if_attacher_timed_out(volume, users[node], start)
                continue
            waits[node, False] = start
            if source is None or not self._mounted.must_stay_attached(
                unique_volume_name(source), node, start, now
            ):
                unused.append(attachment)
        if waits:
            # Remember when each wait began, to detect timeouts.
            self._since[key] = waits
        self._mounted.prune_deleted_nodes(
            lambda name: not any(self._attachments.by_index(ATTACHMENTS_BY_NODE, name))
        )
        return unused

    async def _detach_volume(self, volume: PersistentVolume | None, attachment: VolumeAttachment) -> None:
        if volume is not None:
            await self._update_volumes_attached(volume, attachment.spec.node_name, is_attached=False)
        await delete(self._client, attachment)

    # Attaching

    def _warn_if_attacher_timed_out(
        self, volume: PersistentVolume, pods: Sequence[Pod], since: float
    ) -> float:
        """Records a warning Event on the pods if the external-attacher has timed out.

        Returns the new value for ``since``. A warning restarts the timeout.
        """
        if self._now() < since + MAX_WAIT_FOR_ATTACHER or volume.spec.csi is None:
            return since
        self._record_attach_failure(
            pods, attach_failed_message(volume, attach_timeout_message(volume.spec.csi))
        )
        return self._now()

    async def _ensure_attached(
        self,
        volume: PersistentVolume,
        node: str,
        users: Users,
        attachments: dict[str, VolumeAttachment],
        warned: str,
    ) -> str:
        """Takes the next step towards attaching the volume to the node. Returns the latest warning, or "".

        A newly created VolumeAttachment is added to ``attachments``, so that the next call does not attach a
        single-node volume to a second node.
        """
        attachment = attachments.get(node)
        if attachment is None and attachments and not allows_multi_attach(volume):
            if warned or not any(each.status.attached for each in attachments.values()):
                return warned
            others = [pod for other in attachments for pod in users.get(other, ())]
            for pod in users[node]:
                self._record_attach_failure(
                    (pod,), multi_attach_message(volume, others, pod.metadata.namespace)
                )
            return "multi-attach"
        if attachment is None:
            assert volume.spec.csi is not None
            attachments[node] = made = build_volume_attachment(volume, volume.spec.csi, node)
            with ignoring_errors(is_already_exists):
                await self._client.create(made)
        elif attachment.status.attached:
            if await self._update_volumes_attached(volume, node, is_attached=True):
                self._observe_attach_duration(volume, attachment, "success")
                for pod in users[node]:
                    self._recorder.event(
                        pod, NORMAL, "SuccessfulAttachVolume", attach_succeeded_message(volume)
                    )
        elif attachment.status.attach_error is not None:
            text = attach_failed_message(volume, attachment.status.attach_error.message)
            if text != warned:
                self._observe_attach_duration(volume, attachment, "fail-unknown")
                self._record_attach_failure(users[node], text)
            return text
        return ""

    def _observe_attach_duration(
        self, volume: PersistentVolume, attachment: VolumeAttachment, status: str
    ) -> None:
        """Records the time since the VolumeAttachment was created in the storage operation metric."""
        created, stored = attachment.metadata.creation_timestamp, self._volumes.get("", volume.metadata.name)
        took = 0.0 if created is None else max(0.0, self._wall_clock() - to_seconds(created))
        is_migrated = stored is None or stored.spec.csi is None
        plugin = f"kubernetes.io/csi:{attachment.spec.attacher}"
        labels = plugin, "volume_attach", status, str(is_migrated).lower()
        self._operations.observe("duration_seconds", took, *labels)

    def _record_attach_failure(self, pods: Iterable[Pod], text: str) -> None:
        for pod in pods:
            self._recorder.event(pod, WARNING, "FailedAttachVolume", text)

    async def _update_volumes_attached(
        self, volume: PersistentVolume, name: str, *, is_attached: bool
    ) -> bool:
        """Updates the node's ``status.volumesAttached``, which its kubelet reads. Returns whether it changed."""
        source, node = volume.spec.csi, self._nodes.get("", name)
        if source is None or node is None:
            return False
        attached = node.status.volumes_attached
        others = tuple(each for each in attached if each.name != unique_volume_name(source))
        if is_attached == (others != attached):
            return False
        found = (*others, AttachedVolume(name=unique_volume_name(source))) if is_attached else others
        volumes = [{"name": each.name, "devicePath": each.device_path} for each in found]
        patch = {
            "metadata": {"resourceVersion": node.metadata.resource_version},
            "status": {"volumesAttached": volumes},
        }
        await self._client.patch(Node, name, patch, type="merge", subresource="status")
        return True

    def differences(self) -> Iterable[str]:
        """Describes any state that the controller still keeps for deleted PersistentVolumes. State for inline
        volumes is not checked.
        """
        for known in (self._since, self._warned):
            yield from describe_keys_missing_from_cache(
                {key: known[key] for key in known if "^" not in key}, self._volumes
            )


def _node_uses_attach_controller(node: Node | None) -> bool:
    """Returns whether the node's kubelet delegates attaching volumes to this controller."""
    return node is not None and ATTACH_DETACH_ANNOTATION in node.metadata.annotations


def _needs_volumes_attached(pod: Pod) -> bool:
    return bool(pod.spec.node_name) and not is_pod_terminated(pod)


def _volume_keys_for_pvc_change(
    old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
) -> Iterable[str]:
    claim = old if new is None else new
    return (claim.spec.volume_name,) if claim is not None and claim.spec.volume_name else ()


def _index_by_node_name(attachment: VolumeAttachment) -> tuple[str, ...]:
    return (attachment.spec.node_name,)


def _queue_keys_for_attachment_change(
    old: VolumeAttachment | None, new: VolumeAttachment | None
) -> Iterable[str]:
    attachment = old if new is None else new
    return () if attachment is None else attachment_volume_key(attachment)
