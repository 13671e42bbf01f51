"""No object that the API server accepts makes a component fail or blocks other objects.

``HYPOTHESIS_PROFILE=search`` sends twenty times as many objects, and SEED=n starts with another seed.
"""

import asyncio
import io
import json
import logging
import os
import random
from copy import deepcopy

import aiohttp
import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.apps_v1 import Deployment
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Namespace
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.cluster.test_cluster import deployment
from tests.integration.extreme_objects import Extremes, least
from tests.repetitions import sample

SEARCH = os.environ.get("HYPOTHESIS_PROFILE") == "search"
FIRST = int(os.environ.get("SEED", "0"))
SEEDS = range(FIRST, FIRST + (40 if SEARCH else sample(1, of=2)))
OF_EACH = 3
TRIES = 20
AT_ONCE = 16
TIMEOUT = 30.0
EXTREME, LIMITED, ORDINARY = "extreme", "limited", "ordinary"
LIMITING = ("resourcequotas", "limitranges")
LEFT_OUT = {
    # The purpose of these is to change or refuse other requests.
    "admissionregistration.k8s.io",
    "apiregistration.k8s.io",
    "apiextensions.k8s.io",
    "flowcontrol.apiserver.k8s.io",
}
INTERNAL_ERRORS = {
    "runtimeClassName": "resource name may not be empty",
    "healthCheckNodePort": "Internal error occurred: failed to allocate requested HealthCheck NodePort {}: ",
}
"""Kubernetes, too, answers 500 to some values of these fields of a spec, with a message that begins like this."""


class Complaints(logging.Handler):
    """Collects every exception that a component logs."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.found = []

    def emit(self, record):
        if record.exc_info and record.exc_info[1] is not None:
            self.found.append(f"{record.getMessage()}\n{self.format(record)[-3000:]}")


@pytest.fixture
def complaints():
    made = Complaints()
    logger = logging.getLogger("kube")
    logger.addHandler(made)
    yield made
    logger.removeHandler(made)


def is_like_kubernetes(tree, answer):
    spec, message = (tree or {}).get("spec") or {}, json.loads(answer)["message"]
    return any(
        field in spec and message.startswith(words.format(spec[field]))
        for field, words in INTERNAL_ERRORS.items()
    )


class Sender:
    def __init__(self, session, cluster, seed):
        self.session = session
        self.url = cluster.url
        self.seed = seed
        self.faults = []

    async def send(self, method, path, tree=None, headers=None):
        body = b"" if tree is None else json.dumps(tree).encode()
        data, url = io.BytesIO(body), self.url + path
        async with self.session.request(method, url, data=data, headers=headers, ssl=False) as response:
            text = await response.read()
        if response.status >= 500 and not is_like_kubernetes(tree, text):
            self.faults.append(f"{method} {path}: {response.status} {text[:2000]!r}\n{body[:4000]!r}")
        return response.status, json.loads(text)

    async def settle(self, extremes, method, path, resource, base, root):
        """Send extreme objects until one is accepted. Returns the stored object, or None."""
        tree = deepcopy(base)
        spots = extremes.spots(tree, resource, root, extremes.chance.randint(1, 16))
        for _ in range(TRIES):
            status, answer = await self.send(method, path, tree)
            if status < 300:
                return answer
            if status >= 500 or not spots:
                break
            if status == 409 and method == "PUT":
                _, now = await self.send("GET", path)
                tree["metadata"]["resourceVersion"] = now["metadata"].get("resourceVersion", "")
                continue
            causes = (answer.get("details") or {}).get("causes") or []
            extremes.repair(tree, base, spots, [cause.get("field", "") for cause in causes])
        return None

    @staticmethod
    def path(resource, namespace=""):
        root = f"/apis/{resource.group}" if resource.group else "/api"
        place = f"/namespaces/{namespace}" if namespace and resource.namespaced else ""
        return f"{root}/{resource.version}{place}/{resource.plural}"

    async def look(self, resource):
        """Read the objects like kubectl."""
        headers = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
        await self.send("GET", self.path(resource), headers=headers)

    async def one(self, resource, number):
        """Create an object, change it, update its status, and perhaps delete it."""
        # With one source of chance for all objects, the values would depend on the order of the answers.
        chance = random.Random(f"{self.seed} {resource.group}/{resource.version} {resource.plural} {number}")
        extremes = Extremes(chance)
        tree, status = least(resource)
        name = f"10.96.200.{number}" if resource.plural == "ipaddresses" else f"x{number}-{resource.singular}"
        base = {"metadata": {"name": name}, **tree}
        path = self.path(resource, LIMITED if resource.plural in LIMITING or number % 4 == 0 else EXTREME)
        made = await self.settle(extremes, "POST", path, resource, base, "spec")
        if made is None:
            return
        path = f"{path}/{made['metadata']['name']}"
        if status is not None:
            await self.settle(
                extremes, "PUT", f"{path}/status", resource, {**made, "status": status}, "status"
            )
        if chance.random() < 0.5:
            await self.settle(extremes, "PUT", path, resource, made, "spec")
        if chance.random() < 0.3:
            await self.send("DELETE", path)


def ordinary(name):
    """Its pods don't go to the extreme nodes, which have no kubelet, and extreme pods don't displace them."""
    made = deployment(name, 2)
    spec, critical = made.spec.template.spec, "system-cluster-critical"
    spec = replace(spec, node_selector={"kubernetes.io/os": "linux"}, priority_class_name=critical)
    template = replace(made.spec.template, spec=spec)
    metadata = replace(made.metadata, namespace=ORDINARY)
    return replace(made, metadata=metadata, spec=replace(made.spec, template=template))


def is_ready(found):
    return found.status.ready_replicas == 2


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
async def test_no_object_stops_the_cluster(seed, complaints):
    token = {"Authorization": "Bearer token"}
    admin = UserInfo(username="admin", groups=("system:masters",))
    async with (
        Cluster(nodes=2, seed=seed, listen=("127.0.0.1", 0), tokens={"token": admin}) as cluster,
        aiohttp.ClientSession(headers={**token, "Content-Type": "application/json"}) as session,
    ):
        sender = Sender(session, cluster, seed)
        resources = [r for r in cluster.client.resources if r.group not in LEFT_OUT and least(r) is not None]
        work = [(resource, number) for number in range(OF_EACH) for resource in resources]
        random.Random(seed).shuffle(work)
        for name in (EXTREME, LIMITED, ORDINARY):
            await cluster.client.create(Namespace(metadata=ObjectMeta(name=name)))
        await cluster.client.create(ordinary("before"))

        async def some():
            while work:
                await sender.one(*work.pop())

        await asyncio.gather(*(some() for _ in range(AT_ONCE)))
        await asyncio.gather(*map(sender.look, resources))
        await cluster.client.create(ordinary("after"))
        for name in ("before", "after"):
            await cluster.client.wait_for(Deployment, name, is_ready, namespace=ORDINARY, timeout=TIMEOUT)
        assert sender.faults == []
        assert complaints.found == []
        assert [(actor.path, actor.restarts) for actor in cluster.system.describe() if actor.restarts] == []
