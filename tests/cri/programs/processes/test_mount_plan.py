"""Which volumes are mounted at their paths. These tests only plan, and mount nothing."""

import pytest

from kube import ImageRule
from kube.api.types.core_v1 import Container, Pod, PodSpec, VolumeMount
from kube.cri.interface import ContainerConfig, Mount
from kube.cri.programs.processes.launcher import group_missing_paths
from kube.cri.programs.processes.mount_namespaces import MountPlanner
from kube.cri.programs.processes.mount_plan import MountPlan, list_volumes
from kube.cri.programs.rule_mounts import is_within
from tests.platforms import needs

pytestmark = needs.namespaces


@pytest.fixture
def volume(tmp_path):
    (tmp_path / "volume").mkdir()
    return str(tmp_path / "volume")


@pytest.fixture
def work(tmp_path):
    (tmp_path / "work").mkdir()
    return str(tmp_path / "work")


def build_plan(*mounts, **fields):
    rule = ImageRule(image="web", host_image=True, **fields)
    return MountPlan(rule, ContainerConfig("main", "web", "", mounts=mounts), "")


def list_targets(plan):
    return plan.prepare_arguments()[1::3]


def test_the_file_for_the_termination_message_is_not_a_volume():
    data, message = Mount("/data", "/host/data"), Mount("/dev/termination-log", "/host/main.0.message")
    assert list_volumes(ContainerConfig("main", "web", "", mounts=(data, message))) == [data]


def test_a_host_path_at_its_own_path_is_mounted_only_to_make_it_read_only(volume):
    assert list_targets(build_plan(Mount(volume, volume))) == []
    assert list_targets(build_plan(Mount(volume, volume, readonly=True))) == [volume]


def test_only_mount_over_lets_a_volume_hide_the_working_directory(volume, work):
    assert list_targets(build_plan(Mount(work, volume), directory=work)) == []
    assert list_targets(build_plan(Mount(work, volume), directory=work, mount_over=[work])) == [work]


def test_a_refused_volume_beside_a_mounted_one_leaves_its_path_to_the_host(volume, work, tmp_path):
    data = str(tmp_path / "data")
    plan = build_plan(Mount(data, volume), Mount(work, volume), directory=work)
    assert list_targets(plan) == [data]
    assert [plan.locate(f"{each}/a") for each in (data, work)] == [f"{volume}/a", f"{work}/a"]


def test_a_volume_at_run_adds_no_mount_elsewhere(volume):
    plan = build_plan(Mount("/run", volume), mount_over=["/run"])
    plan.keep_reachable([])
    assert {is_within(each, "/run") for each in list_targets(plan)} == {True}


async def test_an_unsupported_volume_is_named_only_if_the_host_has_files_at_its_path(work, tmp_path):
    mounts = tuple(VolumeMount(name="nfs", mount_path=each) for each in (work, f"{tmp_path}/absent"))
    pod = Pod(spec=PodSpec(containers=(Container(name="main", volume_mounts=mounts),)))
    rule = ImageRule(image="web", host_image=True, mount_volumes=False)
    plan = await MountPlanner().plan(rule, ContainerConfig("main", "web", ""), pod, tmp_path)
    assert next(plan.describe_skipped()).startswith(f"No volume is mounted at {work}, because")


def test_only_missing_mount_points_need_a_copy_of_their_directory(tmp_path):
    (tmp_path / "present").mkdir()
    assert group_missing_paths([tmp_path / "present", tmp_path / "a/b"]) == {tmp_path: [tmp_path / "a/b"]}
