"""What the real cluster's admission would refuse gives no yes, and is named as the cause."""

from pathlib import Path
from typing import Any

import pytest

from kube.scenarios.ledger import NOT_TRIED, EvidenceLedger, Omission
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.reporting.unchecked import describe_unchecked
from tests.scenarios.objects import workload
from tests.scenarios.questions.dumps import Tree, budget, deployment, listed, simulator, stored
from tests.scenarios.questions.test_comparison import BASE, WEB, autoscaler
from tests.scenarios.questions.test_omissions import reasons, survive
from tests.scenarios.questions.test_shortcuts import build_manifests, fit

pytestmark = pytest.mark.long

VERSION = "admissionregistration.k8s.io/v1"


def match_creation(resource: str) -> list[Tree]:
    return [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": [resource]}]


def webhook(resource: str, created: str = "2025-01-01T00:00:00Z", **more: Any) -> Tree:
    hook = {"name": "a.example.com", "rules": match_creation(resource), **more}
    return stored(
        VERSION, "ValidatingWebhookConfiguration", "guard", {"creationTimestamp": created}, webhooks=[hook]
    )


def policy(**more: Any) -> list[Tree]:
    spec = {
        "matchConstraints": {"resourceRules": match_creation("pods")},
        "validations": [{"expression": "false"}],
        **more,
    }
    return [
        stored(VERSION, "ValidatingAdmissionPolicy", "deny", spec=spec),
        stored(
            VERSION,
            "ValidatingAdmissionPolicyBinding",
            "deny",
            spec={"policyName": "deny", "validationActions": ["Deny"]},
        ),
    ]


def namespace(**meta: Any) -> Tree:
    return stored("v1", "Namespace", "default", meta)


def count_quota(name: str, used: int, most: int) -> Tree:
    hard = {"hard": {name: str(most)}}
    return stored("v1", "ResourceQuota", "q", spec=hard, status={**hard, "used": {name: str(used)}})


CLUSTERS = {
    "webhook for pods": ([webhook("pods")], "admission"),
    "webhook for the manifest": ([webhook("deployments")], "admission"),
    "webhook for other kinds": ([webhook("ingresses")], ""),
    "webhook for other pods": ([webhook("pods", objectSelector={"matchLabels": {"a": "b"}})], ""),
    "webhook for other namespaces": (
        [namespace(), webhook("pods", namespaceSelector={"matchLabels": {"a": "b"}})],
        "",
    ),
    "policy": (policy(), "no-room"),
    "policy with parameters": (policy(paramKind={"apiVersion": "v1", "kind": "ConfigMap"}), "admission"),
    "node selector": (
        [namespace(annotations={"scheduler.alpha.kubernetes.io/node-selector": "a=b"})],
        "admission",
    ),
    "empty node selector": ([namespace(annotations={"openshift.io/node-selector": ""})], ""),
    "quota full of unlisted objects": ([count_quota("count/secrets", 5, 5)], "admission"),
    "quota with room": ([count_quota("count/secrets", 4, 5)], ""),
    "refused prerequisite": ([count_quota("count/secrets", 0, 0), listed("Secret")], "admission"),
}


@pytest.mark.parametrize(("objects", "expected"), CLUSTERS.values(), ids=CLUSTERS)
def test_a_new_workload_fits_only_if_nothing_may_refuse_it(
    objects: list[Tree], expected: str, tmp_path: Path
) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "new"}}
    assert reasons(fit(tmp_path, [*BASE, *objects], [secret, workload("new")])) == set(expected.split())


def test_a_new_workload_needs_a_dump_that_has_listed_the_policies(tmp_path: Path) -> None:
    objects = [*BASE[1:], listed("LimitRange", "Namespace", "ResourceQuota")]
    assert reasons(fit(tmp_path, objects, [workload("new")])) == {"no-quotas"}


@pytest.mark.parametrize(
    ("hook", "outcome"),
    [
        (webhook("pods"), "holds"),
        (webhook("pods", "2026-01-02T00:00:00Z"), "unchecked"),
        (webhook("pods/eviction"), "unchecked"),
    ],
    ids=["older than the pods", "newer than the pods", "evictions"],
)
def test_a_webhook_is_harmless_only_if_the_dump_shows_its_effect(
    hook: Tree, outcome: str, tmp_path: Path
) -> None:
    assert find_fewest_nodes(simulator(tmp_path, [*BASE, *WEB, hook])).outcome == outcome


@pytest.mark.parametrize(
    ("obj", "spec", "cause"),
    [
        (listed("PriorityClass"), {"priorityClassName": "gone"}, "no PriorityClass with name gone"),
        (listed("RuntimeClass"), {"runtimeClassName": "gone"}, 'RuntimeClass "gone" not found'),
        (listed("ServiceAccount"), {"serviceAccountName": "gone"}, "service account default/gone"),
        (namespace(labels={"pod-security.kubernetes.io/enforce": "restricted"}), {}, "violates PodSecurity"),
    ],
    ids=["PriorityClass", "RuntimeClass", "ServiceAccount", "Pod Security"],
)
def test_a_drain_names_what_refuses_the_replacements(
    obj: Tree, spec: Tree, cause: str, tmp_path: Path
) -> None:
    answer = survive(tmp_path, [*BASE[:3], obj, *deployment("web", ["a1", "b1"], **spec), budget("web")])
    assert answer.outcome == "fails"
    assert cause in answer.reasons[0]


@pytest.mark.parametrize(
    ("manifests", "cause"),
    [
        ([workload("new", priorityClassName="hihg")], "no PriorityClass with name hihg"),
        (build_manifests("StatefulSet", 1, {}), "no StorageClass fast"),
    ],
    ids=["PriorityClass", "StorageClass"],
)
def test_nothing_fits_with_a_class_that_the_cluster_lacks(
    manifests: list[Tree], cause: str, tmp_path: Path
) -> None:
    answer = fit(tmp_path, [*BASE, listed("PriorityClass", "StorageClass", "PersistentVolume")], manifests)
    assert answer.outcome == "fails"
    assert cause in answer.reasons[0]


@pytest.mark.parametrize(("least", "outcome"), [(6, "holds"), (7, "fails")])
def test_a_file_asks_for_the_minimum_of_its_autoscaler(least: int, outcome: str, tmp_path: Path) -> None:
    answer = fit(tmp_path, BASE, [workload("new", None), autoscaler("new", least)])
    assert (answer.outcome, answer.rows[0][2]) == (outcome, "6")


@pytest.mark.parametrize(("other", "advised"), [("gates", ["gates"]), (NOT_TRIED, [])])
def test_accepting_is_advised_only_where_it_gives_a_verdict(other: str, advised: list[str]) -> None:
    ledger = EvidenceLedger()
    ledger.leave_unchecked("deployment/web", Omission("volume"), Omission(other))
    first, _, *advice = describe_unchecked(ledger.close(["volume"]))
    assert first.startswith("Accepted [volume]")
    assert [each.split()[-1] for each in advice] == advised
