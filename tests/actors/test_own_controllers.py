"""The controllers of a program, as the guide shows them."""

import subprocess
import sys

import pytest

from kube import Client, Cluster
from kube.actors import ControllerManager, Result, Watch, own_key

WALLS = ("example.com", "v1", "walls")
CRD = """{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: walls.example.com},
  spec: {group: example.com, scope: Namespaced, names: {plural: walls, kind: Wall},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}"""


class Painter:
    name, workers = "painter", 1

    def __init__(self, environment):
        self.walls, self.client = environment.listers.lister(WALLS), environment.client

    def watches(self):
        return (Watch(WALLS, own_key),)

    async def reconcile(self, key):
        if (wall := self.walls.get_by_key(key)) is not None:
            await self.client.patch(WALLS, wall.metadata.name, {"metadata": {"labels": {"colour": "blue"}}})
        return Result()


@pytest.mark.parametrize("over_https", [False, True])
async def test_a_controller_watches_and_patches_a_custom_resource(over_https):
    async with (
        Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster,
        Client.from_kubeconfig(cluster.kubeconfig()) as remote,
    ):
        client = remote if over_https else cluster.client
        await client.apply([CRD, {"apiVersion": "example.com/v1", "kind": "Wall", "metadata": {"name": "a"}}])
        mine = await cluster.system.start(
            lambda: ControllerManager(client.transport, {"painter": Painter}), name="mine"
        )
        wall = await client.wait_for("wall", "a", lambda found: found.metadata.labels)
        await cluster.system.stop_actor(mine)
    assert wall.metadata.labels == {"colour": "blue"}


PROGRAM = """
import asyncio, logging, sys
from kube import Cluster
from kube.actors import ControllerManager, Watch, own_key
from kube.api.types.core_v1 import Namespace

async def main():
    retried = asyncio.Event()

    class Painter:
        name, workers, calls = "painter", 1, 0
        def __init__(self, environment): pass
        def watches(self): return (Watch(Namespace, own_key),)
        async def reconcile(self, key):
            self.calls += 1
            if self.calls == 10:
                retried.set()
            return self.no_such_brush

    async with Cluster(nodes=0) as cluster:
        await cluster.system.start(lambda: ControllerManager(cluster.client.transport, {"painter": Painter}), name="mine")
        await retried.wait()

if sys.argv[1] == "stdout":
    logging.basicConfig(stream=sys.stdout)
asyncio.run(main())
"""


@pytest.mark.long
@pytest.mark.parametrize(("used", "unused"), [("stderr", "stdout"), ("stdout", "stderr")])
def test_an_exception_in_reconcile_goes_to_the_programs_log_or_else_to_standard_error(used, unused):
    done = subprocess.run([sys.executable, "-c", PROGRAM, used], capture_output=True, text=True, check=True)
    assert "no attribute 'no_such_brush'" in getattr(done, used)
    assert getattr(done, unused) == ""


OTHER_CODE = """
import asyncio
from kube import Cluster, Informer
from kube.actors import Actor

class Mine(Actor):
    def receive(self, message):
        self.context.log.warning("a warning of an actor")
        received.set()
        raise RuntimeError("an error of an actor")

class Plugin:
    name = "Plugin"
    def filter(self, state, pod, node):
        raise RuntimeError("an error of a plugin")

def index(obj):
    raise RuntimeError("an error of an index")

async def main():
    async with Cluster(scheduler_plugins={"Plugin": Plugin}) as cluster:
        (await cluster.system.start(Mine, name="mine")).tell("")
        await received.wait()
        async with Informer(cluster.client, "nodes", indexes={"a": index}) as nodes:
            await nodes.wait_synced()
        await cluster.client.apply("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}")
        await cluster.client.wait_for("pod/a", "condition=PodScheduled=False")

received = asyncio.Event()
asyncio.run(main())
"""


@pytest.mark.long
def test_logs_of_the_programs_other_code_reach_stderr_too():
    done = subprocess.run([sys.executable, "-c", OTHER_CODE], capture_output=True, text=True, check=True)
    for what in ("a warning of an actor", "error of an actor", "error of an index", "error of a plugin"):
        assert what in done.stderr
