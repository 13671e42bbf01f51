"""The CronJob operator's whole life in containers, with its own manifests and the role that a test prints."""

import sys
from importlib import import_module

import pytest
import yaml

from kube import Client, Cluster, Operator
from kube.cri.interface import RuntimeUnavailableError
from kube.testing import serving_certificate
from tests.cri.gate import refuse
from tests.integration.operator_lifecycle.story import NAMESPACES, TIMEOUT, Story, wait_until, write_releases
from tests.sdk.contract.world import manifest
from tests.sdk.test_cronjob_example import EXAMPLE, V1, cron_job
from tests.sdk.test_deployed_controller import BARE

OWN = {"namespace": "cronjobs"}
HOST = "cronjobs.cronjobs.svc"


@pytest.fixture
async def printed_roles(real_node, monkeypatch):
    """The roles of two replicas that were tested in two other namespaces, with their Lease in a third."""
    monkeypatch.syspath_prepend(EXAMPLE)
    example = import_module("cronjobs")
    operator = Operator([example.controller])
    async with (
        Cluster(**BARE, listen=("127.0.0.1", 0), test_bench=True, manifests=[example.CronJob]) as cluster,
        Client.from_kubeconfig(cluster.kubeconfig()) as own,
        operator.running(own, lease="cronjobs"),
        operator.running(own, lease="cronjobs"),
    ):
        for namespace in ("kube-public", "kube-system"):
            cron = await cluster.client.create(cron_job("a", suspend=True), namespace=namespace)
            await cluster.client.wait_for(cron, lambda it: it.status, timeout=TIMEOUT)
            await start_job(cluster.client, cron)
        requests = cluster.requests
    return list(yaml.safe_load_all(requests.role("cronjobs")))


async def start_job(client, cron):
    await client.patch(cron, {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, subresource="status")
    await client.patch(cron, {"spec": {"schedule": "* * * * *", "secretName": None, "suspend": False}})
    await client.wait_for(cron, lambda it: it.status.get("active"), timeout=TIMEOUT)


@pytest.fixture
async def cluster(real_node, tmp_path, monkeypatch):
    write_releases(tmp_path)
    monkeypatch.chdir(tmp_path)
    images = [
        f"example.com/cronjobs:new={sys.executable} new/cronjobs.py",
        f"example.com/cronjobs={sys.executable} old/cronjobs.py",
    ]
    options = {"dns_upstreams": (), "image_dir": tmp_path / "images", "controllers": ("*", "-job")}
    made = Cluster(runtime="oci", nodes=2, host_images=images, namespace_deletion_delay=0, **options)
    try:
        await made.start()
    except RuntimeUnavailableError as error:
        refuse(error)
    yield made
    await made.stop()


async def wait_for_replicas(client):
    async def have_old_pods_gone():
        return len(await client.list("pods", **OWN)) == 2

    await client.wait_for("deployment/cronjobs", **OWN, timeout=TIMEOUT)
    await wait_until(have_old_pods_gone)
    assert [each.status.container_statuses[0].restart_count for each in await client.list("pods", **OWN)] == [
        0,
        0,
    ]


async def write_secret(client, pair):
    files = {"tls.crt": pair.certificate, "tls.key": pair.key}
    await client.apply(manifest("v1", "Secret", "cronjobs", stringData=files), **OWN)


async def rotate_certificate(story, old):
    async def is_mounted():
        pods = await client.list("pods", **OWN)
        return {(await client.exec(each, ["cat", "/tls/tls.crt"])).stdout for each in pods} == {
            new.certificate
        }

    client = story.client
    new = serving_certificate(HOST)
    (story.folder / "ca.crt").write_text(old.authority + new.authority)
    await story.apply_crd("new")
    await write_secret(client, new)
    await wait_until(is_mounted)
    (story.folder / "ca.crt").write_text(new.authority)
    await story.apply_crd("new")
    await story.let_clients_write()


async def test_no_valid_request_fails_between_installation_and_removal(printed_roles, cluster, tmp_path):
    async def roll_out(release):
        container = {"name": "operator", "image": f"example.com/cronjobs:{release}"}
        await client.patch(
            "deployment/cronjobs", {"spec": {"template": {"spec": {"containers": [container]}}}}, **OWN
        )
        await wait_for_replicas(client)

    client = cluster.client
    story = Story(client, tmp_path)
    rules = {each["kind"]: {"rules": each["rules"]} for each in printed_roles}
    assert len(rules) == len(printed_roles) == 2
    # The manifests leave more room than kubebuilder's limit, which has to be enough for a small cluster.
    manifests = yaml.safe_load_all((EXAMPLE / "deploy.yaml").read_text().replace("256Mi", "128Mi"))
    installed = await client.apply([each | rules.get(each["kind"], {}) for each in manifests])
    pair = serving_certificate(HOST)
    (tmp_path / "ca.crt").write_text(pair.authority)
    await story.apply_crd("old")
    await write_secret(client, pair)
    await wait_for_replicas(client)

    async with story.traffic():
        await story.upgrade(roll_out)
        await rotate_certificate(story, pair)
        leader = (await client.get("lease/cronjobs", **OWN)).spec.holder_identity.partition("_")[0]
        await cluster.drain((await client.get("pod", leader, **OWN)).spec.node_name, timeout=TIMEOUT)
        await wait_for_replicas(client)
        await story.roll_back(roll_out)

    await start_job(client, await client.get(V1, "unfit", namespace=NAMESPACES[0]))
    await client.delete("namespace", NAMESPACES[0])
    await client.wait_for_deletion("namespace", NAMESPACES[0], timeout=TIMEOUT)
    await story.delete_crd()
    for each in reversed(installed):
        await client.delete(each)
    await client.wait_for_deletion("namespace/cronjobs", timeout=TIMEOUT)
