"""An application for test_restarts.py. It checks what its start finds, makes random calls, and stops or dies.

Its journal has a line before and after each call, so the next run knows which results were acknowledged.
"""

import asyncio
import json
import os
import random
import sys
from contextlib import contextmanager
from pathlib import Path

from kube import ApiError, Cluster, Operator, Webhook
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apps_v1 import Deployment

KILLED = 9
KINDS = ("Deployment", "StatefulSet", "DaemonSet")


def build_workload(kind, version=0):
    labels = {"app": kind.lower()}
    probe = {"tcpSocket": {"port": 80}, "periodSeconds": 1}
    container = {"name": "c", "image": "worker", "ports": [{"containerPort": 80}], "readinessProbe": probe}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": "w", "labels": {"version": str(version)}},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }


class App:
    def __init__(self, folder, seed):
        self.folder = folder
        self.rng = random.Random(seed)
        self.may_listen = asyncio.Event()
        self.journal = folder / "journal"
        self.journal.touch()

    async def work(self, pod):
        await self.may_listen.wait()
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", pod.port(80)):
            await asyncio.Event().wait()

    @contextmanager
    def recording(self, name, exists):
        with self.journal.open("a") as file:
            print(json.dumps([name, None]), file=file, flush=True)
            yield
            print(json.dumps([name, exists]), file=file)

    async def run(self, ending):
        version = self.rng.randrange(3)
        manifests = [build_workload(kind, version) for kind in KINDS]
        service = {"selector": {"app": "deployment"}, "ports": [{"port": 80}]}
        manifests.append({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "w"}, "spec": service})
        if ending == "invalid manifest":
            manifests[1]["spec"]["replicas"] = -1
        loop = asyncio.get_running_loop()
        if ending == "kill during the start":
            loop.call_later(self.rng.uniform(0.2, 1), os._exit, KILLED)
        cluster = Cluster(
            data_dir=self.folder / "data",
            nodes=self.rng.randint(1, 3),
            manifests=manifests,
            programs={"worker": self.work},
        )
        async with cluster:
            await self.check_start(cluster, version)
            self.may_listen.set()
            for kind in KINDS[:2]:
                await cluster.client.wait_for(kind, "w", timeout=120)
            # With the policy Fail, the next start could not apply its Deployment until this point.
            webhook = Webhook(Deployment, validate=lambda _: None, failure_policy="Ignore")
            async with Operator(webhooks=[webhook]).running(cluster.client):
                for _ in range(10):
                    await self.make_random_call(cluster)
                if ending != "stop":
                    loop.call_later(self.rng.uniform(0, 0.05), os._exit, KILLED)
                while ending != "stop":
                    await self.make_random_call(cluster)

    async def check_start(self, cluster, version):
        """No worker listens yet, so nothing may be ready."""
        client = cluster.client
        assert not any(map(is_pod_ready, await client.list("pods")))
        for kind in KINDS:
            found = await client.get(kind, "w")
            assert found.metadata.labels["version"] == str(version)
            assert not (found.status.number_ready if kind == "DaemonSet" else found.status.ready_replicas)
            assert ("Available", "True") not in [(each.type, each.status) for each in found.status.conditions]
        for found in await client.list("endpointslices", label_selector="kubernetes.io/service-name=w"):
            assert not any(each.conditions.ready for each in found.endpoints or ())
        for node in await client.list("nodes"):
            assert is_node_ready(node) == (node.metadata.name in cluster.nodes)
            assert not is_node_ready(node) or "out-of-service" not in str(node.spec.taints)
        present = {*cluster.nodes, *(each.metadata.name for each in await client.list("configmaps"))}
        for name, exists in dict(map(json.loads, self.journal.read_text().splitlines())).items():
            assert exists in (None, name in present), name

    async def make_random_call(self, cluster):
        rng, client = self.rng, cluster.client
        node, name = f"extra-{rng.randrange(2)}", f"data-{rng.randrange(3)}"
        match rng.choice(("add", "add", "remove", "kill", "scale", "write", "delete")):
            case "add" if node not in cluster.nodes:
                with self.recording(node, exists=True):
                    await cluster.add_node(node)
            case "remove" if node in cluster.nodes:
                with self.recording(node, exists=False):
                    await cluster.kill_node(node)
                    await client.delete("node", node)
            case "kill" if len(cluster.nodes) > 1:
                await cluster.kill_node(rng.choice(sorted(cluster.nodes)), evict=rng.random() < 0.5)
            case "scale":
                await client.patch(rng.choice(KINDS[:2]), "w", {"spec": {"replicas": rng.randint(1, 2)}})
            case "write":
                with self.recording(name, exists=True):
                    await client.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
            case _:
                with self.recording(name, exists=False):
                    await client.delete("configmap", name, missing_ok=True)


if __name__ == "__main__":
    try:
        asyncio.run(App(Path(sys.argv[1]), sys.argv[2]).run(sys.argv[3]))
    except ApiError as error:
        if (sys.argv[3], error.code) != ("invalid manifest", 422):
            raise
