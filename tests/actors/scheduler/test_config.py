"""A cluster whose scheduler has extenders and plugins of the embedding program."""

import asyncio

import pytest
from aiohttp import web
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.core_v1 import (
    Binding,
    Container,
    Event,
    Node,
    ObjectReference,
    Pod,
    PodSpec,
    ResourceRequirements,
)
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.scheduler.framework.status import SUCCESS, unschedulable

TIMEOUT = 20.0


def pod(name, *, resources=None, **spec):
    requests = {key: Quantity(value) for key, value in (resources or {}).items()}
    container = Container(
        name="c", image="app:1", resources=ResourceRequirements(requests=requests, limits=requests)
    )
    return Pod(
        metadata=ObjectMeta(name=name, namespace="default"), spec=PodSpec(containers=(container,), **spec)
    )


async def node_of(cluster, name):
    found = await cluster.client.wait_for(Pod, name, lambda pod: bool(pod.spec.node_name), timeout=TIMEOUT)
    return found.spec.node_name


async def complaint(cluster, name):
    """The message of the first FailedScheduling event."""
    async with asyncio.timeout(TIMEOUT):
        while True:
            for event in (await cluster.client.list(Event)).items:
                if event.reason == "FailedScheduling" and event.involved_object.name == name:
                    return event.message
            await asyncio.sleep(0.01)


class Server:
    """An extender. ``answers`` has a function of the request's body for each verb."""

    def __init__(self, **answers):
        self.answers = answers
        self.asked = []

    async def __aenter__(self):
        app = web.Application(client_max_size=2**24)
        app.router.add_post("/{verb}", self._answer)
        self._runner = web.AppRunner(app)
        await self._runner.setup()
        site = web.TCPSite(self._runner, "127.0.0.1", 0)
        await site.start()
        self.url = f"http://127.0.0.1:{site._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_):
        await self._runner.cleanup()

    async def _answer(self, request):
        verb, body = request.match_info["verb"], await request.json()
        self.asked.append((verb, body))
        answer = self.answers[verb](body)
        if asyncio.iscoroutine(answer):
            answer = await answer
        return answer if isinstance(answer, web.Response) else web.json_response(answer)

    def config(self, **settings):
        verbs = {f"{verb}Verb": verb for verb in self.answers}
        return {"extenders": [{"urlPrefix": self.url, "weight": 1} | verbs | settings]}


def only(*names):
    def answer(body):
        return {
            "NodeNames": [name for name in body["NodeNames"] if name in names],
            "FailedNodes": {"node-0": "no luck"},
        }

    return answer


async def test_an_extender_filters_and_scores():
    def scores(body):
        return [{"Host": name, "Score": 10 * (name == "node-2")} for name in body["NodeNames"]]

    async with (
        Server(filter=only("node-1", "node-2"), prioritize=scores) as server,
        Cluster(nodes=3, scheduler_config=server.config(nodeCacheCapable=True)) as cluster,
    ):
        asking = pod("web")
        asking = replace(
            asking, metadata=replace(asking.metadata, annotations={"scheduler.kube-actors.dev/explain": ""})
        )
        await cluster.client.create(asking)
        assert await node_of(cluster, "web") == "node-2"
        annotations = (await cluster.client.get(Pod, "web")).metadata.annotations
        why = annotations["scheduler.kube-actors.dev/decision"]
        assert why.startswith("node-2 has the highest score of 2 nodes that fit: ")
        assert why.endswith("+ Extender 100; 1 no luck")
        server.answers["filter"] = only()
        await cluster.client.create(pod("late"))
        assert (await complaint(cluster, "late")).startswith("0/3 nodes are available: 1 no luck.")
    (verb, body), *_ = server.asked
    assert (verb, body["Pod"]["metadata"]["name"], body["Nodes"]) == ("filter", "web", None)
    assert sorted(body["NodeNames"]) == ["node-0", "node-1", "node-2"]


async def test_an_extender_without_a_cache_gets_whole_nodes_and_binds():
    def bind(body):
        target = ObjectReference(kind="Node", name=body["Node"])
        meta = ObjectMeta(name=body["PodName"], namespace=body["PodNamespace"], uid=body["PodUID"])

        async def answer():
            await cluster.client.bind(Binding(metadata=meta, target=target))
            return {}

        return answer()

    def last(body):
        return {
            "Nodes": {
                "items": [node for node in body["Nodes"]["items"] if node["metadata"]["name"] == "node-1"]
            }
        }

    async with (
        Server(filter=last, bind=bind) as server,
        Cluster(nodes=2, scheduler_config=server.config()) as cluster,
    ):
        await cluster.client.create(pod("web"))
        assert await node_of(cluster, "web") == "node-1"
    assert [verb for verb, _ in server.asked] == ["filter", "bind"]


def broken(_):
    return web.Response(status=500)


async def test_errors_fail_only_pods_that_need_the_extender():
    async with Server(filter=broken) as server:
        config = server.config(managedResources=[{"name": "example.com/gpu", "ignoredByScheduler": True}])
        async with Cluster(nodes=1, scheduler_config=config) as cluster:
            await cluster.client.create(pod("special", resources={"example.com/gpu": "1"}))
            note = f"failed filter with extender at URL {server.url}/filter, code 500"
            assert await complaint(cluster, "special") == note
            await cluster.client.create(pod("plain"))
            assert await node_of(cluster, "plain") == "node-0"
            server.answers["filter"] = lambda body: {"Nodes": body["Nodes"]}
            assert await node_of(cluster, "special") == "node-0"


async def test_an_ignorable_extender_does_not_block_scheduling():
    bound = asyncio.Event()

    async def silence(_):
        await bound.wait()

    async with Server(filter=silence) as server:
        config = server.config(ignorable=True, httpTimeout="50ms")
        async with Cluster(nodes=1, scheduler_config=config) as cluster:
            await cluster.client.create(pod("web"))
            try:
                assert await node_of(cluster, "web") == "node-0"
            finally:
                bound.set()


async def test_an_extender_chooses_where_pods_are_preempted():
    def second(body):
        victims = body["NodeNameToMetaVictims"]
        return {"NodeNameToMetaVictims": {name: victims[name] for name in victims if name == "node-1"}}

    async with (
        Server(preempt=second) as server,
        Cluster(nodes=3, scheduler_config=server.config(nodeCacheCapable=True)) as cluster,
    ):
        whole = {"cpu": (await cluster.client.get(Node, "node-0")).status.allocatable["cpu"]}
        for number in range(3):
            await cluster.client.create(
                pod(f"low-{number}", resources=whole, termination_grace_period_seconds=0)
            )
            await node_of(cluster, f"low-{number}")
        await cluster.client.create(pod("high", resources=whole, priority_class_name="system-node-critical"))
        assert await node_of(cluster, "high") == "node-1"


class EvenOnly:
    name = "EvenOnly"

    def filter(self, state, pod, node):
        if pod.metadata.name == "bad":
            raise ValueError("not this one")
        return SUCCESS if int(node.node.metadata.name[-1]) % 2 == 0 else unschedulable("node(s) were odd")


async def test_a_program_brings_its_own_plugin():
    async with Cluster(nodes=2, scheduler_plugins={"EvenOnly": EvenOnly}) as cluster:
        await cluster.client.create(pod("bad"))
        assert await complaint(cluster, "bad") == 'plugin "EvenOnly" failed with: ValueError: not this one'
        await cluster.client.create(pod("good"))
        assert await node_of(cluster, "good") == "node-0"


async def test_several_schedulers_share_a_cluster():
    config = {"profiles": [{"schedulerName": "default-scheduler"}, {"schedulerName": "second"}]}
    async with Cluster(nodes=1, scheduler_config=config) as cluster:
        await cluster.client.create(pod("stranger", scheduler_name="unknown"))
        for name in ("default-scheduler", "second"):
            await cluster.client.create(pod(name, scheduler_name=name))
            await node_of(cluster, name)
        stranger = await cluster.client.get(Pod, "stranger")
        assert (stranger.status.phase, stranger.spec.node_name, stranger.status.conditions) == (
            "Pending",
            "",
            (),
        )


def test_configuration_errors_are_reported_before_anything_starts():
    with pytest.raises(ConfigurationError, match="profile: there is no such field: did you mean profiles"):
        Cluster(scheduler_config={"profile": []})
