"""A run takes account of what the cluster already has."""

import shlex

import pytest

from kube.bench import BenchmarkError
from kube.bench.http.target import RUN_LABEL
from kube.bench.running.cleanup import RunCleanup
from tests.bench.manifests import CLAIM, deployment, obj, save, save_steps, service
from tests.bench.test_workloads import measure, medians
from tests.e2e.harness import Kubectl, first_kubectl

pytestmark = pytest.mark.long
WEB = {"matchLabels": {"app": "web"}}
TERM = {"topologyKey": "kubernetes.io/hostname", "labelSelector": WEB}


def pod(**spec):
    return obj("Pod", "other", spec=deployment(**spec)["spec"]["template"]["spec"])


def repelling(**scope):
    return pod(
        affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM | scope]}}
    )


def admitting(**scope):
    return obj(
        "NetworkPolicy", spec={"podSelector": {}, "ingress": [{"from": [{"podSelector": WEB, **scope}]}]}
    )


def test_a_default_priority_is_refused_only_if_it_can_preempt(server):
    server.client.apply(pod())
    server.client.apply(obj("PriorityClass", "normal", value=1000, globalDefault=True))
    server.settled()
    with pytest.raises(BenchmarkError, match="class normal, so they can preempt the pod default/other"):
        measure(server, save(deployment()))
    server.client.delete("pod/other")
    server.client.wait_for_deletion("pod/other")
    assert medians(measure(server, save(deployment()), "-n default"))
    server.client.apply(
        [
            obj("PriorityClass", "batch", value=10),
            obj("PriorityClass", "patient", value=2000, preemptionPolicy="Never"),
        ]
    )
    with pytest.raises(BenchmarkError, match="can preempt pods of the class batch"):
        measure(server, save(deployment()), "-n default")
    for name, options in (("batch", ""), ("patient", ""), ("", "--allow scheduling")):
        assert medians(measure(server, save(deployment(priorityClassName=name)), f"-n default {options}"))


@pytest.mark.parametrize(
    ("existing", "options"),
    [
        (service(), "-n default"),
        (deployment(replicas=0) | {"kind": "StatefulSet"}, "-n default"),
        (
            pod(topologySpreadConstraints=[TERM | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]),
            "-n default",
        ),
        (repelling(), "-n default"),
        (repelling(namespaceSelector={}), ""),
        (admitting(namespaceSelector={}), ""),
    ],
)
def test_pods_that_an_existing_selector_matches_are_refused(server, existing, options):
    server.client.apply(existing)
    with pytest.raises(BenchmarkError, match=f"/{existing['metadata']['name']} selects"):
        measure(server, save(deployment()), options)


def test_a_selector_matters_only_for_its_namespaces_and_labels_and_also_after_a_patch(server):
    server.client.apply([repelling(), admitting(), service()])
    assert medians(measure(server, save(deployment())))
    assert medians(measure(server, save(pod()), "-n default"))
    patch = {"patch": "a", "with": {"metadata": {"labels": {"app": "web"}}}}
    with pytest.raises(BenchmarkError, match="selects"):
        measure(server, save_steps([pod()], patch), "-n default")


def test_a_pod_is_judged_with_what_admission_adds_in_a_namespace_with_its_labels(server):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    expression = '[JSONPatch{op: "add", path: "/spec/hostPID", value: true}]'
    policy = {
        "matchConstraints": {"resourceRules": [rule], "namespaceSelector": {"matchLabels": {"mesh": "on"}}},
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}],
        "reinvocationPolicy": "Never",
    }
    server.client.apply(
        [
            obj("MutatingAdmissionPolicy", spec=policy),
            obj("MutatingAdmissionPolicyBinding", spec={"policyName": "web"}),
        ]
    )
    server.settled()
    with pytest.raises(BenchmarkError, match="hostPID, which the server gives its pods"):
        measure(server, save(obj("Namespace", metadata={"labels": {"mesh": "on"}}), deployment(), service()))
    assert not [each for each in server.client.list("namespaces") if "bench" in each.metadata.name]


def test_pods_that_the_user_may_not_try_are_refused(server):
    server.faults.fail(status=403, verb="create", resource="pods", agent="kube-bench")
    with pytest.raises(BenchmarkError, match="can't be checked, because a dry run failed"):
        measure(server, save(deployment()), "-n default")


@pytest.mark.parametrize("is_allowed", [False, True])
def test_effects_are_confined_and_reported_unless_they_are_allowed(server, monkeypatch, is_allowed):
    container = {
        "ports": [{"containerPort": 80, "hostPort": 80}],
        "volumeMounts": [{"name": "a", "mountPath": "/a"}],
    }
    web = deployment(
        container=container, priorityClassName="system-cluster-critical", serviceAccountName="web"
    )
    web["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "a"}, "spec": CLAIM}]
    objects = [
        web | {"kind": "StatefulSet"},
        service(type="LoadBalancer", externalTrafficPolicy="Local", externalIPs=["192.0.2.1"]),
        obj("Ingress", spec={"defaultBackend": {"service": {"name": "web", "port": {"number": 443}}}}),
        obj("ServiceAccount"),
        obj("ClusterRoleBinding", roleRef={"kind": "ClusterRole", "name": "view"}),
    ]
    monkeypatch.setattr(RunCleanup, "_remove_all", lambda _: None)
    options = "--allow cloud,nodes,permissions,scheduling,traffic" if is_allowed else ""
    result = measure(server, save_steps(objects, copies="namespaces"), options)
    assert medians(result)["create: pods"] == 1

    def find(kind):
        return list(server.client.list(kind, label_selector=RUN_LABEL))

    effects = [
        find("services")[0].spec.type == "LoadBalancer",
        find("services")[0].spec.external_ips,
        find("pods")[0].spec.priority,
        find("pods")[0].spec.containers[0].ports[0].host_port,
        find("ingresses"),
        find("clusterrolebindings"),
    ]
    assert list(map(bool, effects)) == [is_allowed] * 6
    assert sum("give --allow" in note for note in result.notes) == (0 if is_allowed else 6)


def test_the_next_run_names_leftovers_with_commands_that_remove_them(server, monkeypatch, tmp_path):
    kubectl = Kubectl(first_kubectl(), server.kubeconfig, tmp_path)
    server.client.apply(deployment("live"))

    def list_names():
        server.settled()
        return kubectl("get", "namespaces,clusterroles,deployments", "-A", "-o", "name")

    before = list_names()
    with monkeypatch.context() as patched:
        patched.setattr(RunCleanup, "_remove_all", lambda _: None)
        for options in ("", "-n default"):
            measure(server, save_steps([deployment(), obj("ClusterRole")]), options)
    notes = [each for each in measure(server, save(obj("ConfigMap"))).notes if "remove them" in each]
    assert len(notes) == 2
    for note in notes:
        for command in note.partition("with: ")[2].split("; "):
            kubectl(*shlex.split(command)[1:])
    assert list_names() == before
