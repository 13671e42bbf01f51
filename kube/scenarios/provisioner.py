"""Stands in for the CSI drivers behind a dump's StorageClasses. Provisioning takes no time, and never fails."""

from msgspec.structs import replace

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.helpers.volumes import (
    NO_PROVISIONER,
    SELECTED_NODE,
    STORAGE_PROVISIONER,
    get_pvc_storage_class_name,
)
from kube.api.types.core_v1 import (
    CSIPersistentVolumeSource,
    Node,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    PersistentVolumeClaim,
    VolumeNodeAffinity,
)
from kube.api.types.storage_v1 import CSINode, StorageClass
from kube.apimachinery.errors import ignoring_errors, is_already_exists, is_not_found
from kube.client.typed import TypedClient
from kube.controllers.volume.local_path_provisioner import PROVISIONERS, build_volume


def needs_driver(storage_class: StorageClass) -> bool:
    return storage_class.provisioner not in (*PROVISIONERS, NO_PROVISIONER)


def waits_for_driver(claim: PersistentVolumeClaim | None) -> bool:
    if claim is None or claim.spec.volume_name:
        return False
    return claim.metadata.annotations.get(STORAGE_PROVISIONER) not in (None, *PROVISIONERS)


async def provision_volume(client: TypedClient, claim: PersistentVolumeClaim) -> None:
    """Creates a CSI volume in the topology of the node that the scheduler has selected."""
    with ignoring_errors(is_not_found), ignoring_errors(is_already_exists):
        storage_class = await client.get(StorageClass, get_pvc_storage_class_name(claim))
        volume = build_volume(claim, storage_class, None)
        driver = claim.metadata.annotations[STORAGE_PROVISIONER].replace("/", ".")
        source = CSIPersistentVolumeSource(driver=driver, volume_handle=volume.metadata.name)
        node = claim.metadata.annotations.get(SELECTED_NODE)
        affinity = await _build_affinity(client, driver, node) if node else None
        await client.create(
            replace(volume, spec=replace(volume.spec, host_path=None, csi=source, node_affinity=affinity))
        )


async def _build_affinity(client: TypedClient, driver: str, node: str) -> VolumeNodeAffinity | None:
    keys: tuple[str, ...] = (ZONE_LABEL,)
    with ignoring_errors(is_not_found):
        drivers = (await client.get(CSINode, node)).spec.drivers or ()
        keys = next((each.topology_keys or () for each in drivers if each.name == driver), keys)
    labels = (await client.get(Node, node)).metadata.labels
    required = tuple(
        NodeSelectorRequirement(key=key, operator="In", values=(labels[key],))
        for key in keys
        if key in labels
    )
    if not required:
        return None
    return VolumeNodeAffinity(
        required=NodeSelector(node_selector_terms=(NodeSelectorTerm(match_expressions=required),))
    )
