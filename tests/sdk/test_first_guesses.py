"""What a Python developer types first either works, or gets a message with the spelling that does."""

import asyncio
import re
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

import kube
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Pod
from kube.simulation import LoopClock, run
from kube.testing import KubeServer
from tests.e2e.harness import REPOSITORY
from tests.sdk.contract.world import deployment, manifest

CRD = REPOSITORY / "tests/sdk/website_crd.yaml"
SITE = manifest("example.com/v1", "Website", "blog", spec={"image": "nginx"})


def on_virtual_time(test):
    """The test gets a cluster with two nodes, a Website, and the Deployment web with two ready pods."""

    async def main():
        manifests = [CRD, SITE, deployment("web", 2)]
        async with kube.Cluster(
            nodes=2, clock=LoopClock(1_800_000_000), seed=1, manifests=manifests
        ) as cluster:
            await cluster.client.wait_for("deployment/web")
            await test(cluster, cluster.client)

    return lambda: run(main())


WRONG = {
    "await c.list('pods', labels={'app': 'web'})": "did you mean label_selector?",
    "await c.list('pods', label_selector={'app': 'a,b'})": '"app in (a, b)"',
    "await c.list('pods', label_selector={'replicas': 1})": "a dict of strings",
    "pod.name": "use .metadata.name",
    "site.name": "use .metadata.name",
    "pod['metadata']['name']": "use .metadata, or convert it with kube.to_dict(obj)",
    "dict(pod)": "kube.to_dict(obj)",
    "dict(await c.list('pods'))": "kube.to_dict(obj)",
    "pod.status.podIP": "use .pod_ip",
    "pod.to_dict()": "use kube.to_dict(obj)",
    "pod.spec.node_name = 'a'": "client.patch, or make a copy with msgspec.structs.replace(obj, node_name=...)",
    "site.status = {}": "client.patch",
    "await c.patch_status(site, {})": 'use patch(obj, changes, subresource="status")',
    "await c.delete('pod', 'nope', ignore_not_found=True)": "did you mean missing_ok?",
    "await c.exists('pod', 'nope')": "use get(kind, name, missing_ok=True)",
    "await c.evict('deployment/web')": "only pods can be evicted",
    "await c.wait_for('deployment/web', 'Availble')": 'The nearest one that it has had is "Available"',
    "await c.wait_for(pod, 'Runing')": 'The nearest one that it has had is "Running"',
    "await c.wait_for(pod, 'condition=Ready=yes')": '"condition=Ready=False"',
    "await c.wait_for(pod, timeout='soon')": "such as 500ms",
    "await c.wait_for('pods')": 'label_selector="app=web"',
    "await c.wait_for('pods', 'web', 'Ready', label_selector='app=web')": 'label_selector="app=web"',
    "await c.wait_for('pods', label_selector='app=none')": "No Pod in the namespace default matches app=none",
    "await c.wait_for(site)": "timed out",
    "await c.wait_for('service/kubernetes')": "pass a condition or a function",
    "await c.set_condition(site, 'Ready', 'false')": "True, False or None",
    "await cluster.add_node('node-0')": "is running already",
    "cluster.faults.fail(status=200)": "from 400 to 599",
    "kube.Cluster(node=3)": "did you mean nodes?",
    "import kube.base.distribution_name": "write import kube",
    "kube.Cluster(port=0)": "did you mean listen?",
    "kube.Cluster(version='1.34')": "did you mean kubernetes_version?",
    "kube.Cluster().__enter__()": "async with Cluster(), or in synchronous code: with kube.testing.KubeServer()",
    "kube.Controller('pods', print, namespace='a')": "did you mean namespaces?",
    "open(cluster.kubeconfig)": "kube.write_kubeconfig(path, cluster.kubeconfig())",
    "f'--kubeconfig={cluster.kubeconfig}'": "Cluster.kubeconfig is a method",
    "await cluster.apply(pod)": "use .client.apply",
    "await cluster.add_node('big', cpu='8')": "pass KubeletConfig(",
    "await c.list('pods', all_namespaces=True)": "leave it out",
    "await c.list('pods', namespace='all')": "leave out the namespace",
    "await c.watch('pods', namespace='all').start()": "leave out the namespace",
    "await c.delete('deployment', 'web', wait=True)": "call wait_for_deletion",
    "[each async for _, each in c.watch('pods')]": "use event.type and event.object",
    "c.delte": "did you mean delete?",
}


@on_virtual_time
async def test_a_wrong_guess_names_the_right_spelling(cluster, c):
    pod, site = (await c.list("pods"))[0], await c.get("website/blog")
    for guess, hint in WRONG.items():
        names = {"kube": kube, "cluster": cluster, "c": c, "pod": pod, "site": site}
        exec(f"async def guess(): {guess}", names)
        with pytest.raises(Exception, match=re.escape(hint)):
            await names["guess"]()
    assert not hasattr(kube, "Pod")


@on_virtual_time
async def test_a_method_that_only_looks_alike_is_not_suggested(cluster, c):
    with pytest.raises(AttributeError, match=r"no attribute 'table'$"):
        _ = c.table


@on_virtual_time
async def test_a_namespace_that_is_named_all_gives_no_warning(cluster, c):
    await c.create(manifest("v1", "Namespace", "all"))
    assert not await c.list("pods", namespace="all")


def test_every_kind_has_the_hints_and_completion_does_not_offer_them():
    for resource in build_builtin_resource_table():
        with pytest.raises(AttributeError, match=r"use \.api_version"):
            _ = resource.type.apiVersion
    assert {"name", "apiVersion", "metadata"} & set(dir(Pod())) == {"metadata"}


@on_virtual_time
async def test_selectors_are_dicts_too(cluster, c):
    assert len(await c.list("pods", label_selector={"app": "web"})) == 2
    assert len(await c.list("pods", label_selector={"app": "web", "tier": "db"})) == 0
    assert len(await c.list("pods", field_selector={"spec.nodeName": "node-0"})) == 1
    async with kube.Informer(c, "deployments", label_selector={"app": "db"}) as informer:
        await informer.wait_synced()
        assert len(informer.lister) == 0


@on_virtual_time
async def test_a_wait_without_a_condition_is_for_the_rollout(cluster, c):
    slow = {"metadata": {"annotations": {"sim.kube-actors.dev/readiness-delay": "20s"}}}
    await c.patch("deployment/web", {"spec": {"template": slow}})
    with pytest.raises(TimeoutError):
        await c.wait_for("deployment/web", timeout=timedelta(seconds=10))
    await c.wait_for("deployment/web", "condition=Available")
    await c.wait_for("deployment/web", timeout="2m")
    pods = [each for each in await c.list("pods") if not each.metadata.deletion_timestamp]
    assert [each.metadata.annotations for each in pods] == [slow["metadata"]["annotations"]] * 2


@on_virtual_time
async def test_a_wait_with_a_selector_is_for_all_that_match(cluster, c):
    first, second = await c.wait_for("pods", label_selector="app=web", condition="Ready")
    await c.patch(second, {"metadata": {"annotations": {"sim.kube-actors.dev/readiness": "false"}}})
    await c.wait_for(second, "condition=Ready=False", timeout="1m")
    with pytest.raises(TimeoutError, match=f"pods/{second.metadata.name}\nPod") as raised:
        await c.wait_for("pods", "Ready", label_selector={"app": "web"})
    assert first.metadata.name not in str(raised.value)


@on_virtual_time
async def test_the_models_of_the_official_client_are_objects(cluster, c):
    from kubernetes import client as models  # it is slow to import

    about = models.V1ObjectReference(kind="Pod", name="web", namespace="default")
    when = datetime(2027, 1, 1, tzinfo=UTC)
    event = models.CoreV1Event(
        metadata=models.V1ObjectMeta(name="a"), involved_object=about, last_timestamp=when
    )
    assert (await c.create(event)).last_timestamp == "2027-01-01T00:00:00Z"
    config = models.V1ConfigMap(metadata=models.V1ObjectMeta(name="a"), data={"some_key": "1"})
    assert (await c.apply([config]))[0].data == {"some_key": "1"}
    config.data = {"b": "2"}
    assert (await c.patch("cm/a", config)).data == {"some_key": "1", "b": "2"}
    assert (await c.update(config)).data == {"b": "2"}
    await c.delete(config)
    assert await c.get("cm/a", missing_ok=True) is None


@on_virtual_time
async def test_drain_respects_budgets_and_leaves_the_pods_of_daemon_sets(cluster, c):
    agent = deployment("agent") | {"kind": "DaemonSet"}
    del agent["spec"]["replicas"]
    budget = {"minAvailable": 2, "selector": {"matchLabels": {"app": "web"}}}
    await c.apply([agent, manifest("policy/v1", "PodDisruptionBudget", "web", spec=budget)])
    await c.wait_for("daemonset/agent")
    with pytest.raises(TimeoutError, match=r"draining node-1\n  <Pod default/web-.*disruption budget"):
        await cluster.drain("node-1", timeout="3s")
    await c.patch("pdb/web", {"spec": {"minAvailable": 1}})
    await cluster.add_node("big")
    await cluster.drain("node-1")
    await c.wait_for("deployment/web")
    left = await c.list("pods", field_selector="spec.nodeName=node-1")
    assert [each.metadata.labels["app"] for each in left] == ["agent"]
    assert len({node.status.addresses[0].address for node in await c.list("nodes")}) == 3


@on_virtual_time
async def test_a_scale_is_read_and_written(cluster, c):
    scale = await c.get_scale("deployment/web")
    await c.update_scale("deployment", "web", replace(scale, spec=replace(scale.spec, replicas=3)))
    assert (await c.wait_for("deployment/web")).status.ready_replicas == 3
    with pytest.raises(kube.ConflictError):
        await c.update_scale("deployment", "web", scale)


async def test_a_fault_has_any_status_in_process_and_over_https():
    async with (
        kube.Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster,
        kube.Client.from_kubeconfig(cluster.kubeconfig()) as remote,
    ):
        for status, reason in {
            401: "Unauthorized",
            403: "Forbidden",
            404: "NotFound",
            502: "",
            504: "Timeout",
        }.items():
            for client in (cluster.client, remote):
                with (
                    cluster.faults.fail(verb="create", status=status),
                    pytest.raises(kube.ApiError) as raised,
                ):
                    await client.create(manifest("v1", "ConfigMap", "a"))
                assert (raised.value.code, raised.value.reason) == (status, reason)


async def test_why_knows_how_the_scheduler_is_configured():
    profile = {"plugins": {"score": {"enabled": [{"name": "NodeResourcesFit", "weight": 7}]}}}
    settings = {"scheduler_config": {"profiles": [profile]}, "manifests": deployment("web")}
    async with kube.Cluster(nodes=2, **settings) as cluster:
        await cluster.client.wait_for("deployment/web")
        assert re.search(r"NodeResourcesFit +7 ", await cluster.client.why("deployment/web"))


async def test_a_cluster_whose_manifests_are_refused_leaves_nothing_running():
    before = asyncio.all_tasks()
    with pytest.raises(kube.ApiError, match="Website"):
        await kube.Cluster(manifests=SITE).start()
    assert asyncio.all_tasks() == before


async def test_fastapi_rejects_an_object_or_a_list_with_a_hint():
    from fastapi.encoders import jsonable_encoder  # slow to import

    async with kube.Cluster(nodes=0) as cluster:
        listed = await cluster.client.list("namespaces")
    for value in (listed, listed[0]):
        with pytest.raises(ValueError, match=re.escape("kube.to_dict(obj)")):
            jsonable_encoder(value)
    assert len(jsonable_encoder(kube.to_dict(listed))["items"]) == len(listed) > 0


def test_a_controller_in_a_plain_with_block_names_the_servers_method():
    async def reconcile(*_): ...

    controller = kube.Controller("configmaps", reconcile)
    hint = re.escape("with kube_server.running(controller)")
    with (
        KubeServer(nodes=0) as server,
        pytest.raises(TypeError, match=hint),
        controller.running(server.client),
    ):
        pass
