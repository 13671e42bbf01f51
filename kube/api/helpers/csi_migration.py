"""The in-tree volume plugins that were migrated to CSI drivers, as listed in k8s.io/csi-translation-lib."""

from operator import attrgetter
from typing import Any, Final

from msgspec import Struct


class MigratedPlugin(Struct, frozen=True):
    """An in-tree plugin and the CSI driver that replaces it. ``source`` is the plugin's field in a volume."""

    name: str
    driver: str
    source: str


MIGRATED_PLUGINS: Final = (
    MigratedPlugin("kubernetes.io/aws-ebs", "ebs.csi.aws.com", "aws_elastic_block_store"),
    MigratedPlugin("kubernetes.io/azure-disk", "disk.csi.azure.com", "azure_disk"),
    MigratedPlugin("kubernetes.io/azure-file", "file.csi.azure.com", "azure_file"),
    MigratedPlugin("kubernetes.io/cinder", "cinder.csi.openstack.org", "cinder"),
    MigratedPlugin("kubernetes.io/gce-pd", "pd.csi.storage.gke.io", "gce_persistent_disk"),
    MigratedPlugin("kubernetes.io/portworx-volume", "pxd.portworx.com", "portworx_volume"),
    MigratedPlugin("kubernetes.io/vsphere-volume", "csi.vsphere.vmware.com", "vsphere_volume"),
)
DRIVERS: Final = {plugin.name: plugin.driver for plugin in MIGRATED_PLUGINS}

_GET_IN_TREE_SOURCES: Final = attrgetter(*(plugin.source for plugin in MIGRATED_PLUGINS))
_NO_SOURCE_SET: Final = (None,) * len(MIGRATED_PLUGINS)


def find_csi_migrated_plugin(volume: Any) -> MigratedPlugin | None:
    """Returns the migrated plugin for a pod's volume or a PersistentVolume's spec, or None."""
    found = _GET_IN_TREE_SOURCES(volume)
    if found == _NO_SOURCE_SET:
        return None
    return next(plugin for plugin, source in zip(MIGRATED_PLUGINS, found, strict=True) if source is not None)
