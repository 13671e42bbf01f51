"""The ways in which a callback can misbehave, and what must hold afterwards."""

import asyncio
import contextlib
import math

from kube import ApiError, Cluster


class FatalError(BaseException):
    pass


RESULTS = {"wrong-type": object(), "true": True, "too-large": 1 << 70, "nan": math.nan}
ERRORS = {
    each.__name__.lower(): each
    for each in (KeyError, SystemExit, KeyboardInterrupt, GeneratorExit, asyncio.CancelledError, FatalError)
}
HANGS = ("never-returns", "ignores-cancellation")
"""These apply to coroutines. A plain function that never returns blocks the host's own event loop."""

WEB = """{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2,
  selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
  spec: {containers: [{name: web, image: web}]}}}}"""


def build_pod(name, image="task", **spec):
    spec = {"restartPolicy": "Never", "containers": [{"name": "main", "image": image}], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


class Trial:
    """``function`` and ``coroutine`` misbehave in one way. The trial's objects and actors have its ``name``."""

    def __init__(self, name, cluster, parts):
        self.name = name
        self.cluster = cluster
        self.client = cluster.client
        self.parts = parts
        """Is closed after the rollout, and before the cluster stops."""
        self.was_called = False

    def function(self, *_):
        self.was_called = True
        if self.name in ERRORS:
            raise ERRORS[self.name](f"planted {self.name}")
        return RESULTS[self.name]

    async def coroutine(self, *_):
        await asyncio.sleep(0)
        if self.name not in HANGS:
            return self.function()
        self.was_called = True
        while self.name == "ignores-cancellation":
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
        return await asyncio.Event().wait()

    @property
    def selector(self):
        return f"trial={self.name}"

    async def create_config_map(self):
        metadata = {"name": self.name, "labels": {"trial": self.name}}
        return await self.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})

    async def read_pod_errors(self):
        with contextlib.suppress(ApiError):
            pod = await self.client.get("pod", self.name)
            if pod.status.phase == "Failed":
                return await self.client.logs(pod)
            return "".join(each.message for each in pod.status.conditions if each.reason == "SchedulerError")
        return ""


async def assert_healthy(cluster):
    await cluster.client.apply(WEB)
    await cluster.client.wait_for("deployment/web")
    restarted = {each.path[1:] for each in cluster.system.describe() if each.restarts}
    assert not {path.partition("/")[0] for path in restarted} & cluster.system.components.cells.keys()


async def assert_readable(data_dir):
    async with Cluster(data_dir=data_dir, nodes=0, controllers=(), scheduler=False) as cluster:
        assert len(await cluster.client.list("pods", label_selector="app=web")) == 2
        for kind in ("nodes", "events", "leases", "configmaps"):
            await cluster.client.list(kind)
        assert all(type(each.value) is bytes for each in (await cluster.store.range(b"\0", b"\0")).kvs)
