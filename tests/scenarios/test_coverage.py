"""Which differences between a dump and its copy matter, and what the model lacks for a pod."""

import pytest

from kube import from_dict
from kube.apimachinery.time import to_seconds
from kube.scenarios import comparison
from kube.scenarios.coverage import Coverage, find_dump_omissions, find_pending_scale_ups
from tests.scenarios.questions.dumps import (
    COMPLETE,
    TAINT,
    cloud_storage,
    container,
    deployment,
    listed,
    mounting,
    node,
    owned_by,
    pod,
    simulator,
    stored,
)
from tests.scenarios.questions.test_comparison import autoscaler, changed, restarted

SPEC = {"containers": [container("main", 500)]}
NODE = node("a1", "a")


@pytest.mark.parametrize(
    ("dumped", "lost"),
    [
        (node("a1", "a", taints=[TAINT]), ["the taint special"]),
        (node("a1", "a", unschedulable=True), ["unschedulable"]),
        (node("a1", "a", {"disk": "ssd"}), ["the label disk"]),
        (node("a1", "a", memory="1Gi"), ["allocatable memory"]),
        (node("a1", "a", memory="16384Mi"), []),
        *(
            (
                *changed([NODE], "status", conditions=[{"type": "Ready", "status": each}]),
                ["the condition Ready"],
            )
            for each in ("False", "Unknown")
        ),
    ],
)
def test_what_a_node_loses_in_the_copy_is_named(dumped, lost):
    assert list(comparison.compare_nodes(from_dict(dumped), from_dict(NODE))) == lost


@pytest.mark.parametrize(
    ("fields", "differences"),
    [
        ({"priority": 5}, {"priorityClassName"}),
        ({"preemptionPolicy": "Never"}, {"priorityClassName"}),
        ({"preemptionPolicy": "PreemptLowerPriority", "hostname": "x"}, set()),
        ({"tolerations": [TAINT]}, {"tolerations"}),
        ({"tolerations": [{"key": "node.kubernetes.io/memory-pressure"}]}, set()),
        (mounting("data"), {"volumes"}),
        ({"volumes": [{"name": "a", "secret": {"secretName": "a"}}]}, set()),
        ({"containers": [{**container("main", 500), "ports": [{"containerPort": 80}]}]}, set()),
        (
            {"containers": [{**container("main", 9), "ports": [{"hostPort": 80}]}]},
            {"ports of main", "resources of main"},
        ),
    ],
)
def test_a_replacement_differs_only_by_what_can_affect_its_place(fields, differences):
    old = from_dict(pod("a", "a1", SPEC)).spec
    new = from_dict(pod("b", "b1", SPEC | fields)).spec
    assert comparison.compare_pod_specs(old, new) == comparison.compare_pod_specs(new, old) == differences


@pytest.mark.parametrize(
    ("restarts", "ago", "is_problem"),
    [(3, 3599, True), (3, 3600, False), (3, 3601, False), (2, 1, False), (1, 1, False)],
)
def test_a_third_restart_is_a_problem_for_an_hour(restarts, ago, is_problem):
    at = "2026-01-01T00:00:00Z"
    dumped = restarted(at)[-1]
    dumped["status"]["containerStatuses"][0]["restartCount"] = restarts
    assert any(comparison.iter_pod_problems(from_dict(dumped), to_seconds(at) + ago)) == is_problem


@pytest.mark.parametrize(
    ("path", "kind", "is_unproven"),
    [
        ("/data", "Directory", True),
        ("/data", "DirectoryOrCreate", False),
        ("/data", "", False),
        ("/", "Directory", False),
        ("/etc", "Directory", False),
    ],
)
def test_a_host_path_is_unproven_if_it_must_exist_and_not_every_node_has_it(path, kind, is_unproven):
    spec = from_dict(
        pod("a", "a1", SPEC | {"volumes": [{"name": "v", "hostPath": {"path": path, "type": kind}}]})
    ).spec
    assert any(comparison.iter_unproven_node_files(spec, from_dict(NODE))) == is_unproven


@pytest.mark.parametrize(
    ("image", "policy", "is_unproven"),
    [
        ("host:5000/app", "Never", False),
        ("host:5000/app:latest", "Never", False),
        ("app", "Never", True),
        ("app", "Always", False),
    ],
)
def test_an_image_that_is_never_pulled_must_be_on_the_node(image, policy, is_unproven):
    spec = from_dict(
        pod("a", "a1", {"containers": [{"name": "a", "image": image, "imagePullPolicy": policy}]})
    ).spec
    (holder,) = changed([NODE], "status", images=[{"names": ["host:5000/app:latest"]}])
    assert any(comparison.iter_unproven_node_files(spec, from_dict(holder))) == is_unproven


FAST, DRIVERS = cloud_storage(["a1"], 9)
CLAIM = stored("v1", "PersistentVolumeClaim", "data", spec={"storageClassName": "fast"})
TRACKING = stored(
    "storage.k8s.io/v1", "CSIDriver", FAST["provisioner"], {"namespace": ""}, spec={"storageCapacity": True}
)


@pytest.mark.parametrize(
    ("spec", "objects", "expected"),
    [
        ({"containers": [{"name": "a", "resources": {"requests": {"memory": "1Gi"}}}]}, [], ""),
        ({"readinessGates": [{"conditionType": "a"}]}, [], "gates"),
        ({"schedulingGates": [{"name": "a"}]}, [], "gates"),
        ({"schedulerName": "volcano"}, [], "volcano"),
        ({"resourceClaims": [{"name": "gpu"}]}, [CLAIM, FAST], "devices"),
        ({"resourceClaims": [{"name": "gpu"}]}, [stored("resource.k8s.io/v1", "ResourceSlice", "a1")], ""),
        (mounting("data"), [], "the dump lacks the PVC data"),
        (mounting("data"), changed([CLAIM], "spec", volumeName="x"), "the dump lacks the PersistentVolume x"),
        (mounting("data"), [CLAIM], "the dump lacks the StorageClass of a PVC"),
        (mounting("data"), [CLAIM, FAST], "no CSINode has the driver disk.example.com"),
        (mounting("data"), [CLAIM, FAST | {"provisioner": "kubernetes.io/no-provisioner"}], ""),
        (mounting("data"), [CLAIM, FAST, DRIVERS], ""),
        (
            mounting("data"),
            [CLAIM, FAST | {"volumeBindingMode": "Immediate"}, DRIVERS],
            "the driver of fast chooses the zone",
        ),
        (mounting("data"), [CLAIM, FAST, DRIVERS, TRACKING], "the capacity of fast is not used up"),
    ],
)
def test_what_the_model_lacks_to_create_a_pod_is_named(spec, objects, expected, tmp_path):
    coverage = Coverage(simulator(tmp_path, [NODE]).origin, list(map(from_dict, objects)), (), str, ())
    found = coverage.find_omissions(from_dict(pod("a", "", SPEC | spec)))
    assert ", ".join(each.detail or each.reason for each in found) == expected


def test_the_pod_of_a_custom_resource_lacks_its_operator():
    operated = from_dict(pod("a", "", SPEC, owned_by("Database", "db", "example.com/v1")))
    assert list(Coverage(None, (), None, str, ()).find_omissions(operated)) == [("operator", "")]


@pytest.mark.parametrize(
    ("proven", "used", "selector", "expected"),
    [
        ("amd64", "amd64 arm64", {}, ["arm64"]),
        ("amd64", "arm64", {}, ["arm64"]),
        ("amd64", "arm64", {"kubernetes.io/arch": "arm64"}, []),
        ("amd64 arm64", "arm64", {}, []),
        ("", "arm64", {}, []),
        ("", "amd64 arm64", {}, ["amd64, arm64"]),
    ],
)
def test_a_platform_is_proven_by_a_running_pod_or_a_selector(proven, used, selector, expected, tmp_path):
    nodes = [node(each, "a", {"kubernetes.io/arch": each}) for each in ("amd64", "arm64")]
    origin = simulator(tmp_path, [*nodes, *deployment("web", proven.split())]).origin
    coverage = Coverage(origin, (), None, lambda _: "web", ())
    for each in nodes:
        coverage.on_node_change(0, None, from_dict(each))
    found = coverage.compare_platforms(
        from_dict(pod("a", "", SPEC | {"nodeSelector": selector})), used.split()
    )
    assert [each.detail for each in found] == expected


@pytest.mark.parametrize(("replicas", "is_pending"), [(0, False), (1, True), (2, False), (3, False)])
def test_an_autoscaler_would_raise_a_running_workload_to_its_minimum(replicas, is_pending, tmp_path):
    origin = simulator(tmp_path, [NODE, *deployment("web", ["a1"] * replicas), autoscaler("web", 2)]).origin
    assert any(find_pending_scale_ups(origin, ())) == is_pending
    assert not any(find_pending_scale_ups(origin, ["deployment/web"]))


@pytest.mark.parametrize(
    ("objects", "pods", "expected"),
    [
        ([NODE], 0, ["it has no pods", "0 of 2"]),
        ([NODE], 1, ["1 of 2"]),
        ([NODE], 2, []),
        ([NODE], 3, []),
        ([NODE, listed("Pod", count=2)], 1, []),
        ([node("b1", "b")], 2, ["missing-nodes"]),
    ],
)
def test_a_dump_that_lacks_pods_or_their_nodes_is_noticed(objects, pods, expected, tmp_path):
    web = deployment("web", ["a1", "a1"])
    origin = simulator(tmp_path, [COMPLETE, *objects, *web]).origin
    found = find_dump_omissions(origin, [(from_dict(web[-1]), "deployment/web")] * pods)
    assert [each.detail or each.reason for _, each in found] == expected
