"""Requests and limits in the kernel's units."""

from pathlib import Path

import pytest

from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.cri.linux import LinuxContainerResources
from kube.kubelet.containers.cgroups import CgroupManager
from kube.kubelet.containers.linux_resources import (
    build_linux_container_resources,
    build_pod_cgroup_resources,
    cgroup_parent,
)

GIB = 2**30


def container(name: str = "a", requests: str = "", limits: str = "") -> Container:
    """``requests`` and ``limits``: cpu and memory, separated by a space."""
    return Container(
        name=name,
        resources=ResourceRequirements(
            requests=dict(zip(("cpu", "memory"), map(Quantity, requests.split()), strict=False)),
            limits=dict(zip(("cpu", "memory"), map(Quantity, limits.split()), strict=False)),
        ),
    )


def pod(*containers: Container) -> Pod:
    return Pod(metadata=ObjectMeta(name="web", uid="u1"), spec=PodSpec(containers=containers))


@pytest.mark.parametrize(
    ("given", "expected", "parent"),
    [
        (container(), LinuxContainerResources(100_000, 0, 2, 0, 1000), "/n/kubepods/besteffort/podu1"),
        (
            container(requests="500m 1Gi", limits="500m 1Gi"),
            LinuxContainerResources(100_000, 50_000, 512, GIB, -997),
            "/n/kubepods/podu1",
        ),
        (
            container(requests="250m 1Gi", limits="2 4Gi"),
            LinuxContainerResources(100_000, 200_000, 256, 4 * GIB, 900),
            "/n/kubepods/burstable/podu1",
        ),
        (container(limits="1m 1Mi"), LinuxContainerResources(100_000, 1000, 2, 2**20, 999), None),
    ],
)
def test_container_resources_are_converted_to_cgroup_settings(
    given: Container, expected: LinuxContainerResources, parent: str | None
) -> None:
    assert build_linux_container_resources(pod(given), given, 10 * GIB) == expected
    if parent is not None:
        assert cgroup_parent("/n", pod(given)) == parent


def test_a_pod_is_limited_only_if_all_containers_are() -> None:
    limited, free = container("a", "1 1Gi", "1 1Gi"), container("b", "1 1Gi")
    assert build_pod_cgroup_resources(pod(limited, limited)) == LinuxContainerResources(
        100_000, 200_000, 2048, 2 * GIB
    )
    assert build_pod_cgroup_resources(pod(limited, free)) == LinuxContainerResources(cpu_shares=2048)


def test_resources_are_converted_for_both_cgroup_versions(tmp_path: Path) -> None:
    limits = LinuxContainerResources(100_000, 50_000, 1024, GIB)
    CgroupManager(tmp_path).create("/n/pod1", limits)
    assert (tmp_path / "cpu/n/pod1/cpu.cfs_quota_us").read_text() == "50000"
    assert (tmp_path / "memory/n/pod1/memory.limit_in_bytes").read_text() == str(GIB)
    unified = tmp_path / "unified"
    unified.mkdir()
    (unified / "cgroup.controllers").touch()
    CgroupManager(unified).create("/n/pod1", limits)
    assert (unified / "n/pod1/cpu.max").read_text() == "50000 100000"
    assert (unified / "n/pod1/cpu.weight").read_text() == "39"
