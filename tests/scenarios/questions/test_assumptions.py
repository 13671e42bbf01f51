"""A yes names its assumptions, and is not given where the dump contradicts them."""

import json

import pytest

from kube.scenarios.inputs.masking import Masker
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.reporting.unchecked import describe_assumptions
from tests.scenarios.objects import workload
from tests.scenarios.questions.dumps import (
    TAINT,
    container,
    deployment,
    listed,
    node,
    pod,
    simulator,
    stored,
)
from tests.scenarios.questions.test_admission import policy, webhook
from tests.scenarios.questions.test_comparison import BASE, WEB
from tests.scenarios.questions.test_omissions import reasons
from tests.scenarios.questions.test_questions import Dumped

pytestmark = pytest.mark.long

SERVER = {"clientConfig": {"service": {"namespace": "default", "name": "guard"}}}
SERVICE = stored("v1", "Service", "guard", spec={"selector": {"app": "guard"}, "ports": [{"port": 443}]})
NEEDS_SECRET = {"containers": [container("main", 100) | {"envFrom": [{"secretRef": {"name": "db"}}]}]}
SCALING = [
    {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["deployments/scale"]}
]


def test_a_yes_names_the_webhooks_and_secrets_of_its_dump(tmp_path):
    objects = [*BASE, *deployment("web", ["a1"], **NEEDS_SECRET), webhook("pods")]
    answer = find_fewest_nodes(simulator(tmp_path, objects))
    heading, _, secrets, webhooks = describe_assumptions(answer.outcome, answer.assumptions)
    assert answer.outcome == "holds"
    assert "capacity and placement" in heading
    assert secrets.endswith("secret/db")
    assert webhooks.endswith("validatingwebhookconfiguration/guard")


CLUSTERS = {
    "two servers": ([webhook("pods", **SERVER), SERVICE, *deployment("guard", ["a1", "b1"])], ""),
    "one server": ([webhook("pods", **SERVER), SERVICE, *deployment("guard", ["a1"])], "its only server"),
    "no server": ([webhook("pods", **SERVER), SERVICE], "no ready server"),
    "no Service": ([webhook("pods", **SERVER), listed("Service")], "no ready server"),
    "no server for bindings": ([webhook("pods/binding", **SERVER), SERVICE], "no ready server"),
    "no such port": (
        [
            webhook("pods", clientConfig={"service": SERVER["clientConfig"]["service"] | {"port": 9}}),
            SERVICE,
            *deployment("guard", ["a1", "b1"]),
        ],
        "no ready server",
    ),
    "failures are ignored": ([webhook("pods", **SERVER, failurePolicy="Ignore"), SERVICE], ""),
    "no parameters": (policy(paramKind={"apiVersion": "v1", "kind": "ConfigMap"}), "checks new pods"),
    "masked values": (
        [
            *policy(validations=[{"expression": "!has(object.spec.containers[0].env)"}]),
            *deployment("api", ["a1"], containers=[container("main", 1) | {"args": ["masked-value-3"]}]),
        ],
        "checks new pods",
    ),
}


@pytest.mark.parametrize(("objects", "cause"), CLUSTERS.values(), ids=CLUSTERS)
def test_pods_move_only_if_admission_may_let_them(objects, cause, tmp_path):
    answer = find_fewest_nodes(simulator(tmp_path, [*BASE, *WEB, *objects]))
    assert answer.outcome == ("unchecked" if cause else "holds")
    assert cause in " ".join(answer.reasons)


def test_a_secret_that_another_pod_reports_missing_is_not_assumed(tmp_path):
    waiting = {"reason": "CreateContainerConfigError", "message": 'secret "db" not found'}
    status = {"phase": "Pending", "containerStatuses": [{"name": "main", "state": {"waiting": waiting}}]}
    objects = [
        *BASE,
        *deployment("web", ["a1"], **NEEDS_SECRET),
        pod("other", "b1", NEEDS_SECRET) | {"status": status},
    ]
    assert "absent-object" in reasons(compute_headroom(simulator(tmp_path, objects), "deployment/web"))


def test_an_image_that_another_pod_cannot_pull_is_not_assumed(tmp_path):
    spec = {"containers": [container("main", 100) | {"image": "gone:1"}]}
    waiting = {"name": "main", "image": "gone:1", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    other = pod("other", "b1", spec) | {"status": {"phase": "Pending", "containerStatuses": [waiting]}}
    objects = [*BASE, *deployment("web", ["a1"], **spec), other]
    assert "absent-object" in reasons(compute_headroom(simulator(tmp_path, objects), "deployment/web"))


def test_a_new_workload_names_only_the_secrets_that_it_needs(tmp_path):
    main = container("main", 100) | {"envFrom": [{"secretRef": {"name": "new"}}]}
    new = workload("new", 1, imagePullSecrets=[{"name": "registry"}])
    new["spec"]["template"]["spec"]["containers"] = [main]
    (tmp_path / "new.json").write_text(json.dumps(new))
    objects = [*BASE, *deployment("web", ["a1"], **NEEDS_SECRET)]
    answer = compute_headroom(simulator(tmp_path, objects), tmp_path / "new.json")
    assert answer.assumptions[1].endswith(": secret/new, secret/registry")


def test_a_refusal_that_a_replica_set_reports_gives_no_yes(tmp_path):
    web = deployment("web", ["a1"])
    refusal = {
        "type": "ReplicaFailure",
        "status": "True",
        "reason": "FailedCreate",
        "message": "failed calling webhook",
    }
    web[1]["status"] = {"conditions": [refusal]}
    assert reasons(find_fewest_nodes(simulator(tmp_path, [*BASE, *web]))) == {"admission"}


@pytest.mark.parametrize(
    "objects",
    [
        [webhook("", rules=SCALING)],
        [webhook("", rules=[SCALING[0] | {"resources": ["replicasets"]}])],
        policy(
            matchConstraints={"resourceRules": SCALING},
            validations=[{"expression": "object.spec.replicas < 5"}],
        ),
    ],
    ids=["webhook", "webhook for ReplicaSets", "policy"],
)
def test_more_replicas_are_unchecked_if_admission_may_limit_their_number(objects, tmp_path):
    assert reasons(compute_headroom(simulator(tmp_path, [*BASE, *WEB, *objects]), "deployment/web")) == {
        "admission"
    }


def test_the_last_node_of_a_daemon_set_stays(tmp_path):
    ingress = workload("ingress", None, nodeSelector={"edge": ""}, tolerations=[TAINT])["spec"]
    edges = [node(name, "a", {"edge": ""}, taints=[TAINT]) for name in ("edge1", "edge2")]
    answer = find_fewest_nodes(
        simulator(tmp_path, [*BASE, *WEB, *edges, stored("apps/v1", "DaemonSet", "ingress", spec=ingress)])
    )
    assert sum("the last node for daemonset/ingress" in each for each in answer.reasons) == 1


def test_a_dump_has_no_inline_password_and_its_pods_stay_as_they_are(tmp_path):
    main = container("main", 100) | {
        "command": ["app", "hunter1"],
        "args": ["--password=hunter2"],
        "env": [{"name": "PASSWORD", "value": "hunter3"}],
        "readinessProbe": {
            "httpGet": {"port": 80, "path": "/?hunter4", "httpHeaders": [{"name": "a", "value": "hunter5"}]}
        },
        "livenessProbe": {"grpc": {"port": 80, "service": "hunter8"}},
        "lifecycle": {"preStop": {"exec": {"command": ["hunter6"]}}},
    }
    objects = []
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        each = workload(kind.lower(), 1) | {"kind": kind}
        del each["spec"]["replicas"]
        each["spec"]["template"]["spec"]["containers"] = [main]
        each["spec"]["template"]["metadata"]["annotations"] = {"example.com/token": "hunter7"}
        each["metadata"]["annotations"] = {
            "kubectl.kubernetes.io/last-applied-configuration": json.dumps(main)
        }
        objects.append(each)
    trial = Dumped(tmp_path, *objects).simulator.run("idle", {"duration": 60})
    assert "hunter" not in (tmp_path / "dump.json").read_text()
    assert [(each.is_displaced, each.omissions) for each in trial.input_pods] == [(False, ())] * 6


def test_masking_keeps_what_the_model_reads():
    tree = pod(
        "a",
        "a1",
        {"containers": [{"name": "a", "command": ["sh", "-c"], "args": ["sleep 30; exit 1"]}]},
        {"labels": {"command": "a"}},
    )
    assert Masker().mask_object(tree, is_custom=False) == tree
    custom = stored(
        "example.com/v1", "Database", "a", spec={"replicas": 2, "selector": "a=b", "password": "hunter"}
    )
    masked = Masker().mask_object(custom, is_custom=True)
    assert masked["spec"].pop("password") != custom["spec"].pop("password")
    assert masked == custom


def test_a_policy_on_replicas_is_no_doubt_if_only_the_tried_number_fits(tmp_path):
    limit = policy(
        matchConstraints={"resourceRules": SCALING}, validations=[{"expression": "object.spec.replicas < 5"}]
    )
    objects = [*BASE[:2], *deployment("web", ["a1"], 2000), *limit]
    assert compute_headroom(simulator(tmp_path, objects), "deployment/web").outcome == "holds"
