"""Disks of Kubernetes' own plugins, as upstream's csi-translation-lib translates them."""

import msgspec
import pytest

from kube.api.helpers.csi_translation import translate_inline_to_csi, translate_pv_to_csi
from kube.api.types.core_v1 import PersistentVolume, Volume

ZONE, OLD_ZONE = "topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"
EBS = {"awsElasticBlockStore": {"volumeID": "aws://us-east-1a/vol-1", "fsType": "ext4", "partition": 2}}
PD = {"gcePersistentDisk": {"pdName": "data", "readOnly": True}}
FILE = {"azureFile": {"secretName": "azure-storage-account-mine-secret", "shareName": "s"}}
DISK = {"azureDisk": {"diskName": "d", "diskURI": "/disks/d", "kind": "Managed", "cachingMode": "None"}}
PORTWORX = {"portworxVolume": {"volumeID": "p"}}
SECRET = {"openstorage.io/auth-secret-name": "n", "openstorage.io/auth-secret-namespace": "s"}
VOLUMES = {
    "aws": (EBS, {}, "ebs.csi.aws.com", "vol-1", {"partition": "2"}),
    "gce in a zone": (
        PD,
        {ZONE: "us-a"},
        "pd.csi.storage.gke.io",
        "projects/UNSPECIFIED/zones/us-a/disks/data",
        {"partition": ""},
    ),
    "gce in two zones": (
        PD,
        {OLD_ZONE: "us-east1-b__us-east1-c"},
        "pd.csi.storage.gke.io",
        "projects/UNSPECIFIED/regions/us-east1/disks/data",
        {"partition": ""},
    ),
    "azure disk": (DISK, {}, "disk.csi.azure.com", "/disks/d", {"kind": "Managed", "cachingmode": "None"}),
    "azure file": (FILE, {}, "file.csi.azure.com", "#mine#s#pv#team", {"sharename": "s"}),
    "cinder": ({"cinder": {"volumeID": "c"}}, {}, "cinder.csi.openstack.org", "c", {}),
    "portworx": (PORTWORX, {}, "pxd.portworx.com", "p", {}),
    "vsphere": (
        {"vsphereVolume": {"volumePath": "[ds] v", "storagePolicyName": "gold"}},
        {},
        "csi.vsphere.vmware.com",
        "[ds] v",
        {"storagepolicyname": "gold"},
    ),
}


def volume(source, labels=None, modes=("ReadWriteMany",), **metadata):
    tree = {
        "metadata": {"name": "pv", "labels": labels or {}, **metadata},
        "spec": {**source, "accessModes": modes, "claimRef": {"namespace": "team", "name": "data"}},
    }
    return msgspec.convert(tree, PersistentVolume)


@pytest.mark.parametrize(
    ("source", "labels", "driver", "handle", "attributes"), VOLUMES.values(), ids=VOLUMES
)
def test_in_tree_volumes_are_translated_to_csi(source, labels, driver, handle, attributes):
    found = translate_pv_to_csi(volume(source, labels))
    csi = found.spec.csi
    assert (csi.driver, csi.volume_handle, dict(csi.volume_attributes)) == (driver, handle, attributes)
    assert translate_pv_to_csi(found) is found, "the old source is gone"


def test_translation_keeps_the_details_of_each_volume_type():
    assert translate_pv_to_csi(volume(EBS)).spec.csi.fs_type == "ext4"
    assert translate_pv_to_csi(volume(PD)).spec.access_modes == ("ReadWriteOnce",)
    assert translate_pv_to_csi(volume(PD, modes=("ReadOnlyMany",))).spec.access_modes == ("ReadOnlyMany",)
    assert (
        translate_pv_to_csi(volume(PORTWORX, annotations=SECRET)).spec.csi.node_stage_secret_ref.name == "n"
    )
    shared = {"azureDisk": {**DISK["azureDisk"], "kind": "Shared"}}
    assert translate_pv_to_csi(volume(shared)).spec.csi is None


INLINE = {
    "aws": (EBS, "ebs.csi.aws.com-vol-1", "vol-1", "ReadWriteOnce"),
    "gce": (
        PD,
        "pd.csi.storage.gke.io-data",
        "projects/UNSPECIFIED/zones/UNSPECIFIED/disks/data",
        "ReadOnlyMany",
    ),
    "azure file": (FILE, "#mine#s#v#team", "#mine#s#v#team", "ReadWriteMany"),
}


@pytest.mark.parametrize(("source", "name", "handle", "mode"), INLINE.values(), ids=INLINE)
def test_volumes_that_pods_name(source, name, handle, mode):
    found = translate_inline_to_csi(msgspec.convert({"name": "v", **source}, Volume), "team")
    assert (found.metadata.name, found.spec.csi.volume_handle) == (name, handle)
    assert (found.spec.access_modes, found.spec.volume_mode) == ((mode,), "Filesystem")
    assert translate_inline_to_csi(Volume(name="v"), "team") is None
