"""The clock that jumps, on ordinary loops. The real time that a test takes passes on the cluster's clock too."""

import asyncio
import json
import time
from base64 import b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from kube import ApiError, Client, Cluster
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.authentication_v1 import TokenRequest, TokenRequestSpec, UserInfo
from kube.api.types.certificates_v1 import CertificateSigningRequestCondition
from kube.apimachinery.time import to_seconds
from kube.base.clock import LoopClock
from kube.client.http.codec import JSON, HTTPRequest
from kube.client.http.transport import HTTPTransport
from kube.simulation import loop as virtual
from tests.apiserver.webhook.servers import Received, answer, serve
from tests.clock import FakeClock

LISTEN = ("127.0.0.1", 0)
BARE: dict[str, Any] = {"nodes": 0, "controllers": (), "scheduler": False}
POD = {"containers": [{"name": "main", "image": "busybox"}]}


def made(kind: str, name: str, version: str = "v1", **fields: Any) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def cron_job(**job: Any) -> dict[str, Any]:
    """Its pods run for 20 s, once a minute."""
    metadata = {"annotations": {"sim.kube-actors.dev/run-time": "20s"}}
    template = {"metadata": metadata, "spec": {**POD, "restartPolicy": "Never"}}
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": template, **job}}}
    return made("CronJob", "report", "batch/v1", spec={**spec, "successfulJobsHistoryLimit": 100})


@asynccontextmanager
async def outside(cluster: Cluster, **credentials: Any) -> AsyncIterator[Client]:
    connection = cluster.kubeconfig().connection()
    if credentials:
        connection = replace(connection, **{"client_certificate": b"", "client_key": b"", **credentials})
    async with aclosing(HTTPTransport(connection)) as transport:
        yield Client(transport)


def uvloop() -> asyncio.AbstractEventLoop:
    loop: asyncio.AbstractEventLoop = pytest.importorskip("uvloop").new_event_loop()
    return loop


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop], ids=["asyncio", "uvloop"])
def test_due_timers_fire_in_order_while_nodes_and_watches_stay_alive(
    new_loop: Callable[[], asyncio.AbstractEventLoop],
) -> None:
    async def scenario() -> None:
        async with Cluster(listen=LISTEN) as cluster, outside(cluster) as client:
            await client.create(cron_job(ttlSecondsAfterFinished=60))
            async with client.watch("jobs", timeout_seconds=200) as events:
                await cluster.advance("5m30s")
                await client.create(
                    made("Job", "last", "batch/v1", spec=cron_job()["spec"]["jobTemplate"]["spec"])
                )
                begun, deleted = [], []
                while (event := await anext(events)).object.metadata.name != "last":
                    if event.type == "ADDED":
                        begun.append(int(event.object.metadata.name.removeprefix("report-")))
                    elif event.type == "DELETED":
                        deleted.append(event.object.status)
            assert {later - minute for minute, later in pairwise(begun)} == {1}
            assert len(begun) >= 5
            assert len(deleted) >= 3
            assert all(
                to_seconds(each.completion_time) - to_seconds(each.start_time) >= 20 for each in deleted
            )
            assert is_node_ready(await client.get("node", "node-0"))
            assert not await client.list("events", field_selector="reason=NodeNotReady")

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(scenario())


async def test_other_clusters_and_timers_keep_their_time_and_busy_tasks_do_not_stop_a_jump() -> None:
    async with Cluster(**BARE) as cluster, Cluster(**BARE) as other:

        async def keep_busy() -> None:
            while True:
                await other.client.list("configmaps")
                await asyncio.sleep(0)

        async with asyncio.TaskGroup() as tasks:
            busy, sleeper = tasks.create_task(keep_busy()), tasks.create_task(asyncio.sleep(500))
            await cluster.advance("5s")
            busy.cancel()
            before = await cluster.advance(0)
            ends = await asyncio.gather(cluster.advance("5m"), cluster.advance("5m"))
            assert sleeper.cancel()
        assert (max(ends) - before).total_seconds() >= 600
        stamps = [await each.client.create(made("ConfigMap", "a")) for each in (other, cluster)]
        kept, jumped = (to_seconds(each.metadata.creation_timestamp) for each in stamps)
        assert kept <= time.time()
        assert jumped >= int(max(ends).timestamp())


@pytest.mark.long
async def test_the_pods_of_a_node_that_is_cut_off_go_when_their_toleration_ends_and_it_comes_back() -> None:
    async with Cluster(nodes=2) as cluster:
        toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}
        await cluster.client.create(
            made("Pod", "web", spec={**POD, "nodeName": "node-0", "tolerations": [toleration]})
        )
        await cluster.client.wait_for("pod", "web", "Ready")
        await cluster.fail_node("node-0", "partition")
        await cluster.advance("2m")
        assert (await cluster.client.get("pod", "web")).metadata.deletion_timestamp is not None
        await cluster.repair_node("node-0", "partition")
        await cluster.advance("3m")
        assert is_node_ready(await cluster.client.get("node", "node-0"))
        assert not await cluster.client.list("pods")


@pytest.mark.long
async def test_tokens_expire_and_certificates_keep_the_time_of_tls() -> None:
    async with Cluster(**BARE | {"controllers": ["csrsigning"]}, listen=LISTEN) as cluster:
        client = cluster.client
        await client.create(made("ServiceAccount", "robot"))
        request = TokenRequest(spec=TokenRequestSpec(expiration_seconds=600))
        token = (await client.create_subresource("sa", "robot", "token", request)).status.token

        async def status(**credentials: Any) -> int:
            async with outside(cluster, **credentials) as user:
                with pytest.raises(ApiError) as raised:
                    await user.list("secrets")
            return raised.value.code

        assert await status(token=token) == 403
        await cluster.advance("12m")
        assert await status(token=token) == 401

        key = ec.generate_private_key(ec.SECP256R1())
        asked = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string("CN=jane")).sign(
            key, hashes.SHA256()
        )
        spec = {
            "request": b64encode(asked.public_bytes(serialization.Encoding.PEM)).decode(),
            "signerName": "kubernetes.io/kube-apiserver-client",
            "usages": ["client auth"],
            "expirationSeconds": 600,
        }
        csr = await client.create(
            made("CertificateSigningRequest", "jane", "certificates.k8s.io/v1", spec=spec)
        )
        approved = replace(
            csr.status, conditions=(CertificateSigningRequestCondition(type="Approved", status="True"),)
        )
        await client.update_subresource("csr", "jane", "approval", replace(csr, status=approved))
        csr = await client.wait_for("csr", "jane", lambda each: bool(each.status.certificate))
        pem = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        assert await status(client_certificate=csr.status.certificate, client_key=pem) == 403


@pytest.mark.long
async def test_a_jump_waits_for_webhooks() -> None:
    calls = []

    async def allow(received: Received) -> bytes:
        review = json.loads(received.body)
        calls.append(request := review.pop("request"))
        await asyncio.to_thread(time.sleep, 0.1)  # a slow webhook, during which minutes could jump by
        body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True}}).encode()
        return answer(body, "200 OK", "Content-Type: application/json")

    async with serve(allow) as server, Cluster(**BARE | {"controllers": ["cronjob"]}) as cluster:
        hook = {
            "name": "jobs.example.com",
            "clientConfig": {"url": server.url, "caBundle": b64encode(server.ca).decode()},
            "rules": [
                {"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["jobs"]}
            ],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "timeoutSeconds": 30,
        }
        await cluster.client.create(
            made("ValidatingWebhookConfiguration", "jobs", "admissionregistration.k8s.io/v1", webhooks=[hook])
        )
        await cluster.client.create(cron_job())
        await cluster.advance("3m30s")
        assert min(len(calls), len(await cluster.client.list("jobs"))) >= 3


async def test_timers_go_on_after_a_cancelled_jump_and_a_stop_ends_one() -> None:
    async with Cluster(**BARE) as cluster:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01):
                await cluster.advance("52w")
        with cluster.faults.delay("1ms"):
            await cluster.client.list("pods")
        jump = asyncio.ensure_future(cluster.advance("52w"))
        await asyncio.sleep(0)
    with pytest.raises(RuntimeError, match="the cluster is not running"):
        await jump


async def test_a_jump_over_http_has_no_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kube.apiserver.endpoints.filters.REQUEST_TIMEOUT", 0)
    async with (
        Cluster(**BARE, listen=LISTEN, test_bench=True) as cluster,
        aclosing(HTTPTransport(cluster.kubeconfig().connection())) as transport,
    ):
        await transport.send_raw(HTTPRequest("POST", "/testbench/advance", (("by", "10m"),), b"", JSON))
        assert (await cluster.advance(0)).timestamp() > time.time() + 300


async def test_a_jump_over_http_ends_when_its_client_goes() -> None:
    async with Cluster(**BARE, listen=LISTEN, test_bench=True) as cluster:
        async with aclosing(HTTPTransport(cluster.kubeconfig().connection())) as transport:
            with cluster.faults.delay("1m", verb="list"):
                jump = asyncio.ensure_future(
                    transport.send_raw(HTTPRequest("POST", "/testbench/advance", (("by", "52w"),), b"", JSON))
                )
                await cluster.client.list("pods")
            assert jump.cancel()
            await asyncio.wait([jump])
        assert (await cluster.advance(0)).timestamp() < time.time() + 86400 * 300


@pytest.mark.long
async def test_back_offs_pass_and_a_failed_wait_shows_no_times_from_the_future() -> None:
    async with Cluster() as cluster:
        pod = made("Pod", "web", spec=POD)
        pod["metadata"]["annotations"] = {
            "sim.kube-actors.dev/run-time": "1s",
            "sim.kube-actors.dev/exit-code": "1",
        }
        await cluster.client.create(pod)
        await cluster.advance("2m")
        with pytest.raises(TimeoutError, match=r"restarts: [4-9] \(\d+\w+ ago\)"):
            await cluster.client.wait_for("pod", "web", lambda _: False, timeout=0.01)


@pytest.mark.long
async def test_events_expire_with_their_lease_in_the_store() -> None:
    async with Cluster(**BARE) as cluster:
        await cluster.client.create(made("Event", "old", involvedObject={"namespace": "default"}))
        await cluster.advance("30m")
        assert await cluster.client.list("events")
        await cluster.advance("32m")
        assert not await cluster.client.list("events")


def test_on_virtual_time_a_jump_is_a_sleep() -> None:
    async def scenario() -> datetime:
        async with Cluster(**BARE, clock=LoopClock(0)) as cluster:
            return await cluster.advance("1m")

    assert 60 <= virtual.run(scenario()).timestamp() < 62


async def test_advance_explains_which_part_cannot_follow_a_jump(tmp_path: Path) -> None:
    reasons: dict[str, dict[str, Any]] = {
        "objects from the future": {"data_dir": tmp_path},
        "other processes can use its store": {"store": "etcd://127.0.0.1:1"},
        "no test bench": {"test_bench": False},
        "real containers": {"nodes": {"simulated": 1, "oci": 1}},
        "its own clock": {"clock": FakeClock()},
        "not running": {},
    }
    for reason, settings in reasons.items():
        with pytest.raises(RuntimeError, match=reason):
            await Cluster(**settings).advance("1s")
    tokens = {"secret": UserInfo(username="system:node:far", groups=("system:masters",))}
    async with Cluster(**BARE, listen=LISTEN, tokens=tokens) as cluster:
        with pytest.raises(ValueError, match="time does not go back"):
            await cluster.advance("-1h")
        async with outside(cluster, token="secret") as kubelet, kubelet.watch("pods"):
            with pytest.raises(RuntimeError, match="stop system:node:far"):
                await cluster.advance("1s")
