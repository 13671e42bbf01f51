"""Claims, volumes and a scheduler that knows them, for the tests of the plugins for volumes."""

import random
from collections import defaultdict

from msgspec.structs import replace
from scheduler_objects import node, pod, reasons, term

from kube.api.types.core_v1 import (
    NodeSelector,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    PersistentVolumeClaimVolumeSource,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    TopologySelectorLabelRequirement,
    TopologySelectorTerm,
    Volume,
    VolumeNodeAffinity,
    VolumeResourceRequirements,
)
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.scheduler.scheduler import BindPodInstruction, Scheduler

ZONES = {"a": "north", "b": "south"}
RWO = ("ReadWriteOnce",)


def in_zone(zone):
    return VolumeNodeAffinity(required=NodeSelector(node_selector_terms=(term(("zone", "In", zone)),)))


def disk(name, zone, size="1Gi", of="local", labels=None):
    return PersistentVolume(
        metadata=ObjectMeta(name=name, labels=labels or {}),
        spec=PersistentVolumeSpec(
            capacity={"storage": size}, access_modes=RWO, storage_class_name=of, node_affinity=in_zone(zone)
        ),
        status=PersistentVolumeStatus(phase="Available"),
    )


def claim(name, of="local", size="1Gi", phase="Pending", annotations=None, modes=RWO, **spec):
    resources = VolumeResourceRequirements(requests={"storage": size})
    return PersistentVolumeClaim(
        metadata=ObjectMeta(name=name, namespace="default", uid=name, annotations=annotations or {}),
        spec=PersistentVolumeClaimSpec(
            access_modes=modes, storage_class_name=of, resources=resources, **spec
        ),
        status=PersistentVolumeClaimStatus(phase=phase),
    )


def user(*claims, **sources):
    """A pod with these claims, and with volumes of other sources by name."""
    found = [PersistentVolumeClaimVolumeSource(claim_name=name) for name in claims]
    volumes = [Volume(name=each.claim_name, persistent_volume_claim=each) for each in found]
    return pod(volumes=(*volumes, *(Volume(name=name, **{name: source}) for name, source in sources.items())))


NORTH = TopologySelectorTerm(
    match_label_expressions=(TopologySelectorLabelRequirement(key="zone", values=("north",)),)
)
CLASSES = [
    StorageClass(provisioner="kubernetes.io/no-provisioner", volume_binding_mode="WaitForFirstConsumer"),
    StorageClass(provisioner="p", volume_binding_mode="WaitForFirstConsumer", allowed_topologies=(NORTH,)),
    StorageClass(provisioner="p", volume_binding_mode="Immediate"),
    StorageClass(provisioner="p", volume_binding_mode="WaitForFirstConsumer"),
]
CLASSES = [
    replace(each, metadata=ObjectMeta(name=name))
    for each, name in zip(CLASSES, ("local", "new", "now", "any"), strict=True)
]
BOUND = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}, "phase": "Bound"}


def scheduler(*objects, zones=ZONES):
    caches = defaultdict(Indexer)
    for each in (*CLASSES, *objects):
        caches[type(each)].put(each)
    found = Scheduler(random.Random(1), lister=caches.__getitem__)
    for each in objects:
        found.object_changed(None, each, 0.0)
    for name, zone in zones.items():
        found.node_changed(None, node(name, labels={"zone": zone}), 0.0)
    return found


def placed(core, *claims, **sources):
    """The node for such a pod, or the reasons why it has none."""
    core.pod_changed(None, user(*claims, **sources), 0.0)
    found = core.schedule_one(0.0)
    return (
        found.node_name
        if isinstance(found, BindPodInstruction)
        else reasons(found).removeprefix("0/2 nodes are available: ")
    )
