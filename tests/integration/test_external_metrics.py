"""Autoscalers follow the functions in ``Cluster(external_metrics=...)``."""

import asyncio
import json
import math
from decimal import Decimal

import aiohttp
import pytest

from kube import Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.meta.accessor import find_condition
from kube.base.clock import LoopClock
from kube.simulation.loop import run
from tests.apiserver.webhook.servers import answer, serve

pytestmark = pytest.mark.long

GROUP_VERSION = "external.metrics.k8s.io/v1beta1"
WORKERS = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template: {metadata: {labels: {app: NAME}}, spec: {containers: [{name: main, image: a}]}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: NAME}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: NAME}
  minReplicas: 0
  maxReplicas: 4
  behavior: {scaleDown: {stabilizationWindowSeconds: 0}}
  metrics: [{type: External, external: {metric: {%s}, target: {%s}}}]
"""
ADAPTER = """
apiVersion: v1
kind: Service
metadata: {name: adapter}
spec: {type: ExternalName, externalName: localhost}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.external.metrics.k8s.io}
spec: {group: external.metrics.k8s.io, version: v1beta1, groupPriorityMinimum: 100, versionPriority: 100,
  insecureSkipTLSVerify: true, service: {name: adapter, namespace: default, port: %d}}
"""


def build_workers(name="web", metric="name: queue", target="type: AverageValue, averageValue: 10"):
    return WORKERS.replace("NAME", name) % (metric, target)


def play(scenario, **functions):
    async def main():
        async with Cluster(clock=LoopClock(1.7e9), external_metrics=functions) as cluster:
            await scenario(cluster)

    run(main())


async def read_replicas_later(cluster, name="web"):
    await cluster.advance("1m")
    return (await cluster.client.get("deployment", name)).spec.replicas


async def read_condition(cluster):
    return find_condition((await cluster.client.get("hpa/web")).status.conditions, "ScalingActive")


def test_autoscalers_follow_the_series_that_they_select_to_zero_and_back():
    lengths = {"mail": 0, "sms": 0}

    async def scenario(cluster):
        selected = "name: queue, selector: {matchLabels: {of: mail}}"
        await cluster.client.apply(build_workers("mail", selected, "type: Value, value: 10"))
        await cluster.client.apply(build_workers("all", "name: Queue"))
        assert [await read_replicas_later(cluster, name) for name in ("mail", "all")] == [0, 0]
        lengths.update(mail=Decimal(10), sms=15.5)
        assert [await read_replicas_later(cluster, name) for name in ("mail", "all")] == [1, 3]

    play(scenario, other=lambda: 99, queue=lambda: [({"of": key}, value) for key, value in lengths.items()])


def test_a_failure_keeps_the_replicas_and_shows_in_the_conditions_until_it_ends(caplog):
    async def time_out():
        raise TimeoutError("of the broker \udc80" + "." * 10_000)

    failures = {
        "raised ZeroDivisionError": lambda: 1 / 0,
        "raised TimeoutError: of the broker": time_out,
        "did not return within 5 s": lambda: asyncio.sleep(3600),
        "returned NoneType instead of a number": lambda: None,
        "returned nan": lambda: math.nan,
        "returned a sequence whose items are not pairs": lambda: (3,),
        "returned labels that are not strings": lambda: [({"shard": 1}, 3)],
    }
    functions = [lambda: 20]

    async def scenario(cluster):
        await cluster.client.apply(build_workers())
        assert await read_replicas_later(cluster) == 2
        for message, function in failures.items():
            functions.append(function)
            assert await read_replicas_later(cluster) == 2
            condition = await read_condition(cluster)
            assert (condition.status, condition.reason) == ("False", "FailedGetExternalMetric")
            assert f"the function of the external metric queue {message}" in condition.message
            assert len(condition.message) < 1000
        functions.append(lambda: 30)
        assert await read_replicas_later(cluster) == 3
        assert (await read_condition(cluster)).status == "True"

    def read():
        return functions[-1]()

    play(scenario, queue=read)
    assert len([each for each in caplog.records if each.name == "kube.user"]) == 1


@pytest.mark.parametrize(
    ("manifest", "message"),
    [
        (build_workers(metric="name: typo"), 'external_metrics "typo" not found'),
        (f"{ADAPTER % 443}---{build_workers()}", "only with listen="),
    ],
    ids=["unknown name", "adapter without listen"],
)
def test_the_conditions_say_why_no_function_is_called(manifest, message):
    async def scenario(cluster):
        await cluster.client.apply(manifest)
        await cluster.advance("1m")
        assert message in (await read_condition(cluster)).message

    play(scenario, queue=lambda: 20)


async def test_an_adapter_takes_over_until_it_is_deleted():
    async def reply(request):
        # An adapter need not list its metrics.
        body = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": GROUP_VERSION, "resources": []}
        if "/namespaces/default/queue" in request.target:
            body = {
                "kind": "ExternalMetricValueList",
                "apiVersion": GROUP_VERSION,
                "items": [{"value": "40"}],
            }
        return answer(json.dumps(body).encode(), "200 OK", "Content-Type: application/json")

    # The clock must not jump past the function's delay.
    functions = {"queue": lambda: asyncio.sleep(0.2, 20), "other": lambda: 1}
    async with (
        Cluster(listen=("127.0.0.1", 0), manifests=build_workers(), external_metrics=functions) as cluster,
        serve(reply, clients=cluster.loopback.instance.front_proxy.certificate) as server,
    ):
        assert await read_replicas_later(cluster) == 2
        await cluster.client.apply(ADAPTER % server.port)
        adapter = await cluster.client.wait_for("apiservice", "v1beta1.external.metrics.k8s.io", "Available")
        assert await read_replicas_later(cluster) == 4
        await cluster.client.delete(adapter)
        assert await read_replicas_later(cluster) == 2
        assert [each.value for each in await cluster.client.list("other")] == ["1"]


async def test_workers_come_back_from_zero_after_a_restart_and_in_a_copy(tmp_path):
    stored = {"data_dir": tmp_path, "manifests": build_workers()}
    async with Cluster(**stored, external_metrics={"queue": lambda: 0}) as cluster:
        await cluster.client.wait_for("hpa", "web", "ScaledToZero", timeout=90)
        snapshot = await cluster.snapshot()
    for settings in (stored, {"snapshot": snapshot}):
        async with Cluster(**settings, external_metrics={"queue": lambda: 20}) as cluster:
            await cluster.client.wait_for("deployment/web", lambda it: it.spec.replicas == 2, timeout=90)


async def test_metrics_are_discovered_authorized_and_printed_over_https():
    settings = {"listen": ("127.0.0.1", 0), "tokens": {"secret": UserInfo(username="bob")}}
    role = """{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: bob},
      rules: [{apiGroups: [external.metrics.k8s.io], resources: [queue], verbs: [list]}]}"""
    binding = """{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: bob},
      roleRef: {kind: Role, name: bob}, subjects: [{kind: User, name: bob}]}"""
    functions = {"queue": lambda: [({"of": "mail"}, 0.1)], "other": lambda: 1}
    async with (
        Cluster(**settings, manifests=[role, binding], external_metrics=functions) as cluster,
        aiohttp.ClientSession(cluster.url, headers={"Authorization": "Bearer secret"}) as session,
    ):

        async def get(path, form=""):
            headers = {"Accept": f"application/json{form}"}
            async with session.get(f"/apis/{GROUP_VERSION}{path}", headers=headers, ssl=False) as response:
                return await response.json()

        verbs = {each["name"]: each["verbs"] for each in (await get(""))["resources"]}
        assert verbs == {"other": ["get"], "queue": ["get"]}
        # Otherwise, kubectl shows the same metric for both names.
        kinds = {each["kind"] for each in (await get(""))["resources"]}
        assert kinds == {"ExternalMetricValue", "ExternalMetricValue-other"}
        assert (await get("/namespaces/default/other"))["code"] == 403
        (item,) = (await get("/namespaces/default/queue"))["items"]
        assert (item["metricLabels"], item["value"]) == ({"of": "mail"}, "100m")
        (row,) = (await get("/namespaces/default/queue", ";as=Table;g=meta.k8s.io;v=v1"))["rows"]
        assert row["cells"] == ["queue", "of=mail", "100m"]


@pytest.mark.parametrize("functions", [{"Queue": int}, {"a/b": int}, {"queue": 3}, {"queue": len}, [int]])
def test_a_mistake_in_the_argument_is_refused_before_the_start(functions):
    with pytest.raises((TypeError, ValueError), match="external_metrics"):
        Cluster(external_metrics=functions)


async def test_the_metrics_of_the_process_can_be_left_to_the_application():
    async with Cluster(listen=("127.0.0.1", 0)) as cluster:
        for prefix in ("process_", "workqueue_"):
            text = cluster.metrics.render(skip_prefix=prefix).decode()
            assert {each for each in ("process_", "workqueue_") if f"TYPE {each}" not in text} == {prefix}
