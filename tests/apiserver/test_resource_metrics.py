"""metrics.k8s.io without a metrics-server: what kubelets report becomes the objects that clients read."""

import json

import pytest

from kube import Cluster
from kube.api.resources.extension import NODE_METRICS, POD_METRICS
from kube.api.types.core_v1 import Container, Pod, PodSpec
from kube.apimachinery.errors import ApiError, is_not_found, service_unavailable
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.http.messages import HttpResponse
from kube.apiserver.resource_metrics import UsageReader
from kube.kubelet.stats.usage import UsageCollector

START, LATER = "2027-01-15T08:00:00Z", "2027-01-15T08:00:20Z"


def report(**cpu: int) -> bytes:
    usage = {"cpu": {"time": LATER, **cpu}, "memory": {"time": LATER, "workingSetBytes": 64 << 20}}
    containers = [{"name": "main", "startTime": START, **usage}, {"name": "new"}]
    pods = [{"podRef": {"name": "web", "namespace": "shop"}, "containers": containers}]
    return json.dumps({"node": {"nodeName": "n", "startTime": START, **usage}, "pods": pods}).encode()


class Remote:
    """Stands for the kubelets of other processes, by the names of their nodes."""

    def __init__(self, **answers: HttpResponse) -> None:
        self.answers = answers

    async def proxy_request(self, _request, node: str, path: str) -> HttpResponse:
        assert path == "/stats/summary"
        if node not in self.answers:
            raise service_unavailable("no route to host")
        return self.answers[node]


@pytest.mark.parametrize(
    ("cpu", "cores", "window"),
    [
        ({"usageNanoCores": 250_000_000, "usageCoreNanoSeconds": 10**12}, "250m", "10s"),
        ({"usageCoreNanoSeconds": 10 * 10**9}, "500m", "20s"),
    ],
    ids=["the present use", "the average since the start"],
)
async def test_kubelets_of_other_processes_are_asked(cpu, cores, window):
    remote = Remote(a=HttpResponse(200, report(**cpu)), b=HttpResponse(500, b"no"), c=HttpResponse(200, b"{"))
    reader = UsageReader(lambda _: None, lambda: remote)
    nodes = await reader.measure_nodes(["a", "b", "c", "gone"])
    assert list(nodes) == ["a"]
    assert (nodes["a"].usage, nodes["a"].window) == ({"cpu": cores, "memory": "64Mi"}, window)
    pods = [
        Pod(metadata=ObjectMeta(name=name, namespace="shop"), spec=PodSpec(node_name=node))
        for name, node in (("web", "a"), ("db", "gone"))
    ]
    assert await reader.measure_pods(pods) == {("shop", "web"): {"main": nodes["a"], "new": None}}


async def test_pods_and_nodes_of_a_cluster():
    async with Cluster(nodes=2, seed=1) as cluster:
        for name in ("b", "a"):
            containers = (Container(name="main", image="nginx"),)
            annotations = {"sim.kube-actors.dev/cpu-usage": "1500m"}
            metadata = ObjectMeta(
                name=name, namespace="default", labels={"app": name}, annotations=annotations
            )
            await cluster.client.create(Pod(metadata=metadata, spec=PodSpec(containers=containers)))
            await cluster.client.wait_for(Pod, name, lambda pod: pod.status.phase == "Running", timeout=10)
        reader = cluster.reader
        assert [each.metadata.name for each in (await reader.list(POD_METRICS)).items] == ["a", "b"]
        (found,) = (await reader.list(POD_METRICS, namespace="default", label_selector="app=b")).items
        assert (found.metadata.labels, found.containers[0].usage["cpu"]) == ({"app": "b"}, "1500m")
        assert (await reader.list(POD_METRICS, namespace="kube-system")).items == ()
        node = await reader.get(NODE_METRICS, "node-0")
        assert node.usage["memory"].endswith("Mi")
        with pytest.raises(ApiError) as caught:
            await reader.get(POD_METRICS, "c", namespace="default")
        assert is_not_found(caught.value)


async def test_a_selector_follows_changed_labels_and_measures_only_its_pods(monkeypatch):
    measured = []
    add_rates = UsageCollector._add_cpu_rates
    monkeypatch.setattr(
        UsageCollector,
        "_add_cpu_rates",
        lambda *args: measured.append(args) or add_rates(*args),
    )
    async with Cluster(nodes=1, seed=1) as cluster:

        async def select(selector: str) -> list[str]:
            found = await cluster.reader.list(POD_METRICS, namespace="default", label_selector=selector)
            return [each.metadata.name for each in found.items]

        spec = PodSpec(containers=(Container(name="main", image="nginx"),))
        for name in "cba":
            metadata = ObjectMeta(name=name, labels={"app": name, "tier": "web"})
            await cluster.client.create(Pod(metadata=metadata, spec=spec))
            await cluster.client.wait_for(Pod, name)
        assert await select("tier=web,app=b") == ["b"]
        assert len(measured) == 1
        await cluster.client.patch(Pod, "a", {"metadata": {"labels": {"app": "b"}}})
        assert await select("app=b") == ["a", "b"]
        assert await select("app=a") == []
        assert await select("tier=web,app!=b") == ["c"]
        await cluster.client.delete(Pod, "b", grace_period_seconds=0)
        assert await select("app=b") == ["a"]
