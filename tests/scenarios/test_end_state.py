"""What counts as unfinished at the end of a run, and what has lost its last node."""

import pytest

from kube import from_dict
from kube.scenarios.end_state import _count_fitting_pods, describe_unfinished, find_stranded
from tests.scenarios.questions.dumps import TAINT, container, deployment, job, node, stored, zonal_volume


@pytest.mark.parametrize(
    ("kind", "spec", "updated", "outdated"),
    [
        ("Deployment", {}, 3, 7),
        ("Deployment", {}, 9, 1),
        ("Deployment", {}, 10, 0),
        ("Deployment", {"paused": True}, 3, 0),
        ("DaemonSet", {"updateStrategy": {"type": "RollingUpdate"}}, 3, 7),
        ("DaemonSet", {"updateStrategy": {"type": "OnDelete"}}, 3, 0),
        ("StatefulSet", {}, 3, 7),
        ("StatefulSet", {"updateStrategy": {"rollingUpdate": {"partition": 3}}}, 1, 6),
        ("StatefulSet", {"updateStrategy": {"rollingUpdate": {"partition": 9}}}, 3, 0),
    ],
)
def test_a_rollout_is_unfinished_while_it_has_pods_to_replace(kind, spec, updated, outdated):
    status = {"replicas": 10, "updatedReplicas": updated}
    if kind == "DaemonSet":
        status = {"currentNumberScheduled": 10, "updatedNumberScheduled": updated}
    found = describe_unfinished(from_dict(stored("apps/v1", kind, "web", spec=spec, status=status)), ())
    assert found == (f"its rollout has not replaced {outdated} of its pods" if outdated else "")


@pytest.mark.parametrize(
    ("spec", "status", "placed", "expected"),
    [
        ({}, {}, (), "it never started"),
        ({"parallelism": 1, "completions": 1}, {}, (), "it never started"),
        ({}, {}, ("Job-a",), ""),
        ({"suspend": True}, {}, (), ""),
        ({"parallelism": 0}, {}, (), ""),
        ({"completions": 0}, {}, (), ""),
        ({}, {"succeeded": 1}, (), ""),
        ({}, {"failed": 1}, (), ""),
        ({}, {"conditions": [{"type": "Failed", "status": "True"}]}, (), "it failed"),
    ],
)
def test_a_job_is_unfinished_if_it_failed_or_never_got_a_node(spec, status, placed, expected):
    assert (
        describe_unfinished(from_dict(stored("batch/v1", "Job", "a", spec=spec, status=status)), placed)
        == expected
    )


CORDON = {**TAINT, "key": "node.kubernetes.io/unschedulable"}
IDLE = deployment("idle", [], 4000)[0]
LARGE = {**container("main", 0), "resources": {"limits": {"memory": "2Gi"}}}


@pytest.mark.parametrize(
    ("obj", "left", "is_stranded"),
    [
        (IDLE, {}, False),
        (IDLE, {"taints": [TAINT]}, True),
        (IDLE, {"taints": [{**TAINT, "key": "gpu"}]}, True),
        (IDLE, {"taints": [CORDON], "unschedulable": True}, True),
        (IDLE, {"taints": [CORDON]}, False),
        (deployment("huge", [], 4001)[0], {"taints": [TAINT]}, False),
        (deployment("large", [], containers=[LARGE])[0], {"memory": "1Gi"}, True),
        (deployment("pinned", [], nodeName="a1")[0], {}, True),
        (deployment("running", ["a1"])[0], {"taints": [TAINT]}, False),
        (job("suspended", "", 1, suspend=True)[0], {"taints": [TAINT]}, True),
        (job("running", "", 1)[0], {"taints": [TAINT]}, False),
        (zonal_volume("data", "a")[0], {}, True),
        (zonal_volume("data", "b")[0], {}, False),
        (stored("v1", "PersistentVolume", "anywhere", spec={"claimRef": {"name": "data"}}), {}, False),
    ],
)
def test_what_has_no_pod_is_stranded_if_only_a_removed_node_suited_it(obj, left, is_stranded):
    assert (
        any(
            find_stranded(
                [from_dict(obj)], [from_dict(node("a1", "a"))], [from_dict(node("b1", "b", **left))]
            )
        )
        == is_stranded
    )


@pytest.mark.parametrize(("completions", "expected"), [(1, 1), (3, 3), (None, 4)])
def test_a_cron_job_needs_room_for_no_more_pods_than_its_completions(completions, expected):
    template = {"spec": {"containers": [{"name": "main", "image": "web"}]}}
    job_spec = {"parallelism": 4, "completions": completions, "template": template}
    cron_job = from_dict(
        stored("batch/v1", "CronJob", "a", spec={"schedule": "* * * * *", "jobTemplate": {"spec": job_spec}})
    )
    assert list(_count_fitting_pods([cron_job], [from_dict(node("a", "east"))], []).values()) == [expected]
