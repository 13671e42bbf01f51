"""An application for test_faults.py. It runs one node, and writes objects and rows until its input is closed.

Its journals are outside of its data directory. They hold what was acknowledged, and each broken promise.
"""

import asyncio
import sys
from contextlib import closing, suppress
from itertools import count
from pathlib import Path

from kube import ApiError, Cluster, KubeletConfig, Operator, Webhook
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.store.wal.disk import DirectoryLockedError, OsDisk
from tests.integration.shared_store.database import build_database

NODES = ("a", "b")


def build_config_map(label):
    return ConfigMap(metadata=ObjectMeta(generate_name=f"{label}-", labels={label: "x"}))


def append_line(path, line):
    with path.open("a") as file:
        file.write(f"{line}\n")


def read_lines(path):
    return path.read_text().split("\n")[:-1] if path.exists() else []


def reject(_):
    raise ValueError("not allowed")


class Replica:
    def __init__(self, journals, node):
        self.journals = journals
        self.node = node
        self.has_database = False

    def record(self, journal, line):
        append_line(self.journals / f"{journal}-{self.node}", line)

    async def run_database(self, pod):
        """The operating system's lock shows a second owner, even if the first one is suspended."""
        self.has_database = True
        with closing(OsDisk(self.journals / pod.name)) as disk:
            try:
                disk.lock()
            except DirectoryLockedError:
                self.record("violations", "the node has two owners")
            path = pod.path("/data") / "rows"
            acknowledged = read_lines(self.journals / f"rows-{self.node}")
            if lost := set(acknowledged).difference(read_lines(path)):
                self.record("violations", f"{len(lost)} rows are lost")
            for row in count(len(acknowledged)):
                append_line(path, row)
                self.record("rows", row)
                await asyncio.sleep(0.1)

    async def write_objects(self, client):
        with suppress(ApiError):
            self.record("objects", (await client.create(build_config_map("good"))).metadata.name)
        try:
            await client.create(build_config_map("bad"))
        except ApiError as error:
            if "not allowed" in error.message:
                self.record("rejections", "")
        else:
            self.record("violations", "an invalid object was admitted")

    async def run(self, url, data_dir):
        cluster = Cluster(
            store=url,
            data_dir=data_dir or None,
            nodes=[KubeletConfig(node_name=self.node)],
            programs={"db": self.run_database},
            manifests=[build_database(f"db-{each}", each) for each in NODES],
        )
        operator = Operator(webhooks=[Webhook(ConfigMap, validate=reject, label_selector="bad")])
        async with cluster, operator.running(cluster.client):
            pods = await cluster.client.list("pods", field_selector=f"spec.nodeName={self.node}")
            if any(map(is_pod_ready, pods)) and not self.has_database:
                self.record("violations", "a pod of the previous process is ready")
            closed = asyncio.Event()
            asyncio.get_running_loop().add_reader(sys.stdin, closed.set)
            while not closed.is_set():
                await self.write_objects(cluster.client)
                with suppress(ApiError):
                    pods = await cluster.client.list("pods")
                    self.record("ready", " ".join(each.spec.node_name for each in pods if is_pod_ready(each)))
                await asyncio.sleep(0.1)
            asyncio.get_running_loop().remove_reader(sys.stdin)


if __name__ == "__main__":
    asyncio.run(Replica(Path(sys.argv[1]), sys.argv[2]).run(*sys.argv[3:]))
