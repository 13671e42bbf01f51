"""The rule for "ready" agrees with kubectl, for typed objects and for their JSON."""

import json

import pytest

from kube.api.readiness import is_ready, iter_state_names, needs_attention, parse_goal
from kube.apimachinery import serializer
from kube.sdk.waits import WaitCondition
from kube.testing import KubeServer
from tests.bench.manifests import deployment, obj, page_crd
from tests.e2e.harness import Kubectl, first_kubectl

REPLICAS = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 3)
DAEMONS = dict.fromkeys(("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"), 3)
CANARY = {"updateStrategy": {"rollingUpdate": {"partition": 2}}}
ROLLOUTS = [
    ("Deployment", {}, REPLICAS, True),
    ("Deployment", {}, REPLICAS | {"observedGeneration": 0}, False),
    ("Deployment", {}, REPLICAS | {"updatedReplicas": 2}, False),
    ("Deployment", {}, REPLICAS | {"replicas": 4}, False),
    ("Deployment", {}, REPLICAS | {"availableReplicas": 2}, False),
    ("StatefulSet", {}, REPLICAS, True),
    ("StatefulSet", {}, REPLICAS | {"updatedReplicas": 1}, False),
    ("StatefulSet", CANARY, REPLICAS | {"updatedReplicas": 1}, True),
    ("StatefulSet", CANARY, REPLICAS | {"updatedReplicas": 0}, False),
    ("DaemonSet", {}, DAEMONS, True),
    ("DaemonSet", {}, DAEMONS | {"updatedNumberScheduled": 2}, False),
    ("DaemonSet", {}, DAEMONS | {"numberAvailable": 2}, False),
]
STATUS = {
    "phase": "Running",
    "size": 3,
    "done": False,
    "conditions": [
        {"type": "Ready", "status": "True"},
        {"type": "example.com/Full", "status": "False"},
        {"type": "Old", "status": "True", "observedGeneration": 1},
    ],
}
SPELLINGS = {
    "condition=ready": True,
    "condition=Ready=false": False,
    "condition=example.com/Full=false": True,
    "condition=Old": False,
    "condition=Absent=False": False,
    "jsonpath={.status.phase}=Running": True,
    "jsonpath={.status.phase}=running": False,
    "jsonpath=.status.size=3": True,
    "jsonpath={.status.done}": True,
    "jsonpath={.status.done}='false'": True,
    "jsonpath={.status.absent}": False,
    'jsonpath={.status.conditions[?(@.type=="Ready")].status}=True': True,
    "delete": False,
}


@pytest.fixture
def server():
    with KubeServer(nodes=0, controllers=[]) as running:
        yield running


@pytest.mark.long
def test_a_rollout_is_complete_when_kubectl_says_so(server, tmp_path):
    kubectl = Kubectl(first_kubectl(), server.kubeconfig, tmp_path)
    for number, (kind, spec, status, expected) in enumerate(ROLLOUTS):
        tree = deployment(f"a{number}", 3) | {"kind": kind}
        tree["spec"] |= spec
        if kind == "DaemonSet":
            del tree["spec"]["replicas"]
        typed = server.client.patch(
            server.client.create(tree), {"status": {"observedGeneration": 1} | status}, subresource="status"
        )
        said = kubectl("rollout", "status", f"{kind}/a{number}", "--watch=false")
        stored = json.loads(serializer.encode(typed))
        assert is_ready(typed) == is_ready(stored) == ("waiting" not in said.lower()) == expected, said


@pytest.mark.long
def test_a_condition_is_met_when_kubectl_says_so(server, tmp_path):
    kubectl = Kubectl(first_kubectl(), server.kubeconfig, tmp_path)
    server.client.apply([page_crd(), obj("Page")])
    server.client.patch("page/web", {"spec": {"size": 3}})
    page = server.client.patch("page/web", {"status": STATUS}, subresource="status")
    theirs = {
        text: not kubectl.run("wait", "page/web", f"--for={text}", "--timeout=0").returncode
        for text in SPELLINGS
    }
    assert theirs == SPELLINGS
    assert theirs.pop("delete") is False
    with pytest.raises(TimeoutError):
        server.client.wait_for("page/web", "delete", timeout=0.2)
    assert {text: WaitCondition(text, None).is_met(page) for text in theirs} == theirs
    assert server.client.wait_for("page/web", "Running") == page
    server.client.delete(page)
    assert server.client.wait_for("page/web", "delete") is None


@pytest.mark.parametrize(
    "text", ["Running", "Ready", "example.com/Full=False", "status.done=false", ".status.size=3"]
)
def test_our_own_spellings_ignore_the_status_of_an_older_generation(text):
    pages = [
        obj("Page", metadata={"generation": each}, status=STATUS | {"observedGeneration": 1})
        for each in (1, 2)
    ]
    assert list(map(parse_goal(text).is_met, pages)) == [True, False]


@pytest.mark.parametrize(
    "text",
    [
        "",
        "delete",
        "condition=",
        "Ready=yes",
        "status.state",
        "jsonpath=",
        "jsonpath={.a}=",
        "jsonpath={.a[}=1",
    ],
)
def test_a_malformed_condition_is_refused(text):
    with pytest.raises(ValueError, match=r"is written|never ready|not a JSONPath"):
        parse_goal(text)


def with_condition(kind, name, status):
    return obj(kind, status={"conditions": [{"type": name, "status": status}]})


@pytest.mark.parametrize(
    ("text", "is_met"),
    [
        ("create", True),
        ("condition=data.synced=False", True),
        ("jsonpath={.status}", True),
        ("status.absent=1", False),
    ],
)
def test_a_goal_can_ask_for_existence_or_for_a_condition_that_looks_like_a_path(text, is_met):
    assert parse_goal(text).is_met(with_condition("Page", "data.synced", "False")) == is_met


@pytest.mark.parametrize("path", ["status.conditions", "status.conditions[*].type"])
def test_only_a_single_value_can_be_compared(path):
    with pytest.raises(ValueError, match="must select one"):
        parse_goal(f"{path}=Ready").is_met(obj("Page", status=STATUS))


@pytest.mark.parametrize(
    ("tree", "ready", "is_suspect"),
    [
        (with_condition("Page", "Ready", "True"), True, False),
        (with_condition("Page", "Ready", "False"), False, True),
        (with_condition("Page", "Degraded", "False"), False, False),
        (with_condition("Job", "Complete", "True"), True, False),
        (
            obj("ReplicaSet", spec={"replicas": 1}, status={"replicas": 1, "availableReplicas": 1}),
            True,
            False,
        ),
        (obj("Secret", metadata={"deletionTimestamp": "now"}), True, True),
    ],
)
def test_each_kind_has_its_rule_for_readiness_and_for_problems(tree, ready, is_suspect):
    is_custom = tree["kind"] == "Page"
    assert (is_ready(tree, is_custom=is_custom), needs_attention(tree, is_custom=is_custom)) == (
        ready,
        is_suspect,
    )


def test_a_kind_without_a_rule_has_only_its_conditions():
    service = with_condition("Service", "Ready", "True")
    assert list(iter_state_names(service)) == ["Ready"]
    with pytest.raises(ValueError, match="no rule for when a Service is ready"):
        is_ready(service)
