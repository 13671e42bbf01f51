"""What a failed wait and a failed test say about the cluster."""

from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest

from kube import Client, Cluster, to_yaml, write_kubeconfig
from kube.api.types.core_v1 import Event, Pod
from kube.why.report import HEIGHT, WIDTH, describe_unready_objects
from tests.work import record_calls

DEFINITION = Path(__file__).parents[1] / "testing/shop/definition.yaml"


def manifest(
    kind: str, name: str, version: str = "v1", /, metadata: Any = (), **fields: Any
) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **dict(metadata)}, **fields}


def deployment(name: str, script: str, metadata: Any = (), **annotations: str) -> dict[str, Any]:
    annotations = {f"sim.kube-actors.dev/{key}": value for key, value in annotations.items()}
    template = {
        "metadata": {"labels": {"app": name}, "annotations": annotations},
        "spec": {"containers": [{"name": "main", "image": "busybox", "command": ["sh", "-c", script]}]},
    }
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("Deployment", name, "apps/v1", metadata, spec=spec)


async def until(client: Client, kind: type, text: str) -> None:
    async with client.watch(kind) as events:
        async for event in events:
            if text in to_yaml(event.object):
                return


async def failure(client: Client, kind: str, name: str, **options: Any) -> str:
    with pytest.raises(TimeoutError) as raised:
        await client.wait_for(kind, name, "Available", timeout=0.01, **options)
    return str(raised.value)


@pytest.mark.kube_cluster(listen=("127.0.0.1", 0))
async def test_a_crash_is_explained_with_its_log_and_without_secrets(
    kube_cluster: Cluster, tmp_path: Path
) -> None:
    encoded = b64encode(b"hunter22").decode()
    secret = manifest("Secret", "database", stringData={"password": "hunter22", "replicas": "1"})
    await kube_cluster.client.apply(
        [secret, deployment("web", f"echo denied hunter22 {encoded}; exit 3", readiness="false")]
    )
    await until(kube_cluster.client, Pod, "CrashLoopBackOff")
    await until(kube_cluster.client, Event, "BackOff")
    await kube_cluster.client.wait_for("deploy", "web", lambda found: len(found.status.conditions) == 2)
    write_kubeconfig(tmp_path / "config", kube_cluster.kubeconfig())
    async with Client.from_kubeconfig(tmp_path / "config") as remote:
        texts = [await failure(client, "deployment", "web") for client in (kube_cluster.client, remote)]
    for text in (*texts, await describe_unready_objects(kube_cluster.client, kube_cluster.client.logs)):
        for part in ("Deployment default/web", "0/1 ready", "Available=", "Pod web-", "Warning BackOff"):
            assert part in text
        assert "hunter22" not in text
        assert encoded not in text
    assert any("exit code 3" in text and "| denied *** ***" in text for text in texts)


async def test_a_log_is_left_out_if_the_pods_secret_cannot_be_read(kube_cluster: Cluster) -> None:
    client = kube_cluster.client
    await client.apply(
        [manifest("Secret", name, stringData={"word": f"{name}-22"}) for name in ("open", "shut")]
    )
    for name in ("open", "shut"):
        workload = deployment(name, f"echo denied {name}-22; exit 3")
        workload["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"secretRef": {"name": name}}]
        await client.apply(workload)
        await client.wait_for("pods", "CrashLoopBackOff", label_selector=f"app={name}")
    with kube_cluster.faults.fail(resource="secrets", name="shut", user="kubernetes-admin", status=403):
        masked, omitted = [await client.why(f"deployment/{name}") for name in ("open", "shut")]
    assert "denied ***" in masked
    assert "shut-22" not in omitted
    assert "the Secret shut can't be read" in omitted


@pytest.mark.parametrize(("script", "is_ignored"), [("echo boom >&2; exit 1", True), ("sleep 999", False)])
async def test_a_failed_wait_says_that_a_simulated_command_was_not_run(
    kube_cluster: Cluster, script: str, is_ignored: bool
) -> None:
    client = kube_cluster.client
    await client.apply(deployment("web", script))
    await client.wait_for("deployment/web")
    (pod,) = await client.list("pods", namespace="default")
    for target, selector in ((f"pod/{pod.metadata.name}", None), ("pods", "app=web"), ("deploy/web", None)):
        with pytest.raises(TimeoutError) as raised:
            await client.wait_for(target, "CrashLoopBackOff", label_selector=selector, timeout=0.2)
        assert ("is simulated, and the command of main was not run. Use" in str(raised.value)) == is_ignored


async def test_an_explanation_copies_no_pods(kube_cluster: Cluster) -> None:
    workload = deployment("web", "sleep 999")
    workload["spec"]["replicas"] = 30
    await kube_cluster.client.apply(workload)
    await kube_cluster.client.wait_for("deployment/web")
    with record_calls() as calls:
        assert "30" in await kube_cluster.client.why("deployment/web")
    assert calls.count("deep_copy") < 5


async def test_a_missing_object_is_named_with_its_namesakes(kube_cluster: Cluster) -> None:
    client = kube_cluster.client
    assert (await failure(client, "service", "kubernetes", namespace="kube-system")).splitlines() == [
        "timed out waiting for the condition on services/kubernetes",
        "Service kube-system/kubernetes does not exist.",
        "  Some that exist: default/kubernetes",
    ]
    assert "Ready=True" in await failure(client, "node", "node-0")
    assert (await describe_unready_objects(client, client.logs)).startswith("All objects are ready.")


async def test_a_custom_object_comes_with_its_conditions_and_its_workloads(kube_cluster: Cluster) -> None:
    client = kube_cluster.client
    status = {"phase": "Late", "conditions": [{"type": "Ready", "status": "False", "message": "no backend"}]}
    _, shop = await client.apply([DEFINITION, manifest("Shop", "a", "example.com/v1", status=status)])
    owner = {"apiVersion": "example.com/v1", "kind": "Shop", "name": "a", "uid": shop.metadata.uid}
    await client.apply(
        deployment("web", "echo warming; sleep 999", {"ownerReferences": [owner]}, readiness="false")
    )
    await until(client, Pod, "startedAt")
    await client.wait_for("deployment", "web", lambda found: bool(found.status.conditions))
    for text in (await failure(client, "shop", "a"), await describe_unready_objects(client, client.logs)):
        for part in (
            "Shop default/a",
            "Ready: no backend",
            '{"phase":"Late"}',
            "Deployment default/web",
            "| warming",
        ):
            assert part in text


@pytest.mark.kube_cluster(nodes=0)
async def test_a_report_fits_on_a_screen_and_counts_the_rest(kube_cluster: Cluster) -> None:
    spec = {"containers": [{"name": "main", "image": "nginx"}]}
    await kube_cluster.client.apply([manifest("Pod", f"pod-{number:02}", spec=spec) for number in range(30)])
    lines = (await describe_unready_objects(kube_cluster.client, kube_cluster.client.logs)).splitlines()
    assert sum(1 + (len(line) - 1) // WIDTH for line in lines) == HEIGHT
    assert lines[-1] == f"and {30 - sum(line.startswith('Pod ') for line in lines)} more"
