"""DynamicResources sends pods to the devices that their claims ask for. Whole clusters are in tests/controllers."""

import asyncio
import random
from collections import defaultdict

import pytest
from device_objects import device, device_claim, device_class, request, resource_slice, uses
from msgspec.structs import replace
from scheduler_objects import node, pod

from kube.api.types.core_v1 import (
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    PodResourceClaim,
    PodSchedulingGroup,
)
from kube.api.types.resource_v1 import (
    AllocationResult,
    DeviceRequest,
    DeviceSubRequest,
    ResourceClaimConsumerReference,
    ResourceClaimStatus,
)
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.errors import ConflictError, conflict
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.devices.extended_resources import build_placeholder_claim
from kube.scheduler.framework.status import unschedulable
from kube.scheduler.scheduler import BindPodInstruction, Scheduler


class Place:
    def __init__(self, *objects, **environment):
        self.caches = defaultdict(Indexer)
        self.core = Scheduler(random.Random(1), lister=self.caches.__getitem__, **environment)
        for name in ("a", "b"):
            self.core.node_changed(None, node(name), 0.0)
        for each in objects:
            self.change(None, each)

    def change(self, old, new, now=0.0):
        self.caches[type(new)].put(new)
        self.core.object_changed(old, new, now)

    def place(self, **spec):
        """The node, or the reasons."""
        made = pod(**spec)
        self.core.pod_changed(None, made, 0.0)
        found = self.core.schedule_one(0.0)
        if found is None:
            return "gated"
        if isinstance(found, BindPodInstruction):
            return found.node_name
        return found.note.removeprefix("0/2 nodes are available: ").partition(", preemption")[0]


GPU = resource_slice("b", device("gpu-0"))
AT_B = NodeSelector(
    node_selector_terms=(
        NodeSelectorTerm(
            match_fields=(NodeSelectorRequirement(key="metadata.name", operator="In", values=("b",)),)
        ),
    )
)


def allocated(claim, *users, where=AT_B):
    reserved = tuple(ResourceClaimConsumerReference(resource="pods", name=uid, uid=uid) for uid in users)
    status = ResourceClaimStatus(allocation=AllocationResult(node_selector=where), reserved_for=reserved)
    return replace(claim, status=status)


TWICE = [resource_slice(name, device("gpu-0"), pool="p", count=2, node_name="b") for name in "xy"]
CLAIM = device_claim("c", request())
CASES = {
    "where the device is": ([device_class(), GPU, CLAIM], "b"),
    "where the claim has its device": ([allocated(CLAIM, "other")], "b"),
    "nowhere without a device": (
        [device_class(), CLAIM],
        "2 cannot allocate all claims. still not schedulable",
    ),
    "nowhere if a pool has a device twice": (
        [device_class(), *TWICE, CLAIM],
        "1 cannot allocate all claims, 1 invalid resource pools were encountered. still not schedulable",
    ),
    "nowhere without the class": ([GPU, CLAIM], "request one: device class gpu does not exist."),
    "nowhere without the claim": ([device_class(), GPU], "gated"),
    "nowhere if the claim's device is elsewhere": (
        [allocated(CLAIM, "other", where=NodeSelector())],
        "2 resourceclaim not available on the node. still not schedulable",
    ),
    "nowhere at first if the claim can get another device": (
        [allocated(CLAIM, where=NodeSelector())],
        "2 resourceclaim not available on the node. deallocation of ResourceClaim completed",
    ),
}


@pytest.mark.parametrize(("objects", "expected"), CASES.values(), ids=CASES)
def test_a_pod_is_placed_where_its_devices_are(objects, expected):
    assert Place(*objects).place(**uses("c")).startswith(expected)


def test_a_device_is_allocated_once():
    place = Place(device_class(), GPU, CLAIM, device_claim("d", request()))
    assert place.place(**uses("c")) == "b"
    assert place.place(**uses("d")) == "2 cannot allocate all claims. still not schedulable"
    place.change(GPU, resource_slice("b", device("gpu-0"), device("gpu-1")), 1.0)
    assert place.core.schedule_one(1.0).node_name == "b"


GANG = PodGroup(metadata=ObjectMeta(name="gang", namespace="default", uid="gang"))
MEMBER = {"scheduling_group": PodSchedulingGroup(pod_group_name="gang"), **uses("c")}


def test_devices_that_were_just_chosen_for_a_group_are_not_taken_back():
    place, port = Place(device_class(), GPU, CLAIM, GANG), {"ports": (("", "TCP", 80),)}
    assert place.place(**MEMBER, **port) == "b"
    assert "still not schedulable" in place.place(**MEMBER, **port)


def test_a_pod_that_another_plugin_refuses_leaves_the_devices_to_its_group():
    """That plugin reserves first, so the pod has not yet relied on the devices."""
    place = Place(device_class(), GPU, CLAIM, device_claim("d", request()), GANG)
    assert place.place(**MEMBER) == "b"
    cycle, other = place.core.cycles["default-scheduler"], pod(**MEMBER)
    found = cycle.evaluate_uncached(PodInfo(other, cycle.cache.facts.get_scheduling_properties(other)))
    cycle.framework.run_unreserve(found.state, other, "b")
    assert place.place(**uses("d")).startswith("2 cannot allocate all claims.")


def test_a_pod_waits_for_its_claim():
    place = Place(device_class(), GPU)
    assert place.place(**uses("c")) == "gated"
    place.change(None, CLAIM)
    assert place.core.schedule_one(0.0).node_name == "b"


def test_nodes_with_the_first_alternative_are_better():
    options = tuple(DeviceSubRequest(name=name, device_class_name=name, count=1) for name in ("big", "gpu"))
    claims = [device_claim(f"c{i}", DeviceRequest(name="one", first_available=options)) for i in range(2)]
    classes = [device_class(), device_class("big", "device.attributes['gpu.example.com'].size > 1")]
    slices = [resource_slice("a", device("small", size=1)), resource_slice("b", device("large", size=2))]
    place = Place(*classes, *slices, *claims)
    assert [place.place(**uses("c0")), place.place(**uses("c1"))] == ["b", "a"]


def test_pods_without_claims_do_not_need_the_plugin():
    place = Place()
    place.place()
    names = {plugin.name for plugin in place.core.cycles["default-scheduler"].framework.plugins}
    assert "DynamicResources" not in names
    template = PodResourceClaim(name="x", resource_claim_template_name="t")
    assert place.place(resource_claims=(template,)) == "gated"


def test_an_extended_resource_may_be_a_device():
    place = Place(GPU)
    gpu = {"example.com/gpu": 1}
    assert place.place(requests=gpu).startswith("2 Insufficient example.com/gpu.")
    place.change(None, device_class(extended_resource_name="example.com/gpu"))
    place.core.queue.flush_unschedulable(400.0)
    found = place.core.schedule_one(400.0)
    assert found.node_name == "b"
    assert place.place(requests=gpu).startswith("2 cannot allocate all claims.")
    place.core.node_changed(None, node("c", gpu), 0.0)
    assert place.place(requests=gpu) == "c", "this node has a device plugin"
    assert "1 Insufficient example.com/gpu, 2 cannot allocate all claims." in place.place(requests=gpu)
    assert "3 cannot allocate" in place.place(requests={"deviceclass.resource.kubernetes.io/gpu": 1})


@pytest.mark.parametrize("name", ["b", "c"], ids=["a node grows", "a node joins"])
def test_a_pod_with_an_extended_resource_from_devices_is_retried_when_there_is_room(name):
    place = Place(
        resource_slice(name, device("gpu-0")), device_class(extended_resource_name="example.com/gpu")
    )
    assert place.place(requests={"cpu": 500, "example.com/gpu": 1}).startswith("2 Insufficient cpu.")
    place.core.node_changed(node("b") if name == "b" else None, node(name, {"cpu": 1000}), 20.0)
    assert place.core.schedule_one(20.0).node_name == name


def test_a_new_device_class_retries_the_pods_that_ask_for_its_extended_resource():
    place = Place(GPU)
    place.place(requests={"example.com/gpu": 1})
    place.place(requests={"example.com/other": 1})
    place.change(None, device_class(extended_resource_name="example.com/gpu"), 20.0)
    assert place.core.schedule_one(20.0).node_name == "b"
    assert place.core.schedule_one(20.0) is None


def test_a_claim_of_an_earlier_attempt_is_deleted_first():
    each = pod(requests={"example.com/gpu": 1})
    left = allocated(build_placeholder_claim(each, ()))
    place = Place(GPU, device_class(extended_resource_name="example.com/gpu"), left)
    place.core.pod_changed(None, each, 0.0)
    note = place.core.schedule_one(0.0).note
    assert "2 cannot schedule extended resource claim. deletion of ResourceClaim completed" in note


class Refusing:
    """A client for which one claim can't be written."""

    def __init__(self):
        self.released = []

    async def patch(self, _kind, name, patch, **_):
        if name == "c":
            raise conflict("resourceclaims", name, "it is not to be")
        self.released.append((name, patch["status"]["reservedFor"]))


async def test_a_claim_that_cannot_be_released_keeps_no_other():
    writes, client = [], Refusing()
    each = pod(**uses("c", "d"))
    claims = [allocated(device_claim(name, request()), each.metadata.uid) for name in ("c", "d")]
    place = Place(*claims, client=client, later=writes.append)
    place.core.pod_changed(None, each, 0.0)
    place.core.on_bind_failed(place.core.schedule_one(0.0), unschedulable("late"), 0.0)
    results = await asyncio.gather(*(write() for write in writes), return_exceptions=True)
    assert [type(result) for result in results] == [ConflictError, type(None)]
    assert client.released == [("d", [{"$patch": "delete", "uid": each.metadata.uid}])]
