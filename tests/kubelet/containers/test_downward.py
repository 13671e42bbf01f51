"""The limits that a container learns if it has none of its own."""

import pytest

from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceFieldSelector, ResourceRequirements
from kube.kubelet.containers.downward import (
    PodRuntimeInfo,
    apply_pod_level_limits,
    resolve_resource_field_ref,
)


@pytest.mark.parametrize(
    ("name", "own", "of_pod", "in_variable", "in_file"),
    [
        ("memory", "1", "2", "1", "1"),
        ("memory", None, "2", "2", "8"),
        ("memory", "0", "0", "8", "8"),
        ("hugepages-2Mi", None, "2", "0", "0"),
    ],
)
def test_the_downward_api_exposes_resource_limits(name, own, of_pod, in_variable, in_file):
    container = Container(name="c", resources=ResourceRequirements(limits={name: own} if own else {}))
    spec = PodSpec(containers=(container,), resources=ResourceRequirements(limits={name: of_pod}))
    facts, selector = (
        PodRuntimeInfo(Pod(spec=spec), (), "", {name: "8"}),
        ResourceFieldSelector(resource=f"limits.{name}"),
    )
    assert resolve_resource_field_ref(apply_pod_level_limits(facts), selector, "c") == in_variable
    assert resolve_resource_field_ref(facts, selector, "c") == in_file
