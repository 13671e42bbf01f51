"""Volumes are protected while they are in use, and claims grow only where their class allows it."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import (
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    VolumeResourceRequirements,
)
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity


def claim(size: str, storage_class: str = "a") -> PersistentVolumeClaim:
    return PersistentVolumeClaim(
        metadata=ObjectMeta(name="c", namespace="default"),
        spec=PersistentVolumeClaimSpec(
            access_modes=("ReadWriteOnce",),
            storage_class_name=storage_class,
            resources=VolumeResourceRequirements(requests={"storage": Quantity(size)}),
        ),
    )


def grown(held: PersistentVolumeClaim) -> PersistentVolumeClaim:
    return replace(held, spec=replace(held.spec, resources=claim("2Gi").spec.resources))


async def test_a_pvc_gets_the_protection_finalizer(api: Any) -> None:
    assert (await api.create(claim("1Gi"))).metadata.finalizers == ("kubernetes.io/pvc-protection",)


@pytest.mark.parametrize(
    ("phase", "allowed", "why"),
    [
        ("Bound", True, ""),
        ("Bound", False, "the storageclass that provisions the pvc must support resize"),
    ],
)
async def test_a_claim_grows_if_its_class_allows_it(api: Any, phase: str, allowed: bool, why: str) -> None:
    await api.create(
        StorageClass(metadata=ObjectMeta(name="a"), provisioner="p", allow_volume_expansion=allowed)
    )
    held = await api.create(claim("1Gi"))
    held = await api.update(
        replace(held, status=PersistentVolumeClaimStatus(phase=phase)), subresource="status"
    )
    if why:
        with pytest.raises(ApiError, match=why):
            await api.update(grown(held))
    else:
        assert (await api.update(grown(held))).spec.resources.requests == {"storage": "2Gi"}
