"""New volumes get nodes where their CSI driver reports enough room."""

import pytest
from msgspec.structs import replace
from volume_objects import claim, placed, scheduler

from kube.api.types.storage_v1 import CSIDriver, CSIDriverSpec, CSIStorageCapacity
from kube.apimachinery.meta.v1 import LabelSelector, LabelSelectorRequirement, ObjectMeta

SOUTH = LabelSelector(match_labels={"zone": "south"})
NOT_SOUTH = LabelSelector(
    match_expressions=(LabelSelectorRequirement(key="zone", operator="NotIn", values=("south",)),)
)


def driver(reports):
    return CSIDriver(metadata=ObjectMeta(name="p"), spec=CSIDriverSpec(storage_capacity=reports))


def room(size, topology, of="any", largest=None):
    return CSIStorageCapacity(
        metadata=ObjectMeta(name="room", namespace="default"),
        storage_class_name=of,
        node_topology=topology,
        capacity=size,
        maximum_volume_size=largest,
    )


FULL = "2 node(s) did not have enough free storage."
CASES = {
    "where there is room": ([driver(True), room("2Gi", SOUTH)], "b"),
    "where there is exactly enough": ([driver(True), room("1Gi", NOT_SOUTH)], "a"),
    "nowhere without room": ([driver(True), room("1Mi", LabelSelector())], FULL),
    "nowhere if volumes can't be so large": (
        [driver(True), room("2Gi", LabelSelector(), largest="1Mi")],
        FULL,
    ),
    "nowhere if only another class has room": ([driver(True), room("2Gi", SOUTH, of="other")], FULL),
    "nowhere if no node reaches the room": ([driver(True), room("2Gi", None)], FULL),
    "nowhere without a report": ([driver(True)], FULL),
}


@pytest.mark.parametrize(("objects", "expected"), CASES.values(), ids=CASES)
def test_a_new_volume_needs_storage_capacity(objects, expected):
    assert placed(scheduler(claim("c", "any"), *objects), "c") == expected


@pytest.mark.parametrize("objects", [[], [driver(False)]])
def test_drivers_that_report_nothing_have_room_everywhere(objects):
    core = scheduler(claim("c", "any"), claim("d", "any"), *objects)
    assert {placed(core, "c"), placed(core, "d")} == {"a", "b"}


def test_a_pod_is_tried_again_when_there_is_more_room():
    core = scheduler(claim("c", "any"), driver(True), room("1Mi", SOUTH))
    assert placed(core, "c") == FULL
    core.object_changed(room("1Mi", SOUTH), room("1Ki", SOUTH), 1.0)
    assert core.schedule_one(1.0) is None
    core.object_changed(room("1Mi", SOUTH), room("2Mi", SOUTH), 2.0)
    assert core.schedule_one(2.0) is not None


@pytest.mark.parametrize(("south", "others", "expected"), [("9Gi", "2Gi", "b"), ("2Gi", "9Gi", "a")])
def test_the_node_with_the_most_room_is_preferred(south, others, expected):
    second = replace(room(others, NOT_SOUTH), metadata=ObjectMeta(name="second", namespace="default"))
    assert placed(scheduler(claim("c", "any"), driver(True), room(south, SOUTH), second), "c") == expected
