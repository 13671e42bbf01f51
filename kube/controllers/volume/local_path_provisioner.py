"""Provisions hostPath volumes for PVCs and deletes released ones, like the provisioners of kind, k3s and
minikube. Real nodes create and remove the directories (``kube.kubelet.volumes.provisioned``).

Modelled on sigs.k8s.io/sig-storage-lib-external-provisioner and github.com/rancher/local-path-provisioner.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.helpers.volumes import (
    BOUND,
    LOCAL_PATH,
    PROVISIONED_BY,
    RELEASED,
    SELECTED_NODE,
    STORAGE_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    get_pvc_storage_class_name,
    requested_storage,
    storage_capacity,
)
from kube.api.types.core_v1 import (
    HostPathVolumeSource,
    Namespace,
    Node,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeSpec,
    VolumeNodeAffinity,
)
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.errors import ignoring_errors, is_already_exists
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import parse_quantity
from kube.client.cache.lister import Lister
from kube.client.events import NORMAL, WARNING, build_object_reference
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key

PROVISIONER: Final = "rancher.io/local-path"
PROVISIONERS: Final = (PROVISIONER, "k8s.io/minikube-hostpath", "microk8s.io/hostpath", "docker.io/hostpath")
"""The provisioner names that common local clusters use. Many manifests refer to them."""

STANDARD: Final = StorageClass(
    metadata=ObjectMeta(name="standard", annotations={DEFAULT_STORAGE_CLASS[0]: "true"}),
    provisioner=PROVISIONER,
    reclaim_policy="Delete",
    volume_binding_mode=WAIT_FOR_FIRST_CONSUMER,
    allow_volume_expansion=True,
)
"""The same default StorageClass as in kind, except that it allows volume expansion."""

SHARED: Final = {"ReadWriteMany", "ReadOnlyMany"}
"""The access modes that let pods on several nodes use a volume. The real local-path provisioner does not
support them.
"""


def should_provision(claim: PersistentVolumeClaim, storage_class: StorageClass) -> bool:
    """Returns whether the PVC is waiting for this provisioner. With WaitForFirstConsumer, the scheduler must
    have selected a node.
    """
    annotations = claim.metadata.annotations
    if annotations.get(STORAGE_PROVISIONER) not in PROVISIONERS or claim.spec.volume_name:
        return False
    return storage_class.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER or bool(
        annotations.get(SELECTED_NODE)
    )


def build_volume(
    claim: PersistentVolumeClaim, storage_class: StorageClass, node: Node | None
) -> PersistentVolume:
    """Builds a volume for the PVC. It is pinned to the node unless its access modes allow several nodes."""
    metadata, spec = claim.metadata, claim.spec
    name = f"pvc-{metadata.uid}"
    path = f"{LOCAL_PATH}/{name}_{metadata.namespace}_{metadata.name}"
    affinity = None
    if node is not None and not SHARED.intersection(spec.access_modes):
        affinity = VolumeNodeAffinity(required=NodeSelector(node_selector_terms=(_node_selector_term(node),)))
    return PersistentVolume(
        metadata=ObjectMeta(name=name, annotations={PROVISIONED_BY: storage_class.provisioner}),
        spec=PersistentVolumeSpec(
            access_modes=spec.access_modes,
            capacity={"storage": spec.resources.requests["storage"]},
            claim_ref=build_object_reference(claim),
            host_path=HostPathVolumeSource(path=path, type="DirectoryOrCreate"),
            mount_options=storage_class.mount_options,
            node_affinity=affinity,
            persistent_volume_reclaim_policy=storage_class.reclaim_policy or "Delete",
            storage_class_name=get_pvc_storage_class_name(claim),
            volume_mode=spec.volume_mode,
        ),
    )


class LocalPathProvisioner:
    """Provisions and deletes hostPath volumes. Work queue keys are a PVC's ``namespace/name``, a
    PersistentVolume's name, or "" for installing the default StorageClass.
    """

    name = "local-path-provisioner"
    workers = 4

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._claims: Lister[PersistentVolumeClaim] = environment.listers.lister(PersistentVolumeClaim)
        self._volumes: Lister[PersistentVolume] = environment.listers.lister(PersistentVolume)
        self._classes: Lister[StorageClass] = environment.listers.lister(StorageClass)
        self._nodes: Lister[Node] = environment.listers.lister(Node)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PersistentVolumeClaim, self._queue_keys_for_pvc_change),
            Watch(PersistentVolume, _queue_keys_for_released_volume),
            Watch(StorageClass),
            Watch(Node),
            Watch(Namespace, _queue_key_to_install_default_class),
        )

    def _queue_keys_for_pvc_change(
        self, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        if new is None or new.metadata.annotations.get(STORAGE_PROVISIONER) not in PROVISIONERS:
            return ()
        return own_key(old, new) if not new.spec.volume_name or _needs_expansion(new) else ()

    async def reconcile(self, key: str) -> Result:
        if not key:
            await self._create_default_storage_class()
        elif "/" in key:
            claim = self._claims.get_by_key(key)
            if claim is not None and claim.metadata.deletion_timestamp is None:
                await self._sync_pvc(claim)
        else:
            volume = self._volumes.get("", key)
            if volume is not None and _should_delete(volume):
                await delete(self._client, volume)
        return Result()

    async def _create_default_storage_class(self) -> None:
        """Creates the default StorageClass if the cluster has no StorageClass yet."""
        if not any(True for _ in self._classes):
            with ignoring_errors(is_already_exists):
                await self._client.create(STANDARD)

    async def _sync_pvc(self, claim: PersistentVolumeClaim) -> None:
        storage_class = self._classes.get("", get_pvc_storage_class_name(claim))
        volume = self._volumes.get("", f"pvc-{claim.metadata.uid}")
        if volume is None and storage_class is not None and should_provision(claim, storage_class):
            await self._provision_volume(claim, storage_class)
        elif volume is not None and _needs_expansion(claim):
            await self._expand_volume(claim, volume)

    async def _provision_volume(self, claim: PersistentVolumeClaim, storage_class: StorageClass) -> None:
        text = f'External provisioner is provisioning volume for claim "{claim.metadata.namespace}/{claim.metadata.name}"'
        self._recorder.event(claim, NORMAL, "Provisioning", text)
        selected = claim.metadata.annotations.get(SELECTED_NODE, "")
        node = self._nodes.get("", selected)
        if selected and node is None:
            await self._clear_selected_node(claim, selected)
            return
        volume = build_volume(claim, storage_class, node)
        with ignoring_errors(is_already_exists):
            await self._client.create(volume)
        text = f"Successfully provisioned volume {volume.metadata.name}"
        self._recorder.event(claim, NORMAL, "ProvisioningSucceeded", text)

    async def _clear_selected_node(self, claim: PersistentVolumeClaim, node: str) -> None:
        """Removes the PVC's selected-node annotation because that node does not exist. The scheduler then
        picks another node.
        """
        metadata = claim.metadata
        text = f'failed to get target node: node "{node}" not found'
        self._recorder.event(claim, WARNING, "ProvisioningFailed", text)
        patch = {"metadata": {"uid": metadata.uid, "annotations": {SELECTED_NODE: None}}}
        await self._client.patch(
            PersistentVolumeClaim, metadata.name, patch, type="merge", namespace=metadata.namespace
        )

    async def _expand_volume(self, claim: PersistentVolumeClaim, volume: PersistentVolume) -> None:
        """Expands the volume and the PVC to the requested size."""
        size = {"storage": claim.spec.resources.requests["storage"]}
        if requested_storage(claim) > storage_capacity(volume):
            await self._client.update(replace(volume, spec=replace(volume.spec, capacity=size)))
        await self._client.update_status(
            replace(claim, status=replace(claim.status, capacity=size, allocated_resources=size))
        )
        self._recorder.event(claim, NORMAL, "VolumeResizeSuccessful", "Resize volume succeeded")


def _needs_expansion(claim: PersistentVolumeClaim) -> bool:
    status = claim.status
    return status.phase == BOUND and requested_storage(claim) > parse_quantity(
        status.capacity.get("storage", "0")
    )


def _queue_keys_for_released_volume(
    _: PersistentVolume | None, volume: PersistentVolume | None
) -> tuple[str, ...]:
    if volume is None or not _should_delete(volume):
        return ()
    return (volume.metadata.name,)


def _should_delete(volume: PersistentVolume) -> bool:
    if (
        volume.metadata.annotations.get(PROVISIONED_BY) not in PROVISIONERS
        or volume.spec.persistent_volume_reclaim_policy != "Delete"
        or volume.status.phase != RELEASED
    ):
        return False
    return volume.metadata.deletion_timestamp is None


def _queue_key_to_install_default_class(old: Namespace | None, new: Namespace | None) -> tuple[str, ...]:
    """Returns the work queue key "", which makes ``reconcile`` install the default StorageClass."""
    # The ``default`` namespace is first seen at startup, so the key is queued only once.
    return ("",) if old is None and new is not None and new.metadata.name == "default" else ()


def _node_selector_term(node: Node) -> NodeSelectorTerm:
    """Returns a node selector term that selects only this node. It uses the hostname label if the node has
    one, and the node's name otherwise.
    """
    hostname = node.metadata.labels.get(HOSTNAME_LABEL)
    if hostname is None:
        named = NodeSelectorRequirement(key="metadata.name", operator="In", values=(node.metadata.name,))
        return NodeSelectorTerm(match_fields=(named,))
    labelled = NodeSelectorRequirement(key=HOSTNAME_LABEL, operator="In", values=(hostname,))
    return NodeSelectorTerm(match_expressions=(labelled,))
