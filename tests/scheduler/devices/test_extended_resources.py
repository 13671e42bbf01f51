"""A pod's extended resources can be devices: which ones it asks for, and which container gets which."""

import random

import pytest
from device_objects import device_class
from msgspec.structs import replace
from scheduler_objects import quantities

from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.quantity import NANO, parse_quantity
from kube.scheduler.devices.extended_resources import build_device_requests, classes_by_resource_name

GPU = "example.com/gpu"


def container(name, count, **fields):
    requests = quantities({"cpu": 1, **({GPU: count} if count else {})})
    return Container(name=name, resources=ResourceRequirements(requests=requests), **fields)


def found(init, containers):
    pod = Pod(spec=PodSpec(init_containers=tuple(init), containers=tuple(containers)))
    requests, mappings = build_device_requests(pod, {GPU: "gpu"})
    assert all(each.exactly.device_class_name == "gpu" for each in requests)
    return (
        {each.name: each.exactly.count for each in requests},
        [(each.container_name, each.request_name) for each in mappings],
    )


CASES = {
    "one": ([], [container("a", 2)], ({"container-0-request-1": 2}, [("a", "container-0-request-1")])),
    "none": ([], [container("a", 0)], ({}, [])),
    "an init container uses later devices": (
        [container("i", 1)],
        [container("a", 2)],
        ({"container-1-request-1": 2}, [("a", "container-1-request-1"), ("i", "container-1-request-1")]),
    ),
    "a larger init container needs more": (
        [container("i", 3), container("j", 4)],
        [container("a", 1)],
        (
            {"container-1-request-1": 3, "container-2-request-1": 1},
            [
                ("a", "container-2-request-1"),
                ("i", "container-2-request-1"),
                ("i", "container-1-request-1"),
                ("j", "container-2-request-1"),
                ("j", "container-1-request-1"),
            ],
        ),
    ),
    "a sidecar keeps its devices": (
        [container("s", 1, restart_policy="Always"), container("i", 1)],
        [container("a", 0)],
        (
            {"container-0-request-1": 1, "container-1-request-1": 1},
            [("s", "container-0-request-1"), ("i", "container-1-request-1")],
        ),
    ),
}


@pytest.mark.parametrize(("init", "containers", "expected"), CASES.values(), ids=CASES)
def test_extended_resources_become_device_requests(init, containers, expected):
    assert found(init, containers) == expected


def test_every_container_gets_as_many_as_it_requests():
    chance = random.Random(4)
    for _ in range(200):
        init = [
            container(f"i{i}", chance.randint(0, 4), restart_policy=chance.choice((None, "Always")))
            for i in range(chance.randint(0, 3))
        ]
        containers = [container(f"c{i}", chance.randint(0, 4)) for i in range(chance.randint(1, 3))]
        counts, used = found(init, containers)
        for each in (*init, *containers):
            wanted = parse_quantity(each.resources.requests.get(GPU, "0")) // NANO
            given = sum(counts[request] for name, request in used if name == each.name)
            assert given >= wanted
            if each in containers or each.restart_policy == "Always":
                assert given == wanted
        lasting = [each for each in (*init, *containers) if each in containers or each.restart_policy]
        least = sum(parse_quantity(each.resources.requests.get(GPU, "0")) // NANO for each in lasting)
        assert sum(counts.values()) >= least


def test_the_newest_class_provides_a_resource():
    def made(name, when, resource=GPU):
        each = device_class(name, extended_resource_name=resource)
        return replace(each, metadata=replace(each.metadata, creation_timestamp=when))

    old, new, other = (
        made("a", "2026-01-01T00:00:00Z"),
        made("b", "2026-01-02T00:00:00Z"),
        made("c", "2026-01-02T00:00:00Z"),
    )
    assert classes_by_resource_name([new, old, other]) == {
        GPU: "b",
        "deviceclass.resource.kubernetes.io/a": "a",
        "deviceclass.resource.kubernetes.io/b": "b",
        "deviceclass.resource.kubernetes.io/c": "c",
    }
