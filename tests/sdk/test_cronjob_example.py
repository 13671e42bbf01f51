"""The CronJob example runs unchanged in an embedded cluster, as a pod, and against kube-apiserver."""

import asyncio
import shutil
import subprocess
import sys
from importlib import import_module

import pytest
import yaml

from kube import Client, Cluster, ForbiddenError, ImageRule
from kube.testing import serving_certificate, shake
from tests.e2e.harness import REPOSITORY
from tests.platforms.home import home_variables
from tests.real_apiserver import real_apiserver
from tests.sdk.contract.world import manifest
from tests.sdk.test_deployed_controller import BARE
from tests.sdk.test_webhooks import write_certificate
from tests.store.servers import free_port

pytestmark = pytest.mark.long
EXAMPLE = REPOSITORY / "examples/cronjob"
V1, V2 = (("batch.example.com", version, "cronjobs") for version in ("v1", "v2"))
COUNTS = [5, pytest.param(2000, marks=[pytest.mark.slow, pytest.mark.timeout(1800)])]


@pytest.fixture
def operator(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLE)
    return import_module("cronjobs").operator


def print_manifests(*options):
    command = [sys.executable, "-m", "kube", "crd", EXAMPLE / "cronjobs.py", *options]
    return subprocess.check_output(command, text=True)


def cron_job(name, version="v1", **spec):
    spec = {"image": "a", "schedule": "0 0 29 2 *", "secretName": "login", **spec}
    return manifest(f"batch.example.com/{version}", "CronJob", name, spec=spec)


async def create_until_refused(client, obj):
    """kube-apiserver does not report when it has loaded a webhook configuration."""
    async with asyncio.timeout(60):
        while True:
            await client.create(obj, dry_run=True)


async def exercise(client, count, restart=None):
    async def change_secret(key):
        await client.apply(manifest("v1", "Secret", "login", data={key: "eA=="}))
        for name in names:
            await client.wait_for(
                V1, name, lambda it: (it.status or {}).get("variables") == [key], timeout="10m"
            )

    with pytest.raises(ForbiddenError, match="five fields"):
        await create_until_refused(client, cron_job("bad", schedule="daily"))
    names = [f"c{number}" for number in range(count)]
    await client.apply(map(cron_job, names))
    await change_secret("BEFORE")
    if restart:
        await restart()
    await change_secret("AFTER")
    assert [each.spec["schedule"]["month"] for each in await client.list(V2)] == ["2"] * count
    for minute in ("1", "*"):  # the second apply makes the server convert parts of the object
        await client.apply(cron_job("c0", "v2", schedule={"minute": minute}, suspend=True))
    await client.patch(
        V1, "c0", {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, subresource="status"
    )
    [found] = await client.apply(cron_job("c0", schedule="* * * * *"))
    assert (found.spec["failedJobsHistoryLimit"], found.spec["suspend"]) == (3, False)
    await client.wait_for(V1, "c0", lambda it: it.status.get("active"), timeout="2m")
    await client.delete(V1, "c0")
    await client.wait_for(V1, "c0", "condition=Ready=False", timeout="2m")
    await client.delete_collection("jobs", propagation_policy="Background")
    await client.wait_for_deletion(V1, "c0", timeout="2m")


@pytest.mark.parametrize("count", COUNTS)
async def test_it_runs_embedded(operator, count):
    api = import_module("cronjob_api")
    async with (
        Cluster(**BARE, manifests=[api.CronJob, api.CronJobV2]) as cluster,
        operator.running(cluster.client),
    ):
        await exercise(cluster.client, count)


@pytest.mark.parametrize("count", COUNTS)
async def test_it_runs_through_a_restart_of_kube_apiserver(operator, count, tmp_path):
    async def restart():
        await asyncio.to_thread(server.kill)
        await asyncio.to_thread(server.start)

    port = free_port()
    write_certificate(tmp_path)
    manifests = print_manifests(f"--webhook-url=https://127.0.0.1:{port}", f"--webhook-ca={tmp_path}/ca.crt")
    with real_apiserver(tmp_path) as server:
        async with Client.from_kubeconfig(server.kubeconfig) as client:
            await client.apply(manifests)
            async with operator.running(
                client, lease="a", webhook_listen=("127.0.0.1", port), cert_dir=tmp_path
            ):
                await exercise(client, count, restart)


async def test_its_manifests_deploy_it(tmp_path):
    certificate = serving_certificate("cronjobs.cronjobs.svc")
    (tmp_path / "ca.crt").write_text(certificate.authority, encoding="utf-16", newline="\r\n")
    files = {"tls.crt": certificate.certificate, "tls.key": certificate.key}
    command = (sys.executable, str(EXAMPLE / "cronjobs.py"))
    rule = ImageRule(
        image="example.com/cronjobs",
        command=command,
        environment={"LISTEN_HOST": "127.0.0.1", **home_variables(tmp_path)},
    )
    async with Cluster(listen=("127.0.0.1", 0), programs=[rule], controllers=("*", "-job")) as cluster:
        client = cluster.client
        await client.apply([print_manifests(f"--webhook-ca={tmp_path}/ca.crt"), EXAMPLE / "deploy.yaml"])
        await client.apply(manifest("v1", "Secret", "cronjobs", stringData=files), namespace="cronjobs")
        await client.wait_for("deployment/cronjobs", namespace="cronjobs", timeout="2m")
        await exercise(client, 1)


def test_cert_manager_injects_the_ca_by_default():
    documents = list(yaml.safe_load_all(print_manifests("--webhook-service=ops/hooks")))
    assert [each["metadata"]["annotations"] for each in documents] == [
        {"cert-manager.io/inject-ca-from": "ops/hooks"}
    ] * 3


def test_it_survives_a_kill_after_it_has_started_a_job(operator):
    own = import_module("test_cronjobs")
    options = {"virtual_time": True, "timeout": "10m", "runs": 2, "quiet": 2, "only": "kill:create Job*1"}
    assert (
        shake(operator.run, own.run_twice_and_delete, setup=[own.CronJob, own.CronJobV2], **options).trials
        == 1
    )


@pytest.mark.parametrize(
    "selection", ["not single_fault", pytest.param("single_fault", marks=pytest.mark.slow)]
)
def test_its_own_tests_pass(tmp_path, selection):
    assert not any("Any" in each.read_text() for each in EXAMPLE.glob("*.py"))
    folder = shutil.copytree(EXAMPLE, tmp_path / "cronjob")
    subprocess.run([sys.executable, "-m", "pytest", "-q", "-k", selection], cwd=folder, check=True)
