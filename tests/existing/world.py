"""The guard in front of a cluster of this project, on virtual time, with a network that the test can break."""

import asyncio
import json
import ssl
from contextlib import asynccontextmanager
from urllib.parse import urlencode

from multidict import CIMultiDict

from kube import Cluster
from kube.apimachinery.errors import ApiError
from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.http.messages import HttpRequest, compute_piece
from kube.base.clock import LoopClock
from kube.base.concurrency.tasks import TaskOwner
from kube.client.errors import ConnectionFailedError
from kube.existing.guard import ClusterGuard
from kube.existing.objects import Item, ServedResource
from kube.existing.recorder import Recorder
from kube.existing.upstream import FIELD_MANAGER

MERGE = "application/merge-patch+json"
APPLY = "application/apply-patch+yaml"
NAMESPACES = "/api/v1/namespaces"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
DATABASE_CRD = {
    "metadata": {"name": "databases.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Database", "plural": "databases"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
                "subresources": {
                    "status": {},
                    "scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"},
                },
            }
        ],
    },
}
_LISTED = (
    *("configmaps", "namespaces", "pods", "secrets", "serviceaccounts"),
    *("certificatesigningrequests", "customresourcedefinitions", "databases"),
)
"""Discovery shows the guard only these resources, which makes each inventory five times cheaper."""
_GROUPS = ("apiextensions.k8s.io", "certificates.k8s.io", "example.com")


def locate(plural, namespace, name=""):
    group = "example.com" if plural == "databases" else ""
    return ServedResource(group, "v1", plural).build_path(namespace, name)


def build(kind, name, metadata=(), **fields):
    version = "example.com/v1" if kind == "Database" else "v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **dict(metadata)}, **fields}


def build_item(resource, name, namespace="", metadata=(), **fields):
    """Its UID is its name, unless ``metadata`` has one."""
    plural, _, group = resource.partition(".")
    metadata = {"name": name, "uid": name, "namespace": namespace, **dict(metadata)}
    return Item(ServedResource(group, "v1", plural), {"metadata": metadata, **fields})


def owned_by(*uids):
    return {"ownerReferences": [{"uid": each} for each in uids]}


def refer_to(owner):
    names = {key: owner["metadata"][key] for key in ("name", "uid")}
    return {"ownerReferences": [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], **names}]}


def _build_request(method, target, body, agent, content_type=None):
    default = MERGE if method == "PATCH" else "application/json"
    request = HttpRequest(
        method, target, CIMultiDict({"User-Agent": agent, "Content-Type": content_type or default})
    )
    request.append_body(b"" if body is None else json.dumps(body).encode())
    request.mark_body_complete()
    return request


class World:
    """It is the guard's ``Upstream``. ``disturb(request, deliver)`` stands for the network in between."""

    def __init__(self, cluster, tasks):
        instance = cluster.loopback.instance
        self.cluster = cluster
        self.tasks = tasks
        self.clock = LoopClock(0)
        self.disturb = lambda _, deliver: deliver()
        self.created = set()
        """The UIDs of the objects that the proxy's clients have really created."""
        self._handle = instance._create_filter_chain().handle
        certificate = instance.authority.issue_admin_cert(instance._clock.now()).certificate
        self._certificate = ssl.PEM_cert_to_DER_cert(certificate.decode())
        self.recorder = Recorder(self, tasks, self.clock)
        self.guard = ClusterGuard(self, self.recorder, self.clock)

    async def direct(self, method, target, body=None, *, agent="stranger", content_type=None):
        """Sends a request past the proxy. Returns the object, or None after an error."""
        response = await self._serve(_build_request(method, target, body, agent, content_type))
        return json.loads(response.body) if response.status < 300 else None

    async def proxied(self, method, target, body=None, *, agent="test", content_type=None):
        """Sends a write through the proxy. Raises ApiError."""
        request = _build_request(method, target, body, agent, content_type)
        response, _ = await self.recorder.write(request, request_info(method, request.path, request.query))
        if response.status >= 300:
            raise ApiError(response.status, "", response.body.decode())
        return json.loads(response.body)

    async def send(self, request, body):
        copy = HttpRequest(request.method, request.target, request.headers.copy())
        copy.append_body(body)
        copy.mark_body_complete()

        async def deliver():
            response = await self._serve(copy)
            if response.status == 201 and "dryRun" not in request.query:
                self.created.add(json.loads(response.body).get("metadata", {}).get("uid"))
            return response

        return await self.disturb(copy, deliver)

    async def request(self, method, path, body=None, *, query=None, only_metadata=False):
        request = _build_request(method, f"{path}?{urlencode(query or {})}", body, FIELD_MANAGER)
        if only_metadata:
            request.headers["Accept"] = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
        response = await self.disturb(request, lambda: self._serve(request))
        if response.status == 404:
            return None
        if response.status >= 300:
            raise ApiError(response.status, "", response.body.decode())
        tree = json.loads(response.body)
        if tree.get("kind") == "APIGroupList":
            tree["groups"] = [each for each in tree["groups"] if each["name"] in _GROUPS]
        if tree.get("kind") == "APIResourceList":
            tree["resources"] = [each for each in tree["resources"] if each["name"] in _LISTED]
        return tree

    async def _serve(self, request):
        request.certificate = self._certificate
        response = await self._handle(request)
        if not isinstance(response.body, bytes):
            response.body = b"".join([await compute_piece(each) for each in response.body])
        for ended in request.ended:
            ended()
        return response

    async def list_names(self, plural, namespace):
        listed = await self.direct("GET", locate(plural, namespace))
        return {each["metadata"]["name"] for each in listed["items"]} - {"kube-root-ca.crt"}


async def lose_request(*_):
    raise ConnectionFailedError("the connection broke", broken=True)


async def lose_response(_, deliver):
    await deliver()
    await lose_request()


def only_writes(fault):
    """Leaves reads and dry runs alone."""

    def disturb(request, deliver):
        if request.method == "GET" or "dryRun" in request.query:
            return deliver()
        return fault(request, deliver)

    return disturb


@asynccontextmanager
async def open_world(controllers=("namespace", "garbagecollector", "serviceaccount")):
    """The cluster has the namespaces ``a`` and ``b``, and the CRD of Databases."""
    async with Cluster(nodes=0, controllers=list(controllers), seed=1) as cluster, TaskOwner("test") as tasks:
        world = World(cluster, tasks)
        await world.direct("POST", CRDS, DATABASE_CRD)
        for name in "ab":
            await world.direct("POST", NAMESPACES, build("Namespace", name))
        await asyncio.sleep(1)
        yield world


class DatabaseOperator:
    """Runs in the cluster. To drop a Database, it takes some time, and needs the Secret with its name."""

    def __init__(self, world, finalizer="example.com/drop", seconds=2.0):
        self.outside = set()
        """The UIDs of the Databases that have a resource outside the cluster."""
        self._world = world
        self._finalizer = finalizer
        self._seconds = seconds
        self.task = world.tasks.start(self._run(), name="operator")

    async def _run(self):
        while True:
            for each in await self._world.cluster.client.list("databases"):
                await self._reconcile(each.metadata)
            await asyncio.sleep(0.5)

    async def _reconcile(self, metadata):
        direct, path = self._world.direct, locate("databases", metadata.namespace, metadata.name)
        pinned = {"resourceVersion": metadata.resource_version}
        if metadata.deletion_timestamp is None:
            patch = {"metadata": {"finalizers": [self._finalizer], **pinned}}
            if self._finalizer in metadata.finalizers or await direct("PATCH", path, patch, agent="operator"):
                self.outside.add(metadata.uid)
            return
        await asyncio.sleep(self._seconds)
        if await direct("GET", locate("secrets", metadata.namespace, metadata.name)):
            self.outside.discard(metadata.uid)
            await direct("PATCH", path, {"metadata": {"finalizers": None, **pinned}}, agent="operator")
