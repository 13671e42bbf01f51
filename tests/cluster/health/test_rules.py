"""How a single pod or object is judged by its spec and status."""

from math import inf

import pytest

from kube.api.types.apps_v1 import Deployment, StatefulSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import to_seconds
from kube.cluster.health import rules
from tests.cluster.harness import build


def at(second):
    return f"2027-01-01T00:00:{second:02}Z"


START, NOW = to_seconds(at(0)), to_seconds(at(30))


def build_exit(code, second):
    return {"terminated": {"exitCode": code, "startedAt": at(second), "finishedAt": at(second + 1)}}


@pytest.mark.parametrize(("code", "is_troubled"), [(0, False), (1, True)])
def test_a_restarted_container_that_has_exited_is_troubled_unless_it_succeeded(code, is_troubled):
    status = {"name": "a", "restartCount": 2, "lastState": build_exit(1, 5), "state": build_exit(code, 25)}
    pod = build(Pod, "a", status={"containerStatuses": [status]})
    assert (rules.find_container_trouble(pod, NOW, START) is not None) is is_troubled


@pytest.mark.parametrize(
    ("state", "is_lost"), [({"running": {"startedAt": at(1)}}, True), ({"waiting": {}}, False)]
)
def test_only_a_pod_with_a_running_container_has_lost_its_readiness(state, is_lost):
    conditions = [
        {"type": "Initialized", "status": "True", "lastTransitionTime": at(0)},
        {"type": "Ready", "status": "False", "lastTransitionTime": at(20)},
    ]
    status = {"conditions": conditions, "containerStatuses": [{"name": "a", "state": state}]}
    assert rules.has_lost_readiness(build(Pod, "a", status=status), NOW) is is_lost


@pytest.mark.parametrize(
    ("kind", "spec", "policy", "seconds"),
    [
        (Deployment, {"progressDeadlineSeconds": 900}, "Always", 900),
        (StatefulSet, {}, "Always", 600),
        (Job, {}, "Never", inf),
    ],
)
def test_the_start_deadline_of_a_pod_depends_on_its_workload(kind, spec, policy, seconds):
    pod = build(Pod, "a", spec={"restartPolicy": policy})
    assert rules.compute_start_deadline(pod, build(kind, "a", spec=spec)) == seconds


@pytest.mark.parametrize(("is_optional", "required"), [(False, [("ConfigMap", "settings")]), (True, [])])
def test_a_mounted_config_map_is_required_unless_it_is_optional(is_optional, required):
    spec = {
        "containers": [{"name": "a", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}],
        "volumes": [{"name": "v", "configMap": {"name": "settings", "optional": is_optional}}],
    }
    assert list(rules.iter_required_objects(build(Pod, "a", spec=spec))) == required
