"""Pods that use more of the disk than they may."""

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import Container, EmptyDirVolumeSource, Pod, PodSpec, ResourceRequirements, Volume
from kube.kubelet.node.storage_limits import PodDiskUsage, describe_exceeded_storage_limit, has_storage_limits

MIB = 2**20


def pod(*limits, size=None):
    """With a container for each limit."""
    containers = tuple(
        Container(
            name=f"c{number}",
            resources=ResourceRequirements(limits={"ephemeral-storage": limit} if limit else {}),
        )
        for number, limit in enumerate(limits)
    )
    volume = Volume(name="cache", empty_dir=EmptyDirVolumeSource(size_limit=size))
    return Pod(spec=PodSpec(containers=containers, volumes=(volume,)))


@pytest.mark.parametrize(
    ("wanted", "volumes", "containers", "fault"),
    [
        (pod("10Mi"), {"cache": 5 * MIB}, {"c0": 5 * MIB}, ""),
        (
            pod(None, size="10Mi"),
            {"cache": 11 * MIB},
            {},
            'Usage of EmptyDir volume "cache" exceeds the limit "10Mi". ',
        ),
        (
            pod("10Mi", "5Mi"),
            {"cache": 6 * MIB},
            {"c0": 5 * MIB, "c1": 5 * MIB},
            "Pod ephemeral local storage usage exceeds the total limit of containers 15Mi. ",
        ),
        (
            pod("10Mi", "5Mi"),
            {},
            {"c0": MIB, "c1": 6 * MIB},
            'Container c1 exceeded its local ephemeral storage limit "5Mi". ',
        ),
    ],
)
def test_limits_of_volumes_pods_and_containers(wanted, volumes, containers, fault):
    assert has_storage_limits(wanted)
    assert describe_exceeded_storage_limit(wanted, PodDiskUsage(volumes, containers)) == fault


def test_pods_without_limits_are_not_measured():
    assert not has_storage_limits(pod(None))


def test_a_sidecar_has_its_own_limit():
    sidecar, main = pod("5Mi", "100Mi").spec.containers
    spec = PodSpec(init_containers=(replace(sidecar, restart_policy="Always"),), containers=(main,))
    fault = describe_exceeded_storage_limit(Pod(spec=spec), PodDiskUsage({}, {"c0": 6 * MIB}))
    assert fault == 'Container c0 exceeded its local ephemeral storage limit "5Mi". '
