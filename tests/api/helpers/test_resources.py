"""What a pod requests: KEP-753's formula over sidecars and init containers, overhead, resizes, pod level."""

import json

import pytest

from kube.api.helpers import resource_names as names
from kube.api.helpers.resources import (
    pod_limits,
    pod_requests,
    to_quantities,
)
from kube.api.types.core_v1 import Pod
from kube.apimachinery.serializer import decode


def container(cpu=None, restart=None, limit=None, name="c"):
    resources = {}
    if cpu is not None:
        resources["requests"] = {"cpu": cpu}
    if limit is not None:
        resources["limits"] = {"cpu": limit}
    tree = {"name": name, "resources": resources}
    return {**tree, "restartPolicy": restart} if restart else tree


def pod(tree):
    return decode(Pod, json.dumps(tree).encode())


REQUESTS = {
    "nothing": ({"containers": [container()]}, {}),
    "the sum of containers": ({"containers": [container("1"), container("500m")]}, {"cpu": "1500m"}),
    "the largest init container": (
        {"containers": [container("1")], "initContainers": [container("2"), container("3")]},
        {"cpu": "3"},
    ),
    "sidecars run beside the containers": (
        {"containers": [container("1")], "initContainers": [container("2", "Always")]},
        {"cpu": "3"},
    ),
    "an init container beside the sidecars before it": (
        {
            "containers": [container("1")],
            "initContainers": [
                container("2", "Always"),
                container("5"),
                container("3", "Always"),
            ],
        },
        {"cpu": "7"},
    ),
    "overhead": ({"containers": [container("1")], "overhead": {"cpu": "250m"}}, {"cpu": "1250m"}),
    "pod level": (
        {"containers": [container("1")], "resources": {"requests": {"cpu": "4", "memory": "1Gi"}}},
        {"cpu": "4", "memory": "1Gi"},
    ),
    "pod level with overhead": (
        {
            "containers": [container("1")],
            "resources": {"requests": {"cpu": "4"}},
            "overhead": {"cpu": "1"},
        },
        {"cpu": "5"},
    ),
}


@pytest.mark.parametrize(("spec", "expected"), REQUESTS.values(), ids=REQUESTS)
def test_pod_requests_are_summed_over_containers(spec, expected):
    assert to_quantities(pod_requests(pod({"spec": spec}))) == expected


def test_a_missing_request_can_have_a_default():
    spec = {"containers": [container("1"), container()]}
    assert to_quantities(pod_requests(pod({"spec": spec}), non_missing={"cpu": 10**8})) == {"cpu": "1100m"}


def status(allocated=None, actual=None, conditions=()):
    entry = {"name": "c"}
    if allocated:
        entry["allocatedResources"] = {"cpu": allocated}
    if actual:
        entry["resources"] = {"requests": {"cpu": actual}}
    return {"containerStatuses": [entry], "conditions": list(conditions)}


INFEASIBLE = {"type": "PodResizePending", "status": "True", "reason": "Infeasible"}
RESIZES = {
    "growing": ("2", status("1", "1"), "2"),
    "shrinking": ("1", status("1", "2"), "2"),
    "allocated but not applied": ("1", status("3", "2"), "3"),
    "no status": ("2", {}, "2"),
    "infeasible": ("8", status("1", "1", [INFEASIBLE]), "1"),
}


@pytest.mark.parametrize(("asked", "reported", "counted"), RESIZES.values(), ids=RESIZES)
def test_a_resize_in_progress_counts_with_the_larger_value(asked, reported, counted):
    tree = {"spec": {"containers": [container(asked)]}, "status": reported}
    assert to_quantities(pod_requests(pod(tree), use_status=True)) == {"cpu": counted}
    assert to_quantities(pod_requests(pod(tree))) == {"cpu": asked}


LIMITS = {
    "unlimited": ({"containers": [container("1")]}, {}),
    "sum": ({"containers": [container(limit="1"), container(limit="2")]}, {"cpu": "3"}),
    "overhead only on what is limited": (
        {"containers": [container(limit="1")], "overhead": {"cpu": "1", "memory": "1Gi"}},
        {"cpu": "2"},
    ),
    "pod level": (
        {"containers": [container(limit="1")], "resources": {"limits": {"cpu": "4"}}},
        {"cpu": "4"},
    ),
}


@pytest.mark.parametrize(("spec", "expected"), LIMITS.values(), ids=LIMITS)
def test_pod_limits_are_summed_over_containers(spec, expected):
    assert to_quantities(pod_limits(pod({"spec": spec}))) == expected


def test_limits_of_a_resize_under_way():
    spec = {"containers": [container(limit="1")]}
    actual = {"containerStatuses": [{"name": "c", "resources": {"limits": {"cpu": "2"}}}]}
    tree = {"spec": spec, "status": actual}
    assert to_quantities(pod_limits(pod(tree))) == {"cpu": "2"}
    infeasible = {"spec": spec, "status": {"conditions": [INFEASIBLE]}}
    assert pod_limits(pod(infeasible)) == {}


def test_claims_of_node_resources_are_added():
    claims = [
        {
            "resourceClaimName": "a",
            "containers": ["c", "d"],
            "mapping": [{"name": "cpu", "quantity": "1"}],
            "overhead": [{"name": "memory", "perPod": "1Mi", "perContainer": "1Mi"}],
        }
    ]
    tree = {
        "spec": {"containers": [container("1")]},
        "status": {"nodeAllocatableResourceClaimStatuses": claims},
    }
    assert to_quantities(pod_requests(pod(tree))) == {"cpu": "2", "memory": "3Mi"}


@pytest.mark.parametrize(
    ("name", "native", "extended", "integer", "overcommit"),
    [
        ("cpu", True, False, False, True),
        ("pods", True, False, True, True),
        ("hugepages-2Mi", True, False, False, False),
        ("kubernetes.io/batch", True, False, False, True),
        ("example.com/gpu", False, True, True, False),
        ("requests.example.com/gpu", False, False, False, False),
        ("example.com/a b", False, False, False, False),
    ],
)
def test_resource_names_are_classified(name, native, extended, integer, overcommit):
    assert names.is_native_resource(name) is native
    assert names.is_extended_resource_name(name) is extended
    assert names.is_integer_resource(name) is integer
    assert names.is_overcommit_allowed(name) is overcommit


@pytest.mark.parametrize(
    ("name", "quantity", "whole"),
    [
        ("hugepages-2Mi", "4Mi", True),
        ("hugepages-2Mi", "3Mi", False),
        ("hugepages-x", "1", False),
        ("hugepages-0", "1", False),
        ("hugepages-500m", "1", False),
    ],
)
def test_huge_page_quantities_must_be_whole_pages(name, quantity, whole):
    assert names.is_whole_number_of_huge_pages(name, quantity) is whole
