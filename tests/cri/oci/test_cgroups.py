"""Control groups of version 1 and 2, from files as the kernel's documentation describes them."""

import pytest

from kube.cri.images.image_root import ImageConfig
from kube.cri.interface import ContainerConfig
from kube.cri.linux import LinuxContainerResources, LinuxContainerUser
from kube.cri.oci import cgroups
from kube.cri.oci.spec import OciSpecNodeInputs, build_runtime_spec
from kube.cri.stats import CpuUsage, DiskIo, PsiData, PsiStats, SwapUsage
from kube.kubelet.containers.cgroups import CgroupManager

V1 = {
    "cpuacct/pod/c/cpuacct.usage": "2500000000",
    "memory/pod/c/memory.usage_in_bytes": "9000",
    "memory/pod/c/memory.limit_in_bytes": "10000",
    "memory/pod/c/memory.memsw.usage_in_bytes": "9500",
    "memory/pod/c/memory.memsw.limit_in_bytes": "11500",
    "memory/pod/c/memory.stat": "rss 1\ntotal_inactive_file 4000\ntotal_rss 3000\ntotal_pgfault 7\ntotal_pgmajfault 2\n"
    "total_cache 5000",
    "blkio/pod/c/blkio.throttle.io_serviced_recursive": "0:0 Read 3\n0:0 Write 4\n0:0 Total 7\nTotal 7",
    "blkio/pod/c/blkio.throttle.io_service_bytes_recursive": "0:0 Read 30\n0:0 Write 40\n0:0 Total 70\nTotal 70",
    "cpu/pod/c/cpu.stat": "nr_periods 9\nnr_throttled 3\nthrottled_time 4000000",
    "memory/pod/c/memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 1",
}
V2 = {
    "cgroup.controllers": "cpuset cpu io memory pids",
    "pod/c/cpu.stat": "usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\n"
    "nr_periods 9\nnr_throttled 3\nthrottled_usec 4000",
    "pod/c/io.stat": "0:0 rbytes=30 wbytes=40 rios=3 wios=4 dbytes=0 dios=0",
    "pod/c/memory.current": "9000",
    "pod/c/memory.max": "10000",
    "pod/c/memory.swap.current": "500",
    "pod/c/memory.swap.max": "1500",
    "pod/c/memory.stat": "anon 3000\nfile 5000\ninactive_file 4000\npgfault 7\npgmajfault 2",
    "pod/c/memory.events": "low 0\nhigh 0\nmax 5\noom 1\noom_kill 1\noom_group_kill 0",
}


@pytest.mark.parametrize("files", [V1, V2], ids=["v1", "v2"])
def test_cgroup_v1_and_v2_report_the_same_values(tmp_path, monkeypatch, files):
    for name, content in files.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{content}\n")
    monkeypatch.setattr("kube.cri.host.cgroups.ROOT", tmp_path)
    assert cgroups.count_oom_kills("/pod/c") == 1
    assert cgroups.cpu_usage("/pod/c", 1.0) == CpuUsage(1.0, 2_500_000_000, None, 9, 3, 4_000_000)
    usage = cgroups.read_memory_usage("/pod/c", 1.0)
    assert (usage.working_set_bytes, usage.available_bytes, usage.rss_bytes) == (5000, 5000, 3000)
    assert (usage.page_faults, usage.major_page_faults, usage.cache_bytes) == (7, 2, 5000)
    assert cgroups.swap_usage("/pod/c", 1.0) == SwapUsage(1.0, 1000, 500)
    assert cgroups.read_disk_io_counters("/pod/c") == (DiskIo("0:0", 3, 4, 30, 40),)


def test_cgroup_v2_reports_pressure_stall_times(tmp_path, monkeypatch):
    (tmp_path / "cgroup.controllers").touch()
    (tmp_path / "c").mkdir()
    (tmp_path / "c/io.pressure").write_text(
        "some avg10=1.50 avg60=0.20 avg300=0.00 total=7\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=2\n"
    )
    monkeypatch.setattr("kube.cri.host.cgroups.ROOT", tmp_path)
    expected = PsiStats(full=PsiData(2, 0.0, 0.0, 0.0), some=PsiData(7, 1.5, 0.2, 0.0))
    assert cgroups.read_cgroup_pressure("/c") == {"io": expected}


def test_without_a_limit_nothing_is_available(tmp_path, monkeypatch):
    (tmp_path / "c").mkdir()
    for name, content in {"cgroup.controllers": "", "c/memory.max": "max", "c/memory.current": "5"}.items():
        (tmp_path / name).write_text(content)
    monkeypatch.setattr("kube.cri.host.cgroups.ROOT", tmp_path)
    assert cgroups.read_memory_usage("/c", 1.0).available_bytes is None


@pytest.mark.parametrize(
    ("shares", "weight"), [(0, 1), (2, 1), (102, 4), (1024, 39), (26_214, 1000), (262_144, 10_000)]
)
def test_a_pods_group_of_version_2(tmp_path, shares, weight):
    """The weights are those of the kubelet, and the files those of the kernel."""
    (tmp_path / "cgroup.controllers").write_text("cpu memory pids")
    limits = LinuxContainerResources(
        cpu_shares=shares, cpu_quota=50_000, cpu_period=100_000, memory_limit_in_bytes=1 << 20
    )
    CgroupManager(tmp_path).create("/kubepods/pod1", limits)
    written = {
        name: (tmp_path / "kubepods/pod1" / name).read_text()
        for name in ("cpu.weight", "cpu.max", "memory.max")
    }
    assert written == {"cpu.weight": str(weight), "cpu.max": "50000 100000", "memory.max": str(1 << 20)}
    assert (tmp_path / "kubepods/cgroup.subtree_control").exists()
    CgroupManager(tmp_path).create("/kubepods/pod1", LinuxContainerResources())
    assert (tmp_path / "kubepods/pod1/cpu.max").read_text() == "max 100000"
    assert (tmp_path / "kubepods/pod1/memory.max").read_text() == "max"


def test_a_container_of_version_2_has_a_namespace_for_its_groups_and_dies_as_a_whole():
    place = OciSpecNodeInputs(hostname="h", rootfs="r", namespaces={}, cgroup="/c", is_unified=True)
    config = ContainerConfig("c", "i", "i", command=("true",))
    linux = build_runtime_spec(config, ImageConfig(), LinuxContainerUser(0, 0), place)["linux"]
    assert {"type": "cgroup"} in linux["namespaces"]
    assert linux["resources"]["unified"] == {"memory.oom.group": "1"}
