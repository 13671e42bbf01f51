"""Translates in-tree volumes to the CSI volumes that replace them.

Source of the facts: k8s.io/csi-translation-lib/plugins.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.csi_migration import find_csi_migrated_plugin
from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types import core_v1 as v1
from kube.apimachinery.meta.v1 import ObjectMeta

_OLD_ZONE_LABEL: Final = "failure-domain.beta.kubernetes.io/zone"
_UNSPECIFIED: Final = "UNSPECIFIED"
_AZURE_ACCOUNT_SECRET_PATTERN: Final = re.compile("azure-storage-account-(.+)-secret")
_PORTWORX_SECRET: Final = ("openstorage.io/auth-secret-name", "openstorage.io/auth-secret-namespace")

_Fields = dict[str, Any] | None
"""The fields of a CSI volume source except ``driver``, or None if the driver does not support the volume."""


def _translate_aws_ebs(disk: Any, _: v1.PersistentVolume) -> _Fields:
    handle = disk.volume_id
    if handle.startswith("aws://"):
        handle = handle.rstrip("/").rpartition("/")[2]
    attributes = {"partition": str(disk.partition)}
    return {"volume_handle": handle, "read_only": disk.read_only, "volume_attributes": attributes}


def _translate_azure_disk(disk: Any, _: v1.PersistentVolume) -> _Fields:
    if (disk.kind or "managed").lower() != "managed":
        return None
    attributes = {"kind": "Managed", "cachingmode": disk.caching_mode, "fstype": disk.fs_type}
    return {
        "volume_handle": disk.disk_uri,
        "read_only": bool(disk.read_only),
        "volume_attributes": {name: value for name, value in attributes.items() if value},
    }


def _translate_azure_file(share: Any, volume: v1.PersistentVolume) -> _Fields:
    reference, metadata = volume.spec.claim_ref, volume.metadata
    namespace = getattr(share, "secret_namespace", None) or (
        metadata.namespace if reference is None else reference.namespace
    )
    found = _AZURE_ACCOUNT_SECRET_PATTERN.search(share.secret_name)
    account = share.secret_name if found is None else found.group(1)
    group = metadata.annotations.get("kubernetes.io/azure-file-resource-group", "")
    return {
        "volume_handle": f"{group}#{account}#{share.share_name}#{metadata.name}#{namespace}",
        "read_only": share.read_only,
        "volume_attributes": {"sharename": share.share_name},
        "node_stage_secret_ref": v1.SecretReference(name=share.secret_name, namespace=namespace),
    }


def _translate_cinder(disk: Any, _: v1.PersistentVolume) -> _Fields:
    return {"volume_handle": disk.volume_id, "read_only": disk.read_only}


def _translate_gce_pd(disk: Any, volume: v1.PersistentVolume) -> _Fields:
    """Translates a GCE disk. A multi-zone disk is identified by its region, such as ``us-east1`` for the zone
    ``us-east1-b``.
    """
    labels = volume.metadata.labels
    zones = (labels.get(_OLD_ZONE_LABEL) or labels.get(ZONE_LABEL) or _UNSPECIFIED).split("__")
    place = f"zones/{zones[0]}" if len(zones) == 1 else f"regions/{zones[0].rpartition('-')[0]}"
    return {
        "volume_handle": f"projects/{_UNSPECIFIED}/{place}/disks/{disk.pd_name}",
        "read_only": disk.read_only,
        "volume_attributes": {"partition": str(disk.partition or "")},
    }


def _translate_portworx(disk: Any, volume: v1.PersistentVolume) -> _Fields:
    name, namespace = map(volume.metadata.annotations.get, _PORTWORX_SECRET)
    secret = v1.SecretReference(name=name, namespace=namespace) if name and namespace else None
    users = ("controller_publish", "node_stage", "node_publish", "controller_expand", "node_expand")
    return {"volume_handle": disk.volume_id, **{f"{user}_secret_ref": secret for user in users}}


def _translate_vsphere(disk: Any, _: v1.PersistentVolume) -> _Fields:
    policy = disk.storage_policy_name
    attributes = {"storagepolicyname": policy} if policy else {}
    return {"volume_handle": disk.volume_path, "volume_attributes": attributes}


_TRANSLATIONS: Final[Mapping[str, Callable[[Any, v1.PersistentVolume], _Fields]]] = frozendict(
    {
        "aws_elastic_block_store": _translate_aws_ebs,
        "azure_disk": _translate_azure_disk,
        "azure_file": _translate_azure_file,
        "cinder": _translate_cinder,
        "gce_persistent_disk": _translate_gce_pd,
        "portworx_volume": _translate_portworx,
        "vsphere_volume": _translate_vsphere,
    }
)


def _csi_source(volume: Any, context: v1.PersistentVolume) -> v1.CSIPersistentVolumeSource | None:
    """Returns the CSI source for a pod's volume or a PersistentVolume's spec, or None if it can't be translated."""
    plugin = find_csi_migrated_plugin(volume)
    if plugin is None:
        return None
    source = getattr(volume, plugin.source)
    fields = _TRANSLATIONS[plugin.source](source, context)
    if fields is None:
        return None
    fs_type = getattr(source, "fs_type", None) or ""
    return v1.CSIPersistentVolumeSource(driver=plugin.driver, fs_type=fs_type, **fields)


def translate_pv_to_csi(volume: v1.PersistentVolume) -> v1.PersistentVolume:
    """Returns the volume with its in-tree source replaced by a CSI source, or unchanged if it is not migrated."""
    source = _csi_source(volume.spec, volume)
    if source is None:
        return volume
    plugin = find_csi_migrated_plugin(volume.spec)
    assert plugin is not None
    modes = volume.spec.access_modes
    if plugin.source == "gce_persistent_disk" and modes:
        modes = ("ReadOnlyMany",) if set(modes) == {"ReadOnlyMany"} else ("ReadWriteOnce",)
    spec = replace(volume.spec, csi=source, access_modes=modes, **{plugin.source: None})
    return replace(volume, spec=spec)


def translate_inline_to_csi(volume: v1.Volume, namespace: str) -> v1.PersistentVolume | None:
    """Translates a pod's inline in-tree volume to a CSI PersistentVolume without a UID. Returns None for
    other volumes.
    """
    plugin = find_csi_migrated_plugin(volume)
    context = v1.PersistentVolume(metadata=ObjectMeta(name=volume.name, namespace=namespace))
    source = None if plugin is None else _csi_source(volume, context)
    if plugin is None or source is None:
        return None
    disk = getattr(volume, plugin.source)
    mode = "ReadWriteOnce"
    if plugin.source == "azure_file":
        mode = "ReadWriteMany"
    elif plugin.source in ("gce_persistent_disk", "portworx_volume") and disk.read_only:
        mode = "ReadOnlyMany"
    name = source.volume_handle
    if not plugin.source.startswith("azure"):
        name = f"{plugin.driver}-{disk.pd_name if plugin.source == 'gce_persistent_disk' else name}"
    spec = v1.PersistentVolumeSpec(csi=source, access_modes=(mode,), volume_mode="Filesystem")
    return v1.PersistentVolume(metadata=ObjectMeta(name=name), spec=spec)
