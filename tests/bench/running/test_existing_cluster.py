"""A run on someone else's cluster: what it refuses, what it follows, and what it removes."""

import asyncio
import json
import re
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from msgspec.structs import replace

from kube import ApiError, Client, Controller
from kube.bench import BenchmarkError
from kube.bench.http.kubeconfig import endpoint_of
from kube.bench.http.target import RunTarget
from kube.bench.inputs.plan import Plan
from kube.bench.running.runner import start_run
from tests.bench.manifests import CLAIM, deployment, obj, page_crd, save, save_steps, service, webhook
from tests.bench.test_workloads import measure, medians

pytestmark = pytest.mark.long
VOLUME = {
    "capacity": {"storage": "1Gi"},
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": "manual",
    "csi": {"driver": "example.com", "volumeHandle": "1"},
}


def test_a_harmful_run_is_refused_before_any_write_with_the_object_and_the_flag(server):
    server.client.apply(obj("PersistentVolume", "spare", spec=VOLUME))
    server.faults.fail(status=500, verb="create", agent="kube-bench", optional=True)
    mount = {"name": "a", "persistentVolumeClaim": {"claimName": "live"}}
    for tree, options, message in (
        (
            obj("PersistentVolume", spec=VOLUME),
            "--yes --allow cloud",
            "persistentvolume/web: .*erase .--allow disks",
        ),
        (
            obj("PersistentVolumeClaim", spec=CLAIM | {"storageClassName": "manual"}),
            "",
            "existing volume spare",
        ),
        (page_crd(), "", "adds an API for everyone"),
        (deployment(volumes=[mount]), "-n default", "the PVC live"),
        (obj("ResourceQuota"), "-n default", "--allow neighbors"),
        (
            obj("HorizontalPodAutoscaler", spec={"scaleTargetRef": {"kind": "Deployment", "name": "live"}}),
            "-n default",
            "scaleTargetRef",
        ),
    ):
        with pytest.raises(BenchmarkError, match=message):
            measure(server, save(tree), options)
    for tree, patch in (
        (service(), {"spec": {"type": "LoadBalancer"}}),
        (webhook(), {"webhooks": []}),
        (deployment(), {"spec": {"template": {"spec": {"priorityClassName": "high"}}}}),
    ):
        with pytest.raises(BenchmarkError, match=r"the patch of .*--allow"):
            measure(server, save_steps([tree], {"patch": "a", "with": patch}))


def test_a_copy_that_would_call_the_original_service_is_refused(server):
    server.client.apply(
        [obj("Namespace", "prod"), service("db") | {"metadata": {"name": "db", "namespace": "prod"}}]
    )
    with pytest.raises(BenchmarkError, match=r"db\.prod leads to an existing Service"):
        measure(server, save(service("db"), obj("ConfigMap", data={"host": "db.prod", "file": "db.conf"})))
    for host, options in (
        ("db.prod", ""),
        ("tcp://db.prod.svc.cluster.local:5", ""),
        ("db", "-n prod"),
        ("http://db-0.db:5/", "-n prod"),
    ):
        caller = deployment(containers=[{"name": "a", "image": "a", "env": [{"name": "A", "value": host}]}])
        with pytest.raises(BenchmarkError, match=r"db\S* leads to an existing Service"):
            measure(server, save(caller), options)
    harmless = obj("ConfigMap", data={"a": "the db is db.prod.example.com", "b": "kubernetes.default.svc"})
    assert medians(measure(server, save(harmless), "-n prod"))["create: throughput"] > 0


def test_the_flag_allows_an_effect_and_a_workload_without_pods_is_reported(server):
    result = measure(server, save(service(type="LoadBalancer")), "-n default --allow cloud")
    assert medians(result)["create: throughput"] > 0
    assert "created no pods" in result.facts["Pods"]


def test_a_webhook_and_an_aggregated_role_apply_only_to_the_run(server):
    rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]
    role = obj(
        "ClusterRole",
        metadata={"labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"}},
        rules=rules,
    )
    plan = Plan(save(role, webhook()))
    with start_run(plan, RunTarget(endpoint_of(server.kubeconfig, None, ask=False), "default")) as run:
        run.measure(plan.steps[0])
        server.settled()
        with pytest.raises(ApiError, match="failed calling webhook"):
            server.client.create(obj("Secret", metadata={"labels": {"bench.kube-actors.dev/run": "default"}}))
        server.client.apply([obj("Secret"), obj("ClusterRole")])
        assert not any("secrets" in each.resources for each in server.client.get("clusterrole/view").rules)


def test_a_user_with_one_namespace_can_run_and_the_cleanup_retries_and_spares_the_rest(server, capsys):
    binding = obj(
        "RoleBinding",
        roleRef={"kind": "ClusterRole", "name": "edit"},
        subjects=[{"kind": "User", "name": "dev"}],
    )
    server.client.apply([binding, deployment("web-0")])
    server.client.wait_for("deployment/web-0")
    server.settled()
    config = yaml.safe_load(Path(server.kubeconfig).read_text())
    config["users"][0]["user"]["as"] = "dev"
    Path("dev").write_text(json.dumps(config))
    user = SimpleNamespace(kubeconfig="dev")
    file = save_steps([deployment(), service()], count=2)

    def list_uids():
        return [
            each.metadata.uid
            for kind in ("deployments", "services", "pods")
            for each in server.client.list(kind)
        ]

    before = list_uids()
    with pytest.raises(BenchmarkError, match="give --namespace"):
        measure(user, file)
    server.faults.fail(status=503, verb="delete", agent="kube-bench", times=2)
    assert medians(measure(user, file, "--namespace default"))["create: pods"] == 2
    assert list_uids() == before
    assert "cleanup: deleting" in capsys.readouterr().err


def test_the_time_from_the_request_includes_the_wait_for_a_controller(server):
    server.faults.delay(0.5, verb="create", resource="deployments")
    rows = medians(measure(server, save(deployment()), "-n default"))
    assert rows["create: request to pod ready max"] >= rows["create: pod ready max"] + 500


def test_a_pod_that_is_not_ready_is_explained_by_why(server):
    mount = {"volumeMounts": [{"name": "a", "mountPath": "/a"}]}
    web = deployment(container=mount, volumes=[{"name": "a", "secret": {"secretName": "serving-cert"}}])
    [why] = measure(server, save(web), "-n default --timeout 4").invalid
    assert re.search(r"never became ready.*\n  FailedMount: .*serving-cert", why)


async def test_an_operators_pods_and_its_reaction_to_a_patch_are_timed(server):
    async def reconcile(page, client):
        pods = deployment(page.metadata.name, annotations={"sim.kube-actors.dev/stop-delay": "1s"})
        await client.apply(pods, owner=page)
        await client.wait_for("deployment", page.metadata.name)
        if page.spec["size"] != (page.status or {}).get("size"):
            await asyncio.sleep(0.5)  # the delay to measure
            await client.patch(page, {"status": {"phase": "Running", **page.spec}}, subresource="status")

    steps = {"patch": "a", "with": {"spec": {"size": 2}}}, {"delete": "a"}
    file = save_steps([obj("Page", spec={"size": 1})], *steps, until="Running", count=2)
    async with Client.from_kubeconfig(server.kubeconfig) as client:
        await client.apply(page_crd())
        await client.wait_for("crd/pages.example.com")
        async with Controller("pages", reconcile).running(client):
            rows = medians(await asyncio.to_thread(measure, server, file, "-n default"))
    assert rows["create: pods"] == 2
    assert rows["patch: copy ready p50"] >= 500
    assert rows["delete: copy gone p50"] >= 1000


def test_a_pod_with_a_new_image_is_ready_only_after_its_restart(server):
    pod = deployment(annotations={"sim.kube-actors.dev/stop-delay": "500ms"})["spec"]["template"]
    patch = {"patch": "a", "with": {"spec": {"containers": [{"name": "c", "image": "new"}]}}}
    assert medians(measure(server, save_steps([pod], patch), "-n default"))["patch: copy ready max"] >= 500


def test_a_copys_operator_is_deleted_only_when_its_custom_resources_are_gone(server):
    server.client.apply(page_crd())
    plan = Plan(save(deployment(), obj("Page", metadata={"finalizers": ["example.com/a"]})))
    create, delete = plan.steps
    with start_run(plan, RunTarget(endpoint_of(server.kubeconfig, None, ask=False), "default")) as run:
        run.measure(create)
        with pytest.raises(BenchmarkError, match="the Page web still exists, with the finalizers"):
            run.measure(replace(delete, timeout=3))
        assert server.client.get("namespace/default-0").status.phase == "Active"
        assert server.client.get("deployment/web", namespace="default-0").status.ready_replicas == 1
        server.client.patch("page/web", {"metadata": {"finalizers": None}}, namespace="default-0")


def test_the_report_names_the_initial_delay_of_a_probe_and_the_medians(server):
    def probed(seconds):
        probe = {"tcpSocket": {"port": 80}, "initialDelaySeconds": seconds, "periodSeconds": 1}
        return save(
            deployment(
                container={"readinessProbe": probe, "livenessProbe": probe | {"initialDelaySeconds": 900}}
            )
        )

    facts = measure(server, probed(1), "-n default").facts
    assert facts["Probes"].endswith("initial delays: 1 s in deployment/web")
    assert "median of the runs" in facts["Figures"]
    [why] = measure(server, probed(180), "-n default --timeout 3").invalid
    assert "initial delays of probes: 180 s in deployment/web" in why
