"""The audit log has what its policy asks for, and the other logs have no secrets."""

import json
import logging

import pytest

from kube.api.protobuf import json_to_protobuf
from kube.apiserver.audit.log import LogOptions
from kube.apiserver.audit.options import AuditOptions
from kube.apiserver.audit.policy import load_policy
from kube.testing.thread import cluster_in_thread
from tests.compatibility.rest import Rest

POLICY = b"""
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: Metadata, resources: [{resources: [secrets, serviceaccounts/token, pods, pods/log]}]}
- {level: RequestResponse, resources: [{resources: [configmaps]}], omitManagedFields: true}
- {level: Metadata, nonResourceURLs: [/version]}
"""
PROGRAMS = ("kube-actors/", "kube-apiserver/", "kube-controller-manager/", "kube-scheduler/", "kubelet/")
SPACE = "/api/v1/namespaces/default"
CANARY = "canary-4f1d"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """A client, and functions that read the events of clients and of this process's components."""
    folder = tmp_path_factory.mktemp("audit")
    log = folder / "audit.log"
    options = AuditOptions(policy=load_policy(POLICY), log=LogOptions(path=str(log)))
    with cluster_in_thread(folder / "kubeconfig", nodes=1, audit=options):
        rest = Rest(folder / "kubeconfig")

        def events(*, components=False):
            found = [json.loads(line) for line in log.read_text().splitlines()]
            return [each for each in found if each.get("userAgent", "").startswith(PROGRAMS) is components]

        yield rest, events
        rest.close()


def test_requests_produce_audit_events(served):
    rest, events = served
    rest.create(f"{SPACE}/configmaps", {"metadata": {"name": "a"}, "data": {"k": "v"}})
    (event,) = [event for event in events() if event["verb"] == "create"]
    assert (event["level"], event["stage"]) == ("RequestResponse", "ResponseComplete")
    assert event["user"]["username"] == "kubernetes-admin"
    assert event["objectRef"] == {
        "resource": "configmaps",
        "namespace": "default",
        "name": "a",
        "apiVersion": "v1",
    }
    assert event["responseStatus"] == {"metadata": {}, "code": 201}
    assert event["requestObject"] == {
        "kind": "ConfigMap",
        "apiVersion": "v1",
        "metadata": {"name": "a"},
        "data": {"k": "v"},
    }
    assert event["responseObject"]["metadata"]["uid"]
    assert "managedFields" not in event["responseObject"]["metadata"]
    assert event["annotations"]["authorization.k8s.io/decision"] == "allow"


def test_what_clients_send_in_protobuf_is_readable(served):
    rest, events = served
    made = {"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "b"}, "data": {"k": "v"}}
    body = json_to_protobuf(json.dumps(made).encode())
    kind = "application/vnd.kubernetes.protobuf"
    assert rest("POST", f"{SPACE}/configmaps", body, content_type=kind).status == 201
    assert events()[-1]["requestObject"] == made
    rest(
        "PATCH",
        f"{SPACE}/configmaps/b",
        {"data": {"k": "w"}},
        content_type="application/merge-patch+json",
    )
    assert events()[-1]["requestObject"] == {"data": {"k": "w"}}


def test_denials_and_impersonation_are_audited(served):
    rest, events = served
    rest("GET", f"{SPACE}/configmaps", headers={"Impersonate-User": "jane"})
    event = events()[-1]
    assert event["impersonatedUser"]["username"] == "jane"
    assert (event["responseStatus"]["code"], event["responseStatus"]["reason"]) == (403, "Forbidden")
    assert event["annotations"]["authorization.k8s.io/decision"] == "forbid"


def test_requests_of_the_processes_own_components_are_logged(served):
    _, events = served
    publisher = "system:serviceaccount:kube-system:root-ca-cert-publisher"
    (event,) = [
        event
        for event in events(components=True)
        if event["user"]["username"] == publisher
        and event["verb"] == "create"
        and event["objectRef"]["namespace"] == "default"
    ]
    assert event["userAgent"] == "kube-controller-manager/v1.37.0"
    assert event["requestURI"] == f"{SPACE}/configmaps"
    assert event["objectRef"]["name"] == "kube-root-ca.crt"
    assert event["responseStatus"]["code"] == 201
    assert event["requestObject"]["data"] == event["responseObject"]["data"]
    watches = [event["stage"] for event in events(components=True) if event["verb"] == "watch"]
    assert watches[0] == "ResponseStarted"


def test_an_unknown_user_has_one_event(served):
    rest, events = served
    before = len(events())
    stranger = Rest(rest.kubeconfig, "unknown")
    stranger.refused(401, "Unauthorized", "GET", f"{SPACE}/configmaps")
    stranger.close()
    (event,) = events()[before:]
    assert (event["stage"], event["user"], event["responseStatus"]["code"]) == ("ResponseStarted", {}, 401)


def test_a_watch_has_an_event_at_its_start_and_its_end(served):
    rest, events = served
    for _ in rest.watch(f"{SPACE}/configmaps", seconds=1):
        pass
    rest.get("/version")  # the same connection serves it when the watch has ended
    stages = [event["stage"] for event in events() if event["verb"] == "watch"]
    assert stages == ["ResponseStarted", "ResponseComplete"]


def test_annotations_of_pods_and_tokens(served):
    rest, events = served
    labels = {"pod-security.kubernetes.io/audit": "baseline"}
    rest.create("/api/v1/namespaces", {"metadata": {"name": "audited", "labels": labels}})
    spec = {"hostNetwork": True, "containers": [{"name": "c", "image": "x"}]}
    space = "/api/v1/namespaces/audited"
    rest.create(f"{space}/serviceaccounts", {"metadata": {"name": "robot"}})
    rest.create(f"{space}/pods", {"metadata": {"name": "p"}, "spec": {**spec, "serviceAccountName": "robot"}})
    found = events()[-1]["annotations"]
    assert found["pod-security.kubernetes.io/enforce-policy"] == "privileged:latest"
    assert found["pod-security.kubernetes.io/audit-violations"] == (
        'would violate PodSecurity "baseline:latest": host namespaces (hostNetwork=true)'
    )
    rest.create(f"{space}/serviceaccounts/robot/token", {})
    assert events()[-1]["annotations"]["authentication.kubernetes.io/issued-credential-id"].startswith("JTI=")


def test_a_refused_stream_has_an_event_at_its_start_and_its_end(served):
    rest, events = served
    rest.refused(404, "NotFound", "GET", f"{SPACE}/pods/none/log")
    assert [event["stage"] for event in events()[-2:]] == ["ResponseStarted", "ResponseComplete"]


def test_secrets_are_in_no_log_event_or_error(served, caplog):
    rest, events = served
    caplog.set_level(logging.DEBUG)
    secret = {"metadata": {"name": "s"}, "stringData": {"password": CANARY}}
    made = rest.create(f"{SPACE}/secrets", secret)
    made["metadata"]["name"] = "other"
    answers = [
        rest("PUT", f"{SPACE}/secrets/s", made),
        rest("POST", f"{SPACE}/secrets", secret),
        rest("POST", f"{SPACE}/secrets", {**secret, "type": 5}),
        rest("GET", f"{SPACE}/secrets", headers={"Authorization": f"Bearer {CANARY}", "Impersonate-User": "x"}),
        rest("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, headers={"Authorization": f"Bearer {CANARY}"}),
    ]  # fmt: skip
    token = rest.create(f"{SPACE}/serviceaccounts/default/token", {})["status"]["token"]
    pod = {"containers": [{"name": "c", "image": "i", "env": [{"name": "P", "valueFrom": {"secretKeyRef": {"name": "s", "key": "missing"}}}]}]}  # fmt: skip
    rest.create(f"{SPACE}/pods", {"metadata": {"name": "p"}, "spec": pod})
    rest.until(f"{SPACE}/events", lambda found: any(each["reason"] == "Failed" for each in found["items"]))
    seen = [caplog.text, json.dumps(events()), json.dumps(rest.get(f"{SPACE}/events"))]
    seen += [answer.body.decode() for answer in answers]
    assert not any(CANARY in text or token in text for text in seen)


def test_all_failures_of_policies_are_in_one_annotation(served):
    rest, events = served
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}] * 30}
    group = "/apis/admissionregistration.k8s.io/v1"
    rest.create(f"{group}/validatingadmissionpolicies", {"metadata": {"name": "p"}, "spec": policy})
    for name in "ab":
        binding = {"metadata": {"name": name}, "spec": {"policyName": "p", "validationActions": ["Audit"]}}
        rest.create(f"{group}/validatingadmissionpolicybindings", binding)
    rest.create(f"{SPACE}/secrets", {"metadata": {"name": "audited"}})
    failures = json.loads(
        events()[-1]["annotations"]["validation.policy.admission.k8s.io/validation_failure"]
    )
    assert [each["binding"] for each in failures] == ["a"] * 30 + ["b"] * 20
