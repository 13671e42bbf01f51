"""Nodes with KWOK's annotation, and Stages, in a whole cluster on virtual time."""

import asyncio
import json
from typing import Any

import pytest
from msgspec.structs import replace

from kube.actors import jq_process
from kube.actors.controller_manager import ControllerManager
from kube.actors.node.external_nodes import ExternalNodes
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Container, Event, Node, NodeStatus, Pod, PodLogOptions, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.serializer import decode
from kube.apimachinery.yaml import yaml_to_json
from kube.base.clock import LoopClock
from kube.cluster.cluster import Cluster
from kube.controllers.kwok.controller import KwokController
from kube.controllers.kwok.expressions import evaluate_jq
from kube.simulation.loop import run
from tests.actors.node.test_failures import virtual

LEASE = b"/registry/leases/kube-node-lease/a"
DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: stages.kwok.x-k8s.io}
spec:
  group: kwok.x-k8s.io
  scope: Cluster
  names: {kind: Stage, plural: stages}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
STAGES = """
- name: node-up
  spec:
    resourceRef: {kind: Node}
    selector:
      matchExpressions:
      - {key: '.status.conditions.[] | select(.type == "Ready") | .status', operator: NotIn, values: ["True"]}
    next:
      statusTemplate: |
        conditions:
        {{ range NodeConditions }}
        - {type: {{ .type }}, status: {{ .status | Quote }}, lastHeartbeatTime: {{ Now | Quote }}}
        {{ end }}
        capacity: {cpu: 8, pods: 10}
        allocatable: {cpu: 8, pods: 10}
- name: pod-up
  spec:
    resourceRef: {kind: Pod}
    selector:
      matchExpressions:
      - {key: .status.phase, operator: In, values: [Pending]}
    delay: {durationMilliseconds: 30000}
    next:
      event: {type: Normal, reason: Up, message: It runs}
      finalizers: {add: [{value: example.com/kept}]}
      statusTemplate: |
        phase: Running
        podIP: {{ PodIPWith .spec.nodeName false .metadata.uid .metadata.name .metadata.namespace }}
        conditions: [{type: Ready, status: "True"}]
- name: pod-down
  spec:
    resourceRef: {kind: Pod}
    selector: {matchExpressions: [{key: .metadata.deletionTimestamp, operator: Exists}]}
    next: {finalizers: {empty: true}, delete: true}
"""


MARK = """
- name: mark
  spec:
    resourceRef: {kind: Node}
    selector: {matchExpressions: [{key: .metadata.labels.seen, operator: DoesNotExist}]}
    next: {patches: [{root: metadata, template: "labels: {seen: 'yes'}"}]}
"""
ENDLESS = f"""
- name: endless
  spec:
    resourceRef: {{kind: Node}}
    selector: {{matchExpressions: [{{key: "until(false; .)", operator: Exists}}]}}
{MARK}"""


def fake(name: str) -> Node:
    metadata = ObjectMeta(name=name, annotations={"kwok.x-k8s.io/node": "fake"})
    return Node(metadata=metadata, status=NodeStatus(capacity={"cpu": Quantity("7")}))


def pod(name: str, node: str) -> Pod:
    annotations = {"kwok.x-k8s.io/usage-cpu": "250m", "sim.kube-actors.dev/logs": "hello"}
    metadata = ObjectMeta(name=name, namespace="default", annotations=annotations)
    return Pod(metadata=metadata, spec=PodSpec(containers=(Container(name="c", image="x"),), node_name=node))


def cluster() -> Cluster:
    return Cluster(nodes=0, seed=1, clock=LoopClock(1_700_000_000.0))


@virtual
async def test_annotated_nodes_get_a_kubelet():
    async with cluster() as whole:
        client = whole.client
        await client.create(fake("a"))
        node = await client.wait_for(Node, "a", is_node_ready, timeout=30)
        assert (node.status.capacity["cpu"], node.status.capacity["pods"]) == ("7", "1M")
        await client.create(pod("web", "a"))
        await client.wait_for(Pod, "web", is_pod_ready, timeout=30)
        _, summary = await whole.nodes["a"].server.get_endpoint_content("/stats/summary", {})
        assert json.loads(summary)["pods"][0]["cpu"]["usageNanoCores"] == 250_000_000
        await client.create(fake("b"))
        await client.wait_for(Node, "b", is_node_ready, timeout=30)
        await client.delete(Node, "a")
        await client.patch(
            Node, "b", {"metadata": {"annotations": {"kwok.x-k8s.io/node": None}}}, type="merge"
        )
        while whole.nodes:
            await whole.system.clock.sleep(1)


@pytest.mark.parametrize("change", ["deleted", "unmarked", "replaced"])
def test_a_machine_stops_when_its_node_has_left_while_the_controllers_were_down(change):
    run(leave_unnoticed(change))


async def leave_unnoticed(change: str) -> None:
    async with cluster() as whole:
        client = whole.client
        await client.create(fake("a"))
        await client.wait_for(Node, "a", is_node_ready, timeout=30)
        machine = whole.nodes["a"]
        await whole.stop_component("controller-manager")
        if change == "unmarked":
            await client.patch(Node, "a", {"metadata": {"annotations": None}}, type="merge")
        else:
            await client.delete(Node, "a")
        if change == "replaced":
            await client.create(fake("a"))
        await whole.start_component("controller-manager")
        await whole.system.clock.sleep(5)
        assert machine.ref is None
        assert ("a" in whole.nodes) == (change == "replaced")


COPY = """
apiVersion: v1
kind: Node
metadata:
  name: a
  annotations: {kwok.x-k8s.io/node: fake}
  labels: {kubernetes.io/arch: arm64, kubernetes.io/os: windows, kubernetes.io/hostname: short}
status:
  capacity: {cpu: "4", memory: 16Gi, ephemeral-storage: 20Gi, pods: "58"}
  allocatable: {cpu: 3920m, memory: 15052460Ki, ephemeral-storage: 18Gi, pods: "58"}
  addresses: [{type: InternalDNS, address: a.internal}, {type: InternalIP, address: 10.0.120.12}]
  nodeInfo: {architecture: arm64, operatingSystem: windows, kubeletVersion: v1.35.2, osImage: Other, bootID: one,
    containerRuntimeVersion: "containerd://2.1.0", kernelVersion: "10.0", machineID: two, systemUUID: three}
"""


@virtual
async def test_the_copy_of_a_real_node_keeps_what_it_says():
    async with cluster() as whole:
        client = whole.client
        given = await client.create(decode(Node, yaml_to_json(COPY.encode())))
        node = await client.wait_for(Node, "a", is_node_ready, timeout=30)
        assert node.metadata.labels.items() >= given.metadata.labels.items()
        assert node.metadata.labels["beta.kubernetes.io/arch"] == "arm64"
        for field in ("capacity", "allocatable", "addresses", "node_info"):
            assert getattr(node.status, field) == getattr(given.status, field)
        await client.create(pod("web", "a"))
        assert (await client.wait_for(Pod, "web", is_pod_ready, timeout=30)).status.host_ip == "10.0.120.12"
        await client.create(fake("b"))
        other = await client.wait_for(Node, "b", is_node_ready, timeout=30)
        assert other.status.addresses[0].address == "10.0.120.13"  # the next one would be that of the copy


async def with_stages(whole: Cluster, stages: str) -> None:
    await whole.client.create(decode(CustomResourceDefinition, yaml_to_json(DEFINITION.encode())))
    kind = ("kwok.x-k8s.io", "v1alpha1", "stages")
    while (row := whole.loopback.resources().get(*kind)) is None:
        await whole.system.clock.sleep(0.1)
    for each in json.loads(yaml_to_json(stages.encode())):
        body = {
            "apiVersion": row.api_version,
            "kind": "Stage",
            "metadata": {"name": each.pop("name")},
            **each,
        }
        await whole.client.create(row.objects.decode(json.dumps(body).encode()))


@pytest.mark.long
async def test_an_endless_expression_stops_only_its_stage(monkeypatch):
    monkeypatch.setattr(jq_process, "TIMEOUT", 0.5)
    async with Cluster(nodes=0) as whole:
        await with_stages(whole, ENDLESS)
        await whole.client.create(fake("a"))
        await whole.client.wait_for(
            Node, "a", lambda node: node.metadata.labels.get("seen") == "yes", timeout=60
        )
        [event] = [each for each in (await whole.client.list(Event)).items if each.reason == "InvalidStage"]
        assert event.involved_object.name == "endless"


@virtual
async def test_a_stage_that_changes_while_a_node_is_looked_at_is_played_as_it_is_now():
    asked = asyncio.Event()

    async def answer_late(_: jq_process.JqProcess, program: str, obj: bytes) -> Any:
        asked.set()
        await asyncio.sleep(1)
        return evaluate_jq(program, obj)

    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(jq_process.JqProcess, "evaluate", answer_late)
        async with cluster() as whole:
            client = whole.client
            await with_stages(whole, MARK)
            await client.create(fake("a"))
            await asked.wait()
            next_ = {"patches": [{"root": "metadata", "template": "labels: {seen: again}"}]}
            stages = ("kwok.x-k8s.io", "v1alpha1", "stages")
            await client.patch(stages, "mark", {"spec": {"next": next_}}, type="merge")
            node = await client.wait_for(Node, "a", lambda node: "seen" in node.metadata.labels, timeout=30)
            assert node.metadata.labels["seen"] == "again"


@pytest.mark.long
@virtual
async def test_stages_play_nodes_and_pods():
    async with cluster() as whole:
        client, clock = whole.client, whole.system.clock
        await with_stages(whole, STAGES)
        await client.create(fake("a"))
        node = await client.wait_for(Node, "a", is_node_ready, timeout=30)
        assert node.status.capacity["cpu"] == "8"
        began = clock.monotonic()
        await client.create(pod("web", "a"))
        found = await client.wait_for(Pod, "web", is_pod_ready, timeout=60)
        assert 30 <= clock.monotonic() - began < 32
        assert found.metadata.finalizers == ("example.com/kept",)
        assert found.status.pod_ip.startswith("10.244.0.")
        before = await whole.store.range(LEASE)
        for number in range(12):
            await client.patch(Node, "a", {"metadata": {"labels": {"number": str(number)}}}, type="merge")
            await clock.sleep(10)
        assert is_node_ready(await client.get(Node, "a"))
        renewals = (await whole.store.range(LEASE)).kvs[0].version - before.kvs[0].version
        assert 11 <= renewals <= 13
        kubelet = whole._lifecycle._find_kubelet("a")
        log = kubelet.container_logs("default", "web", "c", PodLogOptions())
        assert [piece async for piece in log] == [b"hello\n"]
        _, summary = await kubelet.get_endpoint_content("/stats/summary", {})
        assert json.loads(summary)["pods"][0]["cpu"]["usageNanoCores"] == 250_000_000
        await whole.stop_component("controller-manager")
        await whole.start_component("controller-manager")
        await client.create(pod("later", "a"))
        await client.wait_for(Pod, "later", is_pod_ready, timeout=60)
        kubelet = whole._lifecycle._find_kubelet("a")
        assert [piece async for piece in kubelet.container_logs("default", "later", "c", PodLogOptions())]
        _, metrics = await kubelet.get_endpoint_content("/metrics/cadvisor", {})
        assert b"machine_cpu_cores" in metrics
        await client.delete(Pod, "web")
        await client.wait_for_deletion(Pod, "web")
        reasons = {event.reason: event.message for event in (await client.list(Event)).items}
        assert reasons["Up"] == "It runs"
        assert "InvalidStage" not in reasons
        assert "Starting" not in reasons  # no kubelet has taken the node before the Stages were read again


def definition(plural: str, kind: str, scope: str) -> CustomResourceDefinition:
    text = DEFINITION.replace("stages", plural).replace("Stage", kind).replace("Cluster", scope)
    return decode(CustomResourceDefinition, yaml_to_json(text.encode()))


async def used(whole: Cluster, name: str) -> dict[str, int]:
    """What the containers of a pod use, in thousandths of a processor."""
    _, summary = await whole.nodes["a"].server.get_endpoint_content("/stats/summary", {})
    (pod,) = [each for each in json.loads(summary)["pods"] if each["podRef"]["name"] == name]
    return {each["name"]: each["cpu"]["usageNanoCores"] // 10**6 for each in pod["containers"]}


@pytest.mark.long
@virtual
async def test_usage_objects_say_what_pods_use():
    async with cluster() as whole:
        client, clock = whole.client, whole.system.clock
        kinds = {
            "resourceusages": ("ResourceUsage", "Namespaced"),
            "clusterresourceusages": ("ClusterResourceUsage", "Cluster"),
            "logs": ("Logs", "Namespaced"),
        }
        for plural, (kind, scope) in kinds.items():
            await client.create(definition(plural, kind, scope))
            while whole.loopback.resources().get("kwok.x-k8s.io", "v1alpha1", plural) is None:
                await clock.sleep(0.1)

        async def create(kind: str, name: str, **spec: Any) -> None:
            body = {
                "apiVersion": "kwok.x-k8s.io/v1alpha1",
                "kind": kind,
                "metadata": {"name": name},
                "spec": spec,
            }
            await client.create_from_manifest(json.dumps(body))

        await client.create(fake("a"))
        for name in ("web", "other"):
            await client.create(pod(name, "a"))
            await client.wait_for(Pod, name, is_pod_ready, timeout=30)
        growing = {"cpu": {"expression": 'Quantity("100m") * (pod.SinceSecond() / 60.0)'}}
        only_web = {"matchNamespaces": ["default"], "matchNames": ["web"]}
        await create("ClusterResourceUsage", "growing", selector=only_web, usages=[{"usage": growing}])
        await clock.sleep(600)
        assert 1000 <= (await used(whole, "web"))["c"] <= 1010
        assert await used(whole, "other") == {"c": 250}
        named = [{"usage": {"cpu": {"value": "1"}}}, {"containers": ["c"], "usage": {"cpu": {"value": "2"}}}]
        await create("ResourceUsage", "web", usages=named)
        await create("ResourceUsage", "other", usages=[{"usage": {"cpu": {"expression": "Nothing()"}}}])
        await create("Logs", "web", logs=[])
        await clock.sleep(5)
        assert (await used(whole, "web"), await used(whole, "other")) == ({"c": 2000}, {"c": 250})
        events = {event.reason: event.message for event in (await client.list(Event)).items}
        assert "undeclared reference to 'Nothing'" in events["InvalidUsage"]
        assert "sim.kube-actors.dev/logs" in events["NoEffect"]


@virtual
async def test_usage_objects_have_no_effect_on_the_nodes_of_other_programs():
    async with Cluster(nodes=0, seed=1, clock=LoopClock(1_700_000_000.0), controllers=()) as whole:
        client, clock = whole.client, whole.system.clock
        made = {"kwok": lambda environment: KwokController(environment, ExternalNodes())}
        await whole.system.start(lambda: ControllerManager(client.transport, made), name="controllers")
        await client.create(definition("resourceusages", "ResourceUsage", "Namespaced"))
        while whole.loopback.resources().get("kwok.x-k8s.io", "v1alpha1", "resourceusages") is None:
            await clock.sleep(0.1)
        wrong = {"usages": [{"usage": {"cpu": {"expression": "Nothing()"}}}]}
        body = {"apiVersion": "kwok.x-k8s.io/v1alpha1", "kind": "ResourceUsage", "metadata": {"name": "web"}}
        await client.create_from_manifest(json.dumps({**body, "spec": wrong}))
        await clock.sleep(60)
        (event,) = (await client.list(Event)).items
        assert (event.reason, event.count) == ("InvalidUsage", 1)  # a key that fails is tried again


@pytest.mark.parametrize("stages", [None, STAGES], ids=["no Stages", "Stages"])
@pytest.mark.parametrize("is_own", [True, False], ids=["killed", "of another process"])
def test_the_annotation_does_not_revive_a_node_that_a_kubelet_has_registered(stages, is_own):
    async def main():
        async with Cluster(nodes=1, seed=1, clock=LoopClock(1_700_000_000.0)) as whole:
            client = whole.client
            if stages:
                await with_stages(whole, stages)
            original = await client.get(Node, "node-0")
            await (whole.kill_node("node-0") if is_own else whole.nodes.pop("node-0").kill())
            marked = {"annotations": {"kwok.x-k8s.io/node": "fake"}}
            await client.patch(Node, "node-0", {"metadata": marked}, type="merge")
            await asyncio.sleep(10)
            copy = replace(original.metadata, name="copy", resource_version="", uid="", **marked)
            await client.create(Node(metadata=copy))
            await asyncio.sleep(120)
            ready = {node.metadata.name: is_node_ready(node) for node in await client.list(Node)}
            assert ready == {"node-0": False, "copy": True}
            assert "NoEffect" in [each.reason for each in await client.list(Event)]

    run(main())
