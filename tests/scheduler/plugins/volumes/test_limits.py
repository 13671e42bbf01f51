"""NodeVolumeLimits decides as a plain count of each node's volumes does, after any history."""

import random
from collections import defaultdict

from msgspec.structs import replace
from scheduler_objects import node, pod
from volume_objects import BOUND, claim, disk, placed, scheduler, user

from kube.api.types.core_v1 import AWSElasticBlockStoreVolumeSource, CSIPersistentVolumeSource, Volume
from kube.api.types.storage_v1 import (
    CSIDriver,
    CSIDriverSpec,
    CSINode,
    CSINodeDriver,
    CSINodeSpec,
    VolumeAttachment,
    VolumeAttachmentSource,
    VolumeAttachmentSpec,
    VolumeNodeResources,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.scheduler.framework.profile import Profile
from kube.scheduler.scheduler import BindPodInstruction, Scheduler

DRIVERS = ("x.csi", "ebs.csi.aws.com")
FULL = "node(s) exceed max volume count"


def volume(number):
    """Odd ones are of a plugin that has moved to the second driver."""
    made = disk(f"d{number}", "")
    source = {"csi": CSIPersistentVolumeSource(driver=DRIVERS[0], volume_handle=f"h{number}")}
    if number % 2:
        source = {"aws_elastic_block_store": AWSElasticBlockStoreVolumeSource(volume_id=f"h{number}")}
    return replace(made, spec=replace(made.spec, node_affinity=None, **source))


def csi_node(name, limits):
    drivers = (
        CSINodeDriver(name=each, node_id=name, allocatable=VolumeNodeResources(count=limit))
        for each, limit in zip(DRIVERS, limits, strict=True)
    )
    return CSINode(metadata=ObjectMeta(name=name), spec=CSINodeSpec(drivers=tuple(drivers)))


def attachment(number, name):
    source = VolumeAttachmentSource(persistent_volume_name=f"d{number}")
    return VolumeAttachment(
        metadata=ObjectMeta(name=f"{name}-{number}"),
        spec=VolumeAttachmentSpec(attacher=DRIVERS[0], node_name=name, source=source),
    )


def fits(wanted, used, attached, limits):
    """All are numbers of volumes; ``limits`` has one for each driver, or None."""
    for driver, limit in enumerate(limits):
        there = {number for number in used if number % 2 == driver}
        others = {number for number in attached if number % 2 == driver == 0} - there
        new = {number for number in wanted if number % 2 == driver} - there
        if new and limit is not None and len(there | others) + len(new) > limit:
            return False
    return True


def test_every_decision_is_that_of_a_plain_count():
    chance = random.Random(5)
    rejected = 0
    for _ in range(25):
        claims = [claim(f"c{i}", volume_name=f"d{i}", **BOUND) for i in range(8)]
        core = scheduler(*claims, *map(volume, range(8)), zones={})
        names = ["a", "b", "c"]
        limits = {name: [chance.choice((None, 0, 1, 2)) for _ in DRIVERS] for name in names}
        attached = {name: set() for name in names}
        placed = {name: [] for name in names}
        for name in names:
            core.node_changed(None, node(name), 0.0)
        core.pod_changed(None, warm_up := user("c0"), 0.0)  # the plugin comes with the first claim
        core.pod_changed(warm_up, None, 0.0)
        for name in names:
            core.object_changed(None, csi_node(name, limits[name]), 0.0)
        for now in range(10):
            step = chance.random()
            name = chance.choice(names)
            if step < 0.2 and placed[name]:
                gone, _ = placed[name].pop(chance.randrange(len(placed[name])))
                core.pod_changed(gone, None, now)
            elif step < 0.3:
                number = chance.randrange(0, 8, 2)
                is_there = number in attached[name]
                change = (attachment(number, name), None) if is_there else (None, attachment(number, name))
                core.object_changed(*change, now)
                attached[name] ^= {number}
            elif step < 0.4:
                old, limits[name] = limits[name], [chance.choice((None, 1, 3)) for _ in DRIVERS]
                core.object_changed(csi_node(name, old), csi_node(name, limits[name]), now)
            wanted = frozenset(chance.sample(range(8), chance.randint(1, 3)))
            made = user(*(f"c{number}" for number in wanted))
            possible = {
                name
                for name in names
                if fits(
                    wanted, set().union(*(used for _, used in placed[name])), attached[name], limits[name]
                )
            }
            core.pod_changed(None, made, now)
            while (found := core.schedule_one(now)).pod is not made:
                core.pod_changed(found.pod, None, now)
            if isinstance(found, BindPodInstruction):
                assert found.node_name in possible
                placed[found.node_name].append((made, wanted))
            else:
                assert not possible
                assert found.note.startswith(f"0/3 nodes are available: 3 {FULL}.")
                core.pod_changed(made, None, now)
                rejected += 1
    assert rejected > 50


def test_pods_without_volumes_are_not_counted():
    core = scheduler(claim("c", volume_name="d0", **BOUND), volume(0), zones={"a": ""})
    core.pod_changed(None, user("c"), 0.0)
    core.object_changed(None, csi_node("a", (0, 0)), 0.0)
    assert FULL in core.schedule_one(0.0).note
    core.pod_changed(None, pod(), 0.0)
    assert core.schedule_one(0.0).node_name == "a"


def test_nodes_may_be_added_after_volumes_were_counted():
    claims = [claim(f"c{i}", volume_name=f"d{i}", **BOUND) for i in (0, 2)]
    core = scheduler(*claims, volume(0), volume(2), zones={"a": ""})
    core.pod_changed(None, user("c0"), 0.0)
    core.object_changed(None, csi_node("a", (1, 1)), 0.0)
    assert core.schedule_one(0.0).node_name == "a"
    core.pod_changed(None, user("c2"), 0.0)
    assert FULL in core.schedule_one(0.0).note
    for number in range(100):
        core.node_changed(None, node(f"n{number}"), 0.0)
    core.pod_changed(None, user("c2"), 0.0)
    assert core.schedule_one(0.0).node_name.startswith("n")


def test_a_pod_waits_for_a_node_with_a_driver_that_asks_for_it():
    spec = CSIDriverSpec(prevent_pod_scheduling_if_missing=True)
    driver = CSIDriver(metadata=ObjectMeta(name=DRIVERS[0]), spec=spec)
    before = CSINode(metadata=ObjectMeta(name="b"))
    nodes = Indexer()
    nodes.put(before)
    caches = defaultdict(Indexer, {CSINode: nodes})
    for each in (driver, volume(0), claim("c", volume_name="d0", **BOUND)):
        caches[type(each)].put(each)
    core = Scheduler(random.Random(1), lister=caches.__getitem__)
    for name in "ab":
        core.node_changed(None, node(name), 0.0)
    assert placed(core, "c") == "2 x.csi CSI driver is not installed on the node."
    nodes.put(after := csi_node("b", (None, None)))
    core.object_changed(before, after, 1.0)
    assert core.schedule_one(20.0).node_name == "b"


def test_a_missing_pvc_is_rejected_without_the_other_volume_plugins():
    caches = defaultdict(Indexer)
    caches[CSINode].put(csi_node("a", (1, 1)))
    profile = Profile(plugins=dict.fromkeys(("PrioritySort", "NodeVolumeLimits", "DefaultBinder"), 0))
    core = Scheduler(random.Random(1), profiles=(profile,), lister=caches.__getitem__)
    core.node_changed(None, node("a"), 0.0)
    core.pod_changed(None, user("c"), 0.0)
    assert 'looking up PVC default/c: persistentvolumeclaim "c" not found' in core.schedule_one(0.0).note


def test_a_deleted_attachment_does_not_retry_a_pod_with_a_volume_of_another_driver():
    core = scheduler(zones={"a": ""})
    ebs = Volume(name="v", aws_elastic_block_store=AWSElasticBlockStoreVolumeSource(volume_id="v"))
    core.pod_changed(None, pod(volumes=(ebs,)), 0.0)
    core.object_changed(None, csi_node("a", (0, 0)), 0.0)
    assert FULL in core.schedule_one(0.0).note
    other = attachment(0, "a")
    core.object_changed(other, None, 20.0)
    assert core.schedule_one(20.0) is None
    core.object_changed(replace(other, spec=replace(other.spec, attacher=DRIVERS[1])), None, 20.0)
    assert FULL in core.schedule_one(20.0).note
