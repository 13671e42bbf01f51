"""The marker's ``operator``, with which docs/guides/testing-operators.md opens, in a user's run of pytest."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from kube.addons.crds import build_crds
from kube.bench.harness import measure
from kube.bench.inputs.plan import Plan
from kube.bench.running.operator_process import leave_out_deployed_operator
from kube.cli.bench import operator as operator_command
from kube.testing import BlockingClient, KubeServer
from kube.testing.failures import select_log_lines
from tests.e2e.harness import find_helm, find_helm_3, first_kubectl
from tests.platforms import needs
from tests.real_control_plane import real_control_plane
from tests.testing.existing_cluster.project import DISPOSABLE, build, read_outcomes, run_pytest

pytestmark = [pytest.mark.long, needs.proc]

MARKER = """
        pytestmark = pytest.mark.kube_cluster(manifests="deploy.yaml", operator="python manager.py")
        MANIFESTS = open("deploy.yaml").read()

        def site(name):
            return build("Site", name, "example.com/v1", spec={})
"""
HOOK_WITH_OPERATORS_IMAGE = """
apiVersion: batch/v1
kind: Job
metadata: {name: sites-migrate, namespace: system, annotations: {helm.sh/hook: post-install}}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: "example.com/sites"}]}}}
"""
GENERATED_KEY = """
{{- $key := printf "key%s" (randAlpha 8) }}
{apiVersion: v1, kind: ConfigMap, metadata: {name: key}, data: {key: "{{ $key }}"}}
"""
SITE_AS_HOOK = """
apiVersion: example.com/v1
kind: Site
metadata: {name: hook, annotations: {helm.sh/hook: post-install}}
spec: {key: "{{ $key }}"}
"""
LATER_HOOK = """
{apiVersion: v1, kind: Secret, metadata: {name: later, namespace: missing, annotations: {helm.sh/hook: post-install}}}
"""
ANYWHERE = """
        def test_it(kube_server):
            client, operator = kube_server.client, kube_server.operator
            user = "system:serviceaccount:system:sites"
            assert "watch" in [each.verb for each in kube_server.requests.select(user=user)]
            assert client.get("site/first").spec == {"checked": "yes"}
            with pytest.raises(kube.ApiError, match="denied the request"):
                client.create(site("bad"))
            assert client.wait_for("configmap/first", lambda _: True).data == {"greeting": "hello from system"}
            operator.restart()
            operator.stop(grace=0)
            with pytest.raises(kube.ApiError, match="failed calling webhook"):
                client.create(site("second"))
            operator.start()
            client.create(site("second"))
            client.wait_for("configmap/second", lambda _: True)
            assert (operator.logs().count("lease: 201"), operator.logs().count("terminated")) == (3, 1)
            assert client.get("deployment/db", namespace="system").spec.replicas == 1
"""


@pytest.fixture
def project(tmp_path):
    for name in ("manager.py", "deploy.yaml"):
        shutil.copy(Path(__file__).with_name(name), tmp_path)
    return tmp_path


def test_the_command_replaces_the_deployment_in_both_fixtures(project):
    source = """
        @pytest.mark.asyncio
        async def test_async(kube_cluster, kube_operator):
            await kube_operator.restart()
            assert (await kube_cluster.client.create(site("second"))).spec == {"checked": "yes"}
            assert kube_operator.logs().count("lease: 201") == 2

        def test_a_new_pod(kube_server):
            client = kube_server.client
            client.delete_collection("pods", namespace="system")
            while kube_server.operator.logs().count("pod: sites-") < 2:
                kube_server.settled(0.05)
            kube_server.operator.start()
            client.wait_for("deployment/sites", namespace="system")
            client.create(site("second"))
            client.wait_for("configmap/second", lambda _: True)

        @pytest.mark.kube_cluster(nodes=0)
        def test_without_nodes(kube_server):
            assert kube_server.client.create(site("second")).spec == {"checked": "yes"}
    """
    output = run_pytest(project, MARKER + ANYWHERE + source)
    assert list(read_outcomes(output).values()) == ["PASSED"] * 4, output


@pytest.mark.parametrize("kind", ["kube-actors", "kubernetes"])
def test_the_same_test_runs_on_an_existing_cluster_and_leaves_nothing(kind, project, tmp_path_factory):
    with ExitStack() as parts:
        if kind == "kubernetes":
            path = parts.enter_context(real_control_plane(tmp_path_factory.mktemp(kind)))
        else:
            path = parts.enter_context(KubeServer(namespace_deletion_delay=0)).kubeconfig
        client = parts.enter_context(BlockingClient.from_kubeconfig(path))
        client.patch("namespace/kube-system", DISPOSABLE)
        output = run_pytest(project, MARKER + ANYWHERE, f"--kube-kubeconfig={path}")
        assert read_outcomes(output) == {"test_it": "PASSED"}, output
        for resource in ("crds", "validatingwebhookconfigurations", "mutatingwebhookconfigurations"):
            assert not client.list(resource).items
        assert client.get("namespace/system", missing_ok=True) is None


def test_the_cleanup_deletes_the_secret_that_another_cluster_has_issued(project):
    documents = (project / "deploy.yaml").read_text().replace(", namespace: system", "").split("---\n")
    (project / "tls.yaml").write_text(
        "---\n".join(each for each in documents if "cert-manager.io/v1" in each)
    )
    source = """
        def test_it(kube_server):
            kube_server.client.apply("tls.yaml")
            kube_server.client.wait_for("certificate/serving")
            assert kube_server.client.get("secret/serving").data["tls.crt"]
    """
    with KubeServer(nodes=0, manifests=build_crds()) as other:
        other.client.patch("namespace/kube-system", DISPOSABLE)
        output = run_pytest(project, source, f"--kube-kubeconfig={other.kubeconfig}")
        assert read_outcomes(output) == {"test_it": "PASSED"}, output
        assert not other.client.list("secrets", namespace="default").items


def test_the_junit_file_names_the_cause(project):
    source = """
        def test_crash(kube_server):
            kube_server.client.create(site("fatal"))
            while not kube_server.operator._target.find_failure():
                kube_server.settled(0.05)

        @pytest.mark.kube_cluster(manifests=MANIFESTS.replace("[watch, update]", "[update]"))
        def test_verb(kube_server): pass

        @pytest.mark.kube_cluster(manifests=MANIFESTS.replace("name: TOKEN", "name: OTHER"))
        def test_exit(kube_server): pass

        @pytest.mark.kube_cluster(manifests=MANIFESTS.replace("name: first", "name: deadly"))
        def test_exit_in_webhook(kube_server): pass

        @pytest.mark.kube_cluster(manifests=MANIFESTS.replace("selector: {app: sites}", "selector: {app: old}"))
        def test_selector(kube_server):
            kube_server.client.create(site("second"))

        @pytest.mark.kube_cluster(operator="./missing")
        def test_program(kube_server): pass

        @pytest.mark.kube_cluster(manifests=None, operator="sleep 600", operator_timeout=0.2)
        def test_silence(kube_server): pass
    """
    output = run_pytest(project, MARKER + source, "--junit-xml=junit.xml", "--kube-artifacts=artifacts")
    cases = ET.parse(project / "junit.xml").iter("testcase")
    found = {case.get("name"): "".join(case.itertext()) for case in cases}
    expected = {
        "test_crash": ["the operator has ended with exit status 1", "| a fatal site", "token: ***"],
        "test_verb": ["system:serviceaccount:system:sites may not watch sites", "403 Forbidden"],
        "test_exit": ["the operator has ended with exit status 1", "KeyError: 'TOKEN'"],
        "test_selector": [
            "Service system/hook does not lead to the operator",
            "It has watched: sites in default.",
        ],
        "test_program": ["program ./missing is not found"],
        "test_silence": ["has sent no request after 0.2 s", "as an administrator"],
    }
    for name, parts in expected.items():
        for part in parts:
            assert part in found[name], output
    assert found["test_exit_in_webhook"].startswith("the operator has ended with exit status 3"), output
    assert "very-secret-token" not in output
    [log] = project.glob("artifacts/*test_crash*/kube_server/operator.log")
    assert "token: ***" in log.read_text()


def test_a_report_keeps_the_start_of_a_log_and_its_errors_without_repeating_them():
    errors = [f"10:0{number} ERROR no such table" for number in range(3)]
    trace = ["main.(*Reconciler).Reconcile", "\t/src/main.go:12"]
    log = ["unknown flag", "Usage:", *errors, *["INFO idle"] * 20, *trace, "the end"]
    assert select_log_lines("\n".join(log)) == [*log[:2], errors[-1], "…", *["INFO idle"] * 11, "the end"]


def test_a_generated_role_leaves_out_the_installation_of_the_manifests():
    with KubeServer(nodes=0, manifests=build("ConfigMap", "setup")) as server:
        server.client.list("pods")
        assert "pods" in server.requests.role()
        assert "configmaps" not in server.requests.role()


def test_a_request_that_times_out_is_logged_with_the_status_of_its_response():
    with KubeServer(nodes=0) as server:
        server.faults.delay(600, verb="list", resource="pods")
        command = [
            first_kubectl(),
            f"--kubeconfig={server.kubeconfig}",
            "get",
            "--raw=/api/v1/pods?timeout=1s",
        ]
        assert subprocess.run(command, capture_output=True, check=False).returncode == 1
        assert [each.status for each in server.requests if each.resource == "pods"] == [504]


def test_a_benchmark_runs_the_command_in_place_of_the_deployment(project, monkeypatch):
    monkeypatch.chdir(project)
    Path("site.json").write_text(json.dumps(build("Site", "site", "example.com/v1", spec={})))
    options = [
        "--object=site.json",
        "--setup=deploy.yaml",
        "--count=2",
        "--runs=1",
        "--quiet=0.2",
        "--until=jsonpath={.status.done}",
    ]
    result = measure("operator", operator_command, [*options, "--", sys.executable, "manager.py"])
    assert result.invalid == []
    assert "replaces deployment/sites" in result.facts["Operator's Deployment"]
    assert "requests: create configmaps" in [each.name for each in result.rows]


def test_a_benchmark_on_an_existing_cluster_does_not_run_the_operator_twice(project):
    (project / "site.json").write_text(json.dumps(build("Site", "site", "example.com/v1", spec={})))
    plan = Plan(project / "site.json", command=["a"], setup=[project / "deploy.yaml"], has_own_cluster=False)
    [note] = leave_out_deployed_operator(plan)
    assert "in place of example.com/sites" in note
    replicas = {each.name: each.spec.get("replicas") for each in plan.setup if each.kind == "Deployment"}
    assert replicas == {"sites": 0, "db": None}
    assert "MutatingWebhookConfiguration" not in [each.kind for each in plan.setup]


def test_helm_installs_and_upgrades_the_operators_own_chart(project):
    documents = (project / "deploy.yaml").read_text().split("---\n")
    kept = [each for each in documents if "ServiceMonitor" not in each and "name: first" not in each]
    text = "---\n".join([*kept, json.dumps(build("Namespace", "system")) + "\n", HOOK_WITH_OPERATORS_IMAGE])
    text = text.replace("example.com/sites", "example.com/sites:{{ .Values.tag | default 1 }}")
    write_chart(project / "sites", text)
    source = """
        @pytest.mark.kube_cluster(manifests="sites")
        def test_it(kube_server):
            import subprocess
            client = kube_server.client
            old = {each.metadata.name for each in client.list("pods", namespace="system")}
            subprocess.run(["helm", "upgrade", "sites", "./sites", "--set", "tag=2"], check=True)
            deployment = client.get("deployment/sites", namespace="system")
            assert deployment.spec.template.spec.containers[0].image.endswith(":2")
            assert client.wait_for(deployment, timeout=60).spec.replicas == 1

            # As in Kubernetes, the endpoints can lag behind the rollout.
            def has_only_new_pods(found):
                ready = {each.target_ref.name for each in found.endpoints if each.conditions.ready}
                return ready and not ready & old

            selector = "kubernetes.io/service-name=hook"
            client.wait_for("endpointslices", has_only_new_pods, namespace="system", label_selector=selector)
            assert client.create(site("a")).spec == {"checked": "yes"}

        @pytest.mark.kube_cluster(manifests="sites", operator=None)
        def test_role(kube_server):
            kube_server.client.list("pods")
            role = kube_server.requests.role()
            assert "pods" in role and "secrets" not in role
    """
    output = run_pytest(project, MARKER + source, **with_helm())
    assert read_outcomes(output) == {"test_it": "PASSED", "test_role": "PASSED"}, output


def write_chart(folder, *documents):
    (folder / "templates").mkdir(parents=True)
    (folder / "Chart.yaml").write_text(f"{{apiVersion: v2, name: {folder.name}, version: 1.0.0}}")
    (folder / "templates/all.yaml").write_text("---\n".join(documents))


def with_helm(find=find_helm):
    return {"PATH": f"{Path(find()).parent}{os.pathsep}{os.environ['PATH']}"}


@pytest.mark.parametrize("find", [find_helm, find_helm_3], ids=["4", "3"])
def test_helm_installs_a_chart_whose_objects_need_the_operators_webhook(project, find):
    text = (project / "deploy.yaml").read_text().replace("hello from $(NAMESPACE)", "{{ $key }}")
    text = text.replace("spec: {}", 'spec: {key: "{{ $key }}"}')
    write_chart(project / "sites", GENERATED_KEY, text, SITE_AS_HOOK)
    for name, folder in (("other", "other"), ("same", "same/sites")):
        site = json.dumps(build("Site", name, "example.com/v1", spec={}))
        write_chart(project / folder, f"{site}\n", *([LATER_HOOK] if name == "other" else []))
    source = """
        import subprocess

        CHARTS = ["sites", "other", "same/sites"]

        @pytest.mark.parametrize("_", [
            pytest.param(nodes, marks=pytest.mark.kube_cluster(manifests=CHARTS, nodes=nodes))
            for nodes in (1, 0)
        ])
        def test_it(kube_server, _):
            client = kube_server.client
            key = client.get("configmap/key").data["key"]
            for name in ("first", "hook"):
                assert client.get("site", name).spec == {"checked": "yes", "key": key}
            assert client.get("site/same").spec == {"checked": "yes"}
            writes = [each.name for each in kube_server.requests if each.changed]
            assert writes.index("other") < writes.index("later")
            assert client.wait_for("configmap/first", lambda _: True).data == {"greeting": key}
            releases = client.list("secrets", label_selector="owner=helm")
            assert sorted(each.metadata.labels["name"] for each in releases) == ["other", "sites"]
            assert b"first" in subprocess.check_output(["helm", "get", "manifest", "sites"])
            subprocess.run(["helm", "uninstall", "other"], check=True)
            assert client.get("site/other", missing_ok=True) is None
    """
    output = run_pytest(project, MARKER + source, **with_helm(find))
    assert list(read_outcomes(output).values()) == ["PASSED"] * 2, output


def test_helm_installs_the_operators_chart_on_kubernetes_where_its_image_must_not_run(
    project, tmp_path_factory
):
    write_chart(project / "sites", (project / "deploy.yaml").read_text())
    source = """
        @pytest.mark.kube_cluster(manifests="sites")
        def test_release(kube_server):
            assert kube_server.client.get("secret/sh.helm.release.v1.sites.v1")
            assert kube_server.client.get("site/first").spec == {"checked": "yes"}

        @pytest.mark.kube_cluster(manifests="sites")
        def test_scaling(kube_server):
            kube_server.client.patch("deployment/sites", {"spec": {"replicas": 2}}, namespace="system")
    """
    with (
        real_control_plane(tmp_path_factory.mktemp("kubernetes")) as path,
        BlockingClient.from_kubeconfig(path) as client,
    ):
        client.patch("namespace/kube-system", DISPOSABLE)
        output = run_pytest(project, MARKER + source, f"--kube-kubeconfig={path}", **with_helm())
        assert read_outcomes(output) == {"test_release": "PASSED", "test_scaling": "FAILED"}, output
        assert "deployment/sites was scaled up" in output
        assert not client.list("secrets", namespace="default").items
