"""What a dump says about the replacement of a pod, before anything is simulated."""

from types import SimpleNamespace

import pytest

from kube import Snapshot
from kube.api.types.apps_v1 import Deployment, StatefulSet
from kube.api.types.core_v1 import Pod, Secret
from kube.scenarios.coverage import Coverage
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.reporting.unchecked import describe_assumptions
from kube.snapshots.admission_hooks import iter_admission_hooks
from tests.scenarios.questions.dumps import (
    COMPLETE,
    container,
    deployment,
    node,
    pod,
    stored,
    write_dump,
)
from tests.scenarios.questions.test_admission import policy, webhook
from tests.scenarios.questions.test_assumptions import NEEDS_SECRET, SCALING, SERVER, SERVICE

HOOK = webhook("pods", **SERVER)
PLAIN = {"containers": [container("main", 1)]}
GUARD = {"labels": {"app": "guard"}}


class Dump:
    """Has the Deployment ``web`` with one pod. Its policies count as skipped."""

    def __init__(self, folder, objects, web=None):
        path = write_dump(folder, [node("a1", "a"), *(web or deployment("web", ["a1"])), *objects])
        self.origin = SourceCluster.from_snapshot(Snapshot.load(path))
        loaded = list(self.origin.stored.values())
        policies = [hook for each in loaded for hook in iter_admission_hooks(each)]
        self.coverage = Coverage(self.origin, loaded, None, lambda each: each.metadata.name, policies)
        [own] = [each for each in loaded if each.metadata.name == "web-x-0"]
        self.omissions = list(map(str, self.coverage.find_omissions(own)))
        self.assumptions = self.coverage.list_assumptions([own])[1:]


def assert_only(texts, expected):
    assert len(texts) == bool(expected), texts
    assert all(expected in each for each in texts)


@pytest.mark.parametrize(
    ("objects", "omission", "is_assumed"),
    [
        ([HOOK], "", True),
        ([HOOK, SERVICE, pod("a", "a1", PLAIN, GUARD)], "", True),
        ([HOOK, SERVICE | {"spec": {"type": "ExternalName"}}], "", True),
        ([HOOK, SERVICE, pod("a", "", PLAIN, GUARD)], "no ready server", False),
        ([HOOK, SERVICE, pod("a", "a1", PLAIN, GUARD | {"namespace": "other"})], "no ready server", False),
        (
            [HOOK, SERVICE | {"spec": {"selector": {"app": "web"}, "ports": [{"port": 9}]}}],
            "no ready server",
            False,
        ),
        ([webhook("pods", "2026-01-02T00:00:00Z")], "checks new pods", True),
        ([webhook("pods", None)], "checks new pods", True),
        (policy(), "checks new pods", False),
    ],
)
def test_a_webhook_is_assumed_to_answer_unless_the_dump_shows_its_outage(
    tmp_path, objects, omission, is_assumed
):
    dump = Dump(tmp_path, [COMPLETE, *objects])
    assert_only(dump.omissions, omission)
    assert_only(dump.assumptions, "these keep answering" if is_assumed else "")


@pytest.mark.parametrize(
    ("waiting", "omission"),
    [
        ({"message": 'secret "db" not found'}, "secret/db does not exist"),
        ({"message": 'secret "other" not found'}, ""),
        ({"reason": "ErrImagePull"}, "the image main"),
    ],
)
def test_another_pod_shows_only_that_what_it_waits_for_is_missing(tmp_path, waiting, omission):
    status = {"containerStatuses": [{"name": "main", "image": "main", "state": {"waiting": waiting}}]}
    dump = Dump(
        tmp_path, [pod("a", "a1", PLAIN) | {"status": status}], deployment("web", ["a1"], **NEEDS_SECRET)
    )
    assert_only(dump.omissions, omission)


@pytest.mark.parametrize(
    ("reason", "message", "is_refusal"),
    [
        ("FailedCreate", "failed calling webhook", True),
        ("FailedCreate", "ValidatingAdmissionPolicy denied it", True),
        ("FailedCreate", "exceeded quota", False),
        ("FailedDelete", "failed calling webhook", False),
    ],
)
def test_a_replica_set_shows_the_refusals_that_the_copy_cannot_repeat(tmp_path, reason, message, is_refusal):
    web = deployment("web", ["a1"])
    web[1]["status"] = {"conditions": [{"type": "ReplicaFailure", "reason": reason, "message": message}]}
    assert_only(Dump(tmp_path, [], web).omissions, message if is_refusal else "")


@pytest.mark.parametrize(("name", "assumption"), [("db", ""), ("other", "pods use: secret/db")])
def test_only_a_secret_that_the_dump_lacks_is_assumed(tmp_path, name, assumption):
    web = deployment("web", ["a1"], priorityClassName="high", serviceAccountName="default", **NEEDS_SECRET)
    dump = Dump(tmp_path, [COMPLETE, stored("v1", "Secret", name)], web)
    assert_only(dump.assumptions, assumption)
    assert "ServiceAccount" not in {each.kind for each in dump.origin.stored.values()}


@pytest.mark.parametrize(
    ("objects", "manifest", "count"), [([], Pod(), 1), ([], Secret(), 0), ([COMPLETE], Pod(), 0)]
)
def test_unlisted_webhooks_matter_only_to_a_manifest_with_pods(tmp_path, objects, manifest, count):
    assert len(list(Dump(tmp_path, objects).coverage.admission.check_manifests([manifest]))) == count


def test_a_webhook_for_replica_sets_sees_only_the_scaling_of_deployments(tmp_path):
    admission = Dump(
        tmp_path, [webhook("", rules=[SCALING[0] | {"resources": ["replicasets"]}])]
    ).coverage.admission
    unknown = SimpleNamespace(api_version="example.com/v1", kind="Page", metadata=Pod().metadata)
    assert [
        len(list(admission.check_scaling([each]))) for each in (Deployment(), StatefulSet(), unknown)
    ] == [1, 0, 0]


@pytest.mark.parametrize(("field", "count"), [("replicas", 1), ("paused", 0)])
def test_only_a_policy_that_reads_the_replicas_can_limit_them(tmp_path, field, count):
    objects = policy(
        matchConstraints={"resourceRules": SCALING}, validations=[{"expression": f"has(object.spec.{field})"}]
    )
    assert len(list(Dump(tmp_path, objects).coverage.admission.check_untried_replicas(Deployment()))) == count


@pytest.mark.parametrize(
    ("outcome", "assumptions", "lines"), [("holds", ["a"], 2), ("fails", ["a"], 0), ("holds", [], 0)]
)
def test_a_negative_verdict_needs_no_assumptions(outcome, assumptions, lines):
    assert len(describe_assumptions(outcome, assumptions)) == lines
