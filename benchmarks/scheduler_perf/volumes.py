"""The scheduler_perf workloads in which each pod has a pre-bound PersistentVolume."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.model import Kit, Pods, Workload
from kube.api.helpers.volumes import BIND_COMPLETED
from kube.api.types.core_v1 import (
    AWSElasticBlockStoreVolumeSource,
    CSIPersistentVolumeSource,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    PersistentVolumeClaimVolumeSource,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    Pod,
    Volume,
    VolumeResourceRequirements,
)
from kube.api.types.storage_v1 import CSINode, CSINodeDriver, CSINodeSpec, VolumeNodeResources
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity

DRIVER: Final = "ebs.csi.aws.com"
_SIZE: Final = {"storage": Quantity("1Gi")}
_MIGRATED: Final = {"storage.alpha.kubernetes.io/migrated-plugins": "kubernetes.io/aws-ebs"}


def _with_volume(source: Callable[[str], Mapping[str, Any]], mode: str = "ReadOnlyMany") -> Kit:
    shared = {"access_modes": (mode,)}

    def kit(pod: Pod, number: int) -> tuple[Any, ...]:  # noqa: ARG001  # the pod's name contains the number
        namespace, name = pod.metadata.namespace, pod.metadata.name
        disk = f"{namespace}-{name}"
        claim = PersistentVolumeClaim(
            metadata=ObjectMeta(name=name, namespace=namespace, annotations={BIND_COMPLETED: "true"}),
            spec=PersistentVolumeClaimSpec(
                resources=VolumeResourceRequirements(requests=_SIZE), volume_name=disk, **shared
            ),
            status=PersistentVolumeClaimStatus(phase="Bound"),
        )
        holder = ObjectReference(
            api_version="v1", kind="PersistentVolumeClaim", namespace=namespace, name=name
        )
        volume = PersistentVolume(
            metadata=ObjectMeta(name=disk),
            spec=PersistentVolumeSpec(
                capacity=_SIZE,
                claim_ref=holder,
                persistent_volume_reclaim_policy="Retain",
                **shared,
                **source(disk),
            ),
            status=PersistentVolumeStatus(phase="Bound"),
        )
        used = Volume(name="vol", persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=name))
        return claim, volume, replace(pod, spec=replace(pod.spec, volumes=(used,)))

    return kit


def csi_node(name: str, volumes: int, annotations: Mapping[str, str] | None = None) -> CSINode:
    """Returns a CSINode that allows ``volumes`` volumes of the driver."""
    room = VolumeNodeResources(count=volumes)
    driver = CSINodeDriver(name=DRIVER, node_id=name, allocatable=room)
    metadata = ObjectMeta(name=name, annotations=annotations or {})
    return CSINode(metadata=metadata, spec=CSINodeSpec(drivers=(driver,)))


def _drivers(annotations: Mapping[str, str]) -> Callable[[int], Iterator[CSINode]]:
    return lambda nodes: (csi_node(f"node-{i}", 39, annotations) for i in range(nodes))


_OLD: Final = _with_volume(
    lambda name: {"aws_elastic_block_store": AWSElasticBlockStoreVolumeSource(volume_id=name)}
)


def with_csi_volume(mode: str = "ReadOnlyMany") -> Kit:
    return _with_volume(
        lambda name: {"csi": CSIPersistentVolumeSource(driver=DRIVER, volume_handle=name)}, mode
    )


def _alike(before: int, measured: int, kit: Kit, **more: Any) -> Workload:
    return Workload(
        before=(Pods("pod-default", before, kit=kit),),
        measured=Pods("pod-default", measured, kit=kit),
        **more,
    )


WITH_VOLUMES: Final[Mapping[str, Workload]] = {
    "SchedulingInTreePVs": _alike(1_000, 2_000, _OLD),
    "SchedulingMigratedInTreePVs": _alike(5_000, 5_000, _OLD, surroundings=_drivers(_MIGRATED)),
    "SchedulingCSIPVs": _alike(5_000, 5_000, with_csi_volume(), surroundings=_drivers({})),
    "PreemptionPVs": Workload(
        before=(Pods("pod-low-priority", 20_000),),
        measured=Pods("pod-high-priority", 1_000, kit=_OLD),
        room=1,
    ),
}
