"""A chart is installed as by Helm: it sees the cluster's version and kinds, and its hooks run in order."""

import asyncio
import json
import re

import pytest

from kube import Client, Cluster, write_kubeconfig
from kube.base.clock import LoopClock
from kube.cluster.manifests import apply_to_new_store
from kube.sdk.errors import WaitFailedError
from kube.simulation.loop import run
from kube.why.report import describe_unready_objects
from tests.addons.test_cert_manager import SELF_SIGNED, certificate, read_ca, webhook
from tests.cluster.test_charts import CRD, chart, helm, with_both_helms  # noqa: F401  # a fixture
from tests.e2e.harness import first_kubectl
from tests.platforms.home import home_variables

pytestmark = pytest.mark.long

CAKES = CRD.partition("---")[0]
CAPABILITIES = """
apiVersion: v1
kind: ConfigMap
metadata: {name: seen}
data:
  version: {{ .Capabilities.KubeVersion.Version }}
  kinds: {{ .Capabilities.APIVersions | sortAlpha | join " " }}
"""


@pytest.fixture
def write(chart, tmp_path, monkeypatch):  # noqa: F811  # the fixture
    """Returns a function that replaces the chart's templates, and returns the chart's path."""
    for name, value in home_variables(tmp_path).items():
        monkeypatch.setenv(name, value)

    def write(*objects):
        texts = (each if isinstance(each, str) else json.dumps(each, indent=1) for each in objects)
        (chart / "templates" / "objects.yaml").write_text("\n---\n".join(texts))
        return chart

    return write


def build(kind, name, hook="", weight=0, policy="", exit_code=None):
    annotations = {
        "helm.sh/hook": hook,
        "helm.sh/hook-weight": str(weight),
        "helm.sh/hook-delete-policy": policy,
    }
    tree = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}
    if hook:
        tree["metadata"]["annotations"] = {key: value for key, value in annotations.items() if value}
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    script = {} if exit_code is None else {"sim.kube-actors.dev/exit-code": str(exit_code)}
    if kind == "Job":
        template = {"metadata": {"annotations": script}, "spec": pod}
        return tree | {"apiVersion": "batch/v1", "spec": {"backoffLimit": 0, "template": template}}
    return tree | {"spec": pod} if kind == "Pod" else tree


async def list_in_order_of_last_write(cluster):
    found = [each for kind in ("secrets", "jobs") for each in await cluster.client.list(kind)]
    found.sort(key=lambda each: int(each.metadata.resource_version))
    return [each.metadata.name for each in found if not each.metadata.name.startswith("sh.helm")]


async def test_a_chart_sees_the_version_and_kinds_that_helm_install_sees(write):
    path = write(CAPABILITIES, CAKES.replace("shop.example", "template.example"))
    (path / "crds").mkdir()
    (path / "crds" / "cakes.yaml").write_text(CAKES)
    other = CAKES.replace("shop.example", "other.example")
    settings = {"nodes": 0, "kubernetes_version": "1.34"}
    async with Cluster(manifests=[path, other], **settings) as cluster:
        seen = (await cluster.client.get("configmap/seen")).data
    async with Cluster(manifests=other, listen=("127.0.0.1", 0), **settings) as cluster:
        await helm(cluster, path, "install", "shop", path)
        expected = (await cluster.client.get("configmap/seen")).data
    assert seen["version"] == expected["version"]
    assert seen["kinds"].split() == expected["kinds"].split()
    assert {"shop.example/v1/Cake", "other.example/v1/Cake"} < set(seen["kinds"].split())


async def test_a_chart_sees_the_kinds_of_a_cluster_that_is_reached_over_https(write, tmp_path):
    async with Cluster(
        nodes=0, manifests=CAKES, kubernetes_version="1.34", listen=("127.0.0.1", 0)
    ) as cluster:
        write_kubeconfig(tmp_path / "config", cluster.kubeconfig())
        async with Client.from_kubeconfig(tmp_path / "config") as client:
            await apply_to_new_store(client, write(CAPABILITIES))
        seen = (await cluster.client.get("configmap/seen")).data
    assert seen["version"].startswith("v1.34.")
    assert {"shop.example/v1/Cake", "v1/Pod", "apps/v1"} < set(seen["kinds"].split())


@with_both_helms
def test_a_chart_is_installed_on_virtual_time(write):
    path = write(CAPABILITIES, build("Job", "setup", "pre-install"))

    async def start():
        async with Cluster(
            manifests=path, clock=LoopClock(1_700_000_000.0), kubernetes_version="1.34"
        ) as cluster:
            assert (await cluster.client.get("job/setup")).status.succeeded == 1
            return (await cluster.client.get("configmap/seen")).data

    seen = run(start())
    assert seen["version"].startswith("v1.34.")
    assert "policy/v1beta1" not in seen["kinds"].split()


async def test_a_chart_may_use_the_kinds_of_a_later_chart(write, tmp_path):
    (tmp_path / "operator" / "templates").mkdir(parents=True)
    (tmp_path / "operator" / "Chart.yaml").write_text("{apiVersion: v2, name: operator, version: 1.0.0}")
    (tmp_path / "operator" / "templates" / "crd.yaml").write_text(CAKES)
    async with Cluster(nodes=0, manifests=[write(CRD.partition("---")[2]), tmp_path / "operator"]) as cluster:
        await cluster.client.get("cake/a")


def test_hooks_run_on_virtual_time_as_with_helm(write):
    path = write(
        build("Secret", "main"),
        build("Secret", "after-job", "pre-install", 10),
        build("Job", "job", "pre-install", 2),
        build("Secret", "b", "pre-install", -1),
        build("Secret", "a", "Pre-Install, pre-upgrade", -1),
        build("Secret", "temporary", "pre-install", policy="hook-succeeded"),
        build("Pod", "pod", "post-install", policy="before-hook-creation,hook-succeeded"),
        build("Secret", "last", "post-install", 1),
        build("Secret", "upgrade", "pre-upgrade"),
        build("Secret", "test", "test"),
        build("Secret", "also-test", "post-install,test", 2),
        build("Secret", "main", "pre-install", policy="hook-succeeded"),
    )

    async def start():
        async with Cluster(manifests=path) as cluster:
            assert await cluster.client.get("pod/pod", missing_ok=True) is None
            return await list_in_order_of_last_write(cluster)

    expected = ["a", "b", "job", "after-job", "main", "last", "also-test"]
    assert run(start()) == asyncio.run(start()) == expected


def test_a_failed_hook_fails_the_start_at_once_on_virtual_time(write):
    job = build("Job", "migrate", "pre-install", exit_code=3)
    job["spec"]["ttlSecondsAfterFinished"] = 0

    async def start():
        await Cluster(manifests=write(job), clock=LoopClock(1_700_000_000.0)).start()

    with pytest.raises(WaitFailedError, match="job/migrate is a Helm hook"):
        run(start())


@with_both_helms
async def test_a_failed_hook_fails_the_start_and_runs_again_at_the_next(write, tmp_path):
    path = write(build("Job", "migrate", "pre-install", exit_code=3), build("Secret", "main"))
    with pytest.raises(TimeoutError, match="job/migrate is a Helm hook"):
        await Cluster(manifests=path, data_dir=tmp_path / "data").start()
    write(build("Job", "migrate", "pre-install"), build("Secret", "main"))
    async with Cluster(manifests=path, data_dir=tmp_path / "data") as cluster:
        assert await list_in_order_of_last_write(cluster) == ["migrate", "main"]


async def test_upgrade_hooks_run_once_for_each_change_and_install_hooks_never_again(write, tmp_path, caplog):
    hooks = (
        build("Job", "always", "pre-install,pre-upgrade"),
        build("Job", "install", "post-install"),
        build("Job", "upgrade", "post-upgrade"),
    )

    async def start(name):
        main = build("Secret", "main") | {"stringData": {"a": name}}
        async with Cluster(manifests=write(*hooks, main), data_dir=tmp_path / "data") as cluster:
            uids = {each.metadata.name: each.metadata.uid for each in await cluster.client.list("jobs")}
            return await list_in_order_of_last_write(cluster), uids

    first, second = await start("a"), await start("b")
    assert first[0] == ["always", "main", "install"]
    assert second[0] == ["install", "always", "main", "upgrade"]
    assert first[1]["always"] != second[1]["always"]
    assert await start("b") == second
    assert "no longer in the manifests" not in caplog.text
    assert "deprecated" not in caplog.text


@pytest.mark.parametrize(
    "settings", [{"nodes": 0}, {"scheduler": False}, {"controllers": ("serviceaccount",)}]
)
async def test_a_cluster_that_runs_no_pods_does_not_wait_for_hooks(write, settings, monkeypatch):
    monkeypatch.setattr("kube.sdk.chart_hooks._START_SECONDS", 0.1)
    path = write(build("Job", "setup", "pre-install", policy="hook-succeeded"), build("Secret", "main"))
    async with Cluster(manifests=path, **settings) as cluster:
        assert set(await list_in_order_of_last_write(cluster)) == {"setup", "main"}


async def test_a_kustomization_keeps_objects_with_the_annotations_of_hooks(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", first_kubectl().rpartition("kubectl")[0])
    (tmp_path / "kustomization.yaml").write_text("resources: [a.json]")
    (tmp_path / "a.json").write_text(json.dumps(build("Secret", "a", "pre-upgrade")))
    async with Cluster(nodes=0, manifests=tmp_path) as cluster:
        await cluster.client.get("secret/a")


@pytest.mark.parametrize("run_loop", [asyncio.run, run], ids=["real", "virtual"])
def test_a_chart_gets_the_certificates_of_cert_manager(write, run_loop):
    path = write(SELF_SIGNED, certificate("web"), webhook())

    async def start():
        async with Cluster(nodes=0, manifests=path) as cluster:
            assert (await cluster.client.get("secret/web-tls")).data["ca.crt"] == await read_ca(
                cluster.client
            )

    run_loop(start())


async def test_another_clusters_release_of_the_same_name_is_not_upgraded(write):
    settings = {"nodes": 0, "listen": ("127.0.0.1", 0)}
    async with Cluster(manifests=write(build("Secret", "theirs")), **settings) as cluster:
        async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
            with pytest.raises(OSError, match="name that is still in use"):
                await apply_to_new_store(client, write(build("Secret", "ours")))
        assert await list_in_order_of_last_write(cluster) == ["theirs"]


async def test_a_release_that_the_user_has_installed_on_another_cluster_is_not_hidden(write):
    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
        path = write(build("Secret", "theirs"))
        await helm(cluster, path, "install", "shop", path)
        before = await cluster.client.get("secret/sh.helm.release.v1.shop.v1")
        async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
            with pytest.raises(OSError, match="name that is still in use"):
                await apply_to_new_store(client, [build("Secret", "plain"), write(build("Secret", "ours"))])
        assert await cluster.client.get(before) == before


def test_a_report_names_a_deleted_hook_only_if_its_success_was_assumed(write):
    assumed = build("Job", "assumed", "pre-install", policy="hook-succeeded")
    scripted = build("Job", "scripted", "pre-install", policy="hook-succeeded", exit_code=0)

    async def describe():
        async with Cluster(manifests=write(assumed, scripted)) as cluster:
            await cluster.settled()
            return await describe_unready_objects(cluster.client, None)

    assert re.search(r"did none of their work: Pod default/assumed-\w+$", run(describe()), re.MULTILINE)
