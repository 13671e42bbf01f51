"""What KWOK's objects say about the resources that containers use."""

import pytest

from kube.api.apiextensions.custom_object import build_custom_object
from kube.api.types.core_v1 import Container, Node, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.controllers.kwok.resource_usage import CLUSTER_RESOURCE_USAGES, ResourceUsageEvaluator

CONTAINER = Container(name="c", resources=ResourceRequirements(requests={"cpu": "500m"}))
POD = Pod(metadata=ObjectMeta(name="p", namespace="default"), spec=PodSpec(containers=(CONTAINER,)))


def rules(expression):
    found = ResourceUsageEvaluator(lambda: 0.0, SeededRandom(1))
    spec = {"usages": [{"usage": {"cpu": {"expression": expression}}}]}
    obj = build_custom_object(
        "ClusterResourceUsage", "kwok.x-k8s.io/v1alpha1", ObjectMeta(name="u"), {"spec": spec}
    )
    assert found.replace_rules(CLUSTER_RESOURCE_USAGES, [obj]) == []
    return found


@pytest.mark.parametrize(
    "expression", ["1.0 / 0.0", "0.0 / 0.0", "1 / 0", "'text'", "pod.spec.nothing", "node.SinceSecond()"]
)
def test_an_expression_without_a_usable_number_is_left_out(expression):
    assert rules(expression).container_usage(POD, Node(), "c") == {}


@pytest.mark.parametrize(
    "expression",
    [
        "pod.spec.containers.size()",
        "container.name == 'c' ? 1 : 2",
        "'size' in pod.metadata.annotations ? 2 : 1",
        "pod.spec.hostNetwork ? 2 : 1",
    ],
)
def test_expressions_know_all_fields_of_the_pod(expression):
    assert rules(expression).container_usage(POD, Node(), "c") == {"cpu": 1.0}


@pytest.mark.parametrize(
    "expression",
    [
        'Quantity("500m") * 2',
        'Quantity("500m") * 2u',
        'Quantity("4") / 4',
        'Quantity("2") * 0.5',
        'pod.spec.containers[0].resources.requests["cpu"] * 2',
        'container.resources.requests["cpu"] > Quantity("400m") ? Quantity("1") : Quantity("2")',
        'container.resources.limits["cpu"] + Quantity("1")',
        'Quantity(container.resources.requests["cpu"]) * 2.0',
    ],
)
def test_expressions_compute_with_quantities(expression):
    assert rules(expression).container_usage(POD, Node(), "c") == {"cpu": 1.0}
