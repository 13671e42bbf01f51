"""Volumes, claims and classes for the tests."""

from kube.api.helpers.volumes import WAIT_FOR_FIRST_CONSUMER
from kube.api.types.core_v1 import (
    Container,
    HostPathVolumeSource,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    PersistentVolumeClaimVolumeSource,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    Pod,
    PodSpec,
    Volume,
    VolumeResourceRequirements,
)
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.volume.binding import DELETABLE_HOST_PATH_ROOT

RWO, RWX = "ReadWriteOnce", "ReadWriteMany"


def claim(name="data", size="1Gi", *, modes=(RWO,), annotations=None, phase="Pending", **spec):
    metadata = ObjectMeta(name=name, namespace="default", uid=f"uid-{name}", annotations=annotations or {})
    resources = VolumeResourceRequirements(requests={"storage": size})
    return PersistentVolumeClaim(
        metadata=metadata,
        spec=PersistentVolumeClaimSpec(access_modes=modes, resources=resources, **spec),
        status=PersistentVolumeClaimStatus(phase=phase),
    )


def volume(name="disk", size="1Gi", *, modes=(RWO,), phase="Available", annotations=None, of=None, **spec):
    """``of``: name and uid of the claim that the volume names."""
    if of is not None:
        spec["claim_ref"] = ObjectReference(name=of[0], namespace="default", uid=of[1])
    spec = {"host_path": HostPathVolumeSource(path=f"{DELETABLE_HOST_PATH_ROOT}/disk"), **spec}
    return PersistentVolume(
        metadata=ObjectMeta(name=name, annotations=annotations or {}),
        spec=PersistentVolumeSpec(capacity={"storage": size}, access_modes=modes, **spec),
        status=PersistentVolumeStatus(phase=phase),
    )


def storage_class(name="standard", provisioner="rancher.io/local-path", *, waits=True, annotations=None):
    mode = WAIT_FOR_FIRST_CONSUMER if waits else "Immediate"
    return StorageClass(
        metadata=ObjectMeta(name=name, annotations=annotations or {}),
        provisioner=provisioner,
        reclaim_policy="Delete",
        volume_binding_mode=mode,
    )


def user(name, *claims):
    volumes = tuple(
        Volume(name=each, persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=each))
        for each in claims
    )
    return Pod(
        metadata=ObjectMeta(name=name, namespace="default"),
        spec=PodSpec(containers=(Container(name="main", image="app"),), volumes=volumes),
    )
